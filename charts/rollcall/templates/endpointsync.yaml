{{- if (.Values.endpointSync).enabled }}
{{- $sync := .Values.endpointSync }}
{{- $namespace := default .Release.Namespace $sync.namespace }}
{{- $args := list (print "--kubernetes=" $namespace) }}
{{- with $sync.group }}{{ $args = append $args (print "--group=" .) }}{{ end }}
{{- include "rollcall.hooks" (dict "root" $ "component" "sync" "args" $args "namespace" $namespace
  "rule" "{apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}"
  "volume" "rollcall.apiVolume" "replicas" $sync.replicaCount "resources" $sync.resources) }}
{{- end }}
