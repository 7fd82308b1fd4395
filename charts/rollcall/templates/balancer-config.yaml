{{- if .Values.balancer.enabled }}
{{- $balancer := .Values.balancer }}
{{- if hasKey $balancer.lbsync.extraConfig "listen_tls" }}
{{- fail "balancer.lbsync.extraConfig: listen_tls is not supported, because the chart's probes and monitors use plain HTTP; remove it" }}
{{- end }}
{{- range $name, $port := $balancer.ports }}
{{- if and (include "rollcall.secure" $) (has (int $port) (list 8443 4004)) }}
{{- fail (printf "balancer.ports.%s: the pod uses 8443 for HTTPS and 4004 for metrics; choose another port" $name) }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" (printf "%s-balancer" (include "rollcall.fullname" .)) "component" "balancer") | nindent 2 }}
data:
  lbsync.yaml: |
    {{- include "rollcall.lbsyncConfig" . | nindent 4 }}
  haproxy.cfg: |
    {{- include "rollcall.haproxyConfig" . | nindent 4 | replace "\n    \n" "\n\n" }}
  # The services without servers: what HAProxy starts with, until lbsync has written its first file a moment later.
  pools.cfg: |
    {{- range (include "rollcall.lbsyncTarget" . | fromYaml).services }}
    backend {{ . }}
    {{- end }}
{{- end }}
