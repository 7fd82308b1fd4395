{{/* The map of the routes, on the volume that HAProxy and lbsync share. */}}
{{- define "rollcall.routesMap" -}}
/run/rollcall/routes.map
{{- end -}}

{{/*
A frontend's lines for routes. They count only in pods that have the map: during an upgrade the previous
pods get the new ConfigMap, too, and HAProxy refuses a configuration whose map is missing.
*/}}
{{- define "rollcall.routeLookups" -}}
.if defined(HAS_ROUTES_MAP)
{{ include "rollcall.joined.lookups" . }}
.endif
{{- end -}}

{{/* Precedes an operator's http-request rules, which rollcall.routeLookups must follow. They then see the plain name of a routed request. */}}
{{- define "rollcall.routeNames" -}}
.if defined(HAS_ROUTES_MAP)
{{ include "rollcall.joined.names" . }}
.endif
{{- end -}}

{{- define "rollcall.routeChoices" -}}
.if defined(HAS_ROUTES_MAP)
{{ include "rollcall.joined.choices" . }}
.endif
{{- end -}}

{{/*
Not empty if the chart's load balancers take routes. An operator's own haproxy.cfg, or own targets in extraConfig, must name the map.
"helm upgrade --reuse-values" may lack balancer.routes.
*/}}
{{- define "rollcall.routed" -}}
{{- $balancer := .Values.balancer }}
{{- $map := include "rollcall.routesMap" . }}
{{- $hasRules := or (not $balancer.haproxyConfig) (contains $map (include "rollcall.ownHAProxyConfig" .)) }}
{{- $hasTarget := not (hasKey $balancer.lbsync.extraConfig "haproxy") }}
{{- range $balancer.lbsync.extraConfig.haproxy }}
{{- if eq (default "" .routes_map) $map }}{{ $hasTarget = true }}{{ end }}
{{- end }}
{{- if and $balancer.routes $hasRules $hasTarget }}true{{ end -}}
{{- end -}}
