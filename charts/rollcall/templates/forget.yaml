{{- if include "rollcall.forgets" . }}
{{- $args := list (printf "--balancers=deployment/%s-balancer" (include "rollcall.fullname" .)) (print "--report=" (include "rollcall.reports" .)) }}
{{- include "rollcall.hooks" (dict "root" $ "component" "forget" "args" $args "namespace" .Release.Namespace
  "rules" (list `{apiGroups: [""], resources: [pods], verbs: [get]}`)
  "volume" "rollcall.forgetVolume" "replicas" 1 "resources" .Values.balancer.lbsync.resources "token" "balancer" "joinArgs" (list "--forget-only")) }}
{{- end }}
