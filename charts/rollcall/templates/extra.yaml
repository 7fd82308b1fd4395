{{- range .Values.extraObjects }}
---
{{ include "rollcall.tpl" (dict "root" $ "text" (toYaml .)) }}
{{- end }}
