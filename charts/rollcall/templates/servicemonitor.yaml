{{- if .Values.metrics.serviceMonitor.enabled }}
{{- /* honorLabels keeps our label "service", which the operator would replace with the name of the Kubernetes Service. */}}
{{- $full := include "rollcall.fullname" . }}
{{- $monitor := .Values.metrics.serviceMonitor }}
{{- if not (include "rollcall.joins" .) }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" $full "component" "node" "labels" $monitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "rollcall.selector" (dict "root" $ "component" "node") | nindent 6 }}
      rollcall-scrape: "true"
  endpoints:
    - port: client
      path: /metrics
      honorLabels: true
      interval: {{ $monitor.interval }}
      scrapeTimeout: {{ $monitor.scrapeTimeout }}
      scheme: {{ include "rollcall.scheme" . }}
      {{- if eq (include "rollcall.scheme" .) "https" }}
      tlsConfig:
        {{- toYaml $monitor.tlsConfig | nindent 8 }}
      {{- end }}
      # The alerts expect this job name.
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $full }}}
{{- end }}
{{- if (.Values.endpointSync).enabled }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" (printf "%s-sync" $full) "component" "sync" "labels" (dict "rollcall-scrape" "true")) | nindent 2 }}
spec:
  type: ClusterIP
  clusterIP: None
  selector:
    {{- include "rollcall.selector" (dict "root" $ "component" "sync") | nindent 4 }}
  ports:
    - {name: metrics, port: 4003, targetPort: metrics, protocol: TCP}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" (printf "%s-sync" $full) "component" "sync" "labels" $monitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "rollcall.selector" (dict "root" $ "component" "sync") | nindent 6 }}
      rollcall-scrape: "true"
  endpoints:
    - port: metrics
      path: /metrics
      honorLabels: true
      interval: {{ $monitor.interval }}
      scrapeTimeout: {{ $monitor.scrapeTimeout }}
      scheme: http
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $full }}-agent}
{{- end }}
{{- if .Values.balancer.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" (printf "%s-balancer" $full) "component" "balancer" "labels" $monitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "rollcall.selector" (dict "root" $ "component" "balancer") | nindent 6 }}
      rollcall-scrape: "true"
  endpoints:
    - port: status
      path: /metrics
      honorLabels: true
      interval: {{ $monitor.interval }}
      scrapeTimeout: {{ $monitor.scrapeTimeout }}
      scheme: http
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $full }}-lbsync}
{{- end }}
{{- end }}
