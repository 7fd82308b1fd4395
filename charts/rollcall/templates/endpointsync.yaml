{{- if (.Values.endpointSync).enabled }}
{{- $sync := .Values.endpointSync }}
{{- $namespace := default .Release.Namespace $sync.namespace }}
{{- $args := list (print "--kubernetes=" $namespace) }}
{{- with $sync.group }}{{ $args = append $args (print "--group=" .) }}{{ end }}
{{- include "rollcall.hooks" (dict "root" $ "component" "sync" "args" $args "namespace" $namespace
  "rules" (list "{apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}" "{apiGroups: [\"\"], resources: [services], verbs: [list]}")
  "volume" "rollcall.apiVolume" "replicas" $sync.replicaCount "resources" $sync.resources) }}
{{- end }}
