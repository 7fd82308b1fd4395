{{- if (.Values.endpointSync).enabled }}
{{- $sync := .Values.endpointSync }}
{{- $namespace := default .Release.Namespace $sync.namespace }}
{{- $args := list (print "--kubernetes=" $namespace) }}
{{- with $sync.group }}{{ $args = append $args (print "--group=" .) }}{{ end }}
{{- if and $sync.services (or (include "rollcall.joins" .) (not (include "rollcall.secure" .))) }}
{{- fail "endpointSync.services needs cluster.existingSecret without cluster.join; with cluster.join, the sync's token names the services" }}
{{- end }}
{{- /* A joined sync tells its Kubernetes cluster from others by the same files as the forget pod. */}}
{{- $volume := ternary "rollcall.apiVolume" "rollcall.forgetVolume" (empty (include "rollcall.joins" .)) }}
{{- include "rollcall.hooks" (dict "root" $ "component" "sync" "args" $args "namespace" $namespace
  "rules" (list "{apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}" "{apiGroups: [\"\"], resources: [services], verbs: [list]}")
  "volume" $volume "replicas" $sync.replicaCount "resources" $sync.resources "token" "sync") }}
{{- end }}
