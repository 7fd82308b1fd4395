{{- if .Values.balancer.enabled }}
{{- $balancer := .Values.balancer }}
{{- $full := printf "%s-balancer" (include "rollcall.fullname" .) }}
apiVersion: v1
kind: Service
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" $full "component" "balancer" "annotations" $balancer.service.annotations) | nindent 2 }}
spec:
  type: {{ $balancer.service.type }}
  {{- if ne $balancer.service.type "ClusterIP" }}
  externalTrafficPolicy: {{ $balancer.service.externalTrafficPolicy }}
  {{- end }}
  {{- if and (eq $balancer.service.type "LoadBalancer") $balancer.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges:
    {{- toYaml $balancer.service.loadBalancerSourceRanges | nindent 4 }}
  {{- end }}
  selector:
    {{- include "rollcall.selector" (dict "root" $ "component" "balancer") | nindent 4 }}
  ports:
    - {name: http, port: {{ $balancer.service.port }}, targetPort: http, protocol: TCP}
    {{- if include "rollcall.servesHTTPS" . }}
    {{- if eq (int $balancer.service.port) 443 }}
    {{- fail "balancer.service.port: 443 is the port for HTTPS; choose another, or set balancer.lbsync.extraConfig.https=false" }}
    {{- end }}
    - {name: https, port: 443, targetPort: https, protocol: TCP}
    {{- end }}
---
# lbsync's metrics, and its status and feeds unless the release is secure.
apiVersion: v1
kind: Service
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" (printf "%s-lbsync" (include "rollcall.fullname" .)) "component" "balancer" "labels" (dict "rollcall-scrape" "true")) | nindent 2 }}
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "rollcall.selector" (dict "root" $ "component" "balancer") | nindent 4 }}
  ports:
    - {name: status, port: {{ include "rollcall.lbsyncPort" . }}, targetPort: status, protocol: TCP}
{{- end }}
