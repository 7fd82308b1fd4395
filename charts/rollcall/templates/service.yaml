{{- if not (include "rollcall.joins" .) }}
{{- $full := include "rollcall.fullname" . }}
apiVersion: v1
kind: Service
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" $full "component" "node" "annotations" .Values.service.annotations) | nindent 2 }}
spec:
  type: {{ .Values.service.type }}
  internalTrafficPolicy: {{ .Values.service.internalTrafficPolicy }}
  {{- if ne .Values.service.type "ClusterIP" }}
  externalTrafficPolicy: {{ .Values.service.externalTrafficPolicy }}
  {{- end }}
  {{- if and (eq .Values.service.type "LoadBalancer") .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges:
    {{- toYaml .Values.service.loadBalancerSourceRanges | nindent 4 }}
  {{- end }}
  selector:
    {{- include "rollcall.selector" (dict "root" $ "component" "node") | nindent 4 }}
  ports:
    - {name: client, port: {{ .Values.service.port }}, targetPort: client, protocol: TCP{{ with .Values.service.nodePort }}, nodePort: {{ . }}{{ end }}}
---
# The names of the nodes. They must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" (printf "%s-headless" $full) "component" "node" "labels" (dict "rollcall-scrape" "true")) | nindent 2 }}
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "rollcall.selector" (dict "root" $ "component" "node") | nindent 4 }}
  ports:
    - {name: client, port: {{ .Values.ports.client }}, targetPort: client, protocol: TCP}
    - {name: gossip-tcp, port: {{ .Values.ports.gossip }}, targetPort: gossip-tcp, protocol: TCP, appProtocol: tcp}
    - {name: gossip-udp, port: {{ .Values.ports.gossip }}, targetPort: gossip-udp, protocol: UDP}
{{- end }}
