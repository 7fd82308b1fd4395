{{- if and .Values.tls.enabled .Values.tls.certManager.enabled }}
{{- $full := include "rollcall.fullname" . }}
{{- $service := printf "%s.%s.svc" $full .Release.Namespace }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" $full "component" "node") | nindent 2 }}
spec:
  secretName: {{ include "rollcall.tlsSecret" . }}
  duration: {{ .Values.tls.certManager.duration }}
  renewBefore: {{ .Values.tls.certManager.renewBefore }}
  usages: [digital signature, key encipherment, server auth]
  dnsNames:
    - {{ $full }}
    - {{ $full }}.{{ .Release.Namespace }}
    - {{ $service }}
    - "*.{{ $full }}-headless.{{ .Release.Namespace }}.svc"
    - localhost
    {{- range .Values.tls.certManager.extraDnsNames }}
    - {{ . | quote }}
    {{- end }}
  issuerRef:
    {{- toYaml .Values.tls.certManager.issuerRef | nindent 4 }}
{{- with include "rollcall.clientSecret" . }}
---
# The client certificate of the load balancer, backups and helm test.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" (printf "%s-client" $full) "component" "client") | nindent 2 }}
spec:
  secretName: {{ . }}
  duration: {{ $.Values.tls.certManager.duration }}
  renewBefore: {{ $.Values.tls.certManager.renewBefore }}
  usages: [digital signature, client auth]
  commonName: {{ $full }}-client
  issuerRef:
    {{- toYaml $.Values.tls.certManager.issuerRef | nindent 4 }}
{{- end }}
{{- end }}
