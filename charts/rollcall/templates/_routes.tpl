{{/* The map of the routes, on the volume that HAProxy and lbsync share. */}}
{{- define "rollcall.routesMap" -}}
/run/rollcall/routes.map
{{- end -}}

{{/*
A frontend's lines for routes, as lbsync's RouteRules has them. They count only in pods that have the map: during an upgrade the previous
pods get the new ConfigMap, too, and HAProxy refuses a configuration whose map is missing.
*/}}
{{- define "rollcall.routeLookups" -}}
.if defined(HAS_ROUTES_MAP)
http-request set-header Host %[req.fhdr(host)] if { var(txn.rc_host) -m found }
http-request set-var-fmt(txn.rc_key) %[req.fhdr(host),lower,field(1,:/),rtrim(.)]%[path]/
http-request set-var(txn.rc_route) var(txn.rc_key),map_beg({{ include "rollcall.routesMap" . }})
http-request set-var(txn.rc_route,ifnotset) var(txn.rc_key),regsub(^[^./]+,*),map_beg({{ include "rollcall.routesMap" . }})
http-request set-var(txn.rc_client) src,crc32(1),mod(100)
.endif
{{- end -}}

{{/* Precedes an operator's http-request rules, which rollcall.routeLookups must follow. They then see the plain name of a routed request. */}}
{{- define "rollcall.routeNames" -}}
.if defined(HAS_ROUTES_MAP)
acl rc_routed var(txn.rc_key),map_beg({{ include "rollcall.routesMap" . }}) -m found
acl rc_routed var(txn.rc_key),regsub(^[^./]+,*),map_beg({{ include "rollcall.routesMap" . }}) -m found
http-request set-var-fmt(txn.rc_key) %[req.fhdr(host),lower,field(1,:/),rtrim(.)]%[path]/
http-request set-var(txn.rc_host) req.fhdr(host) if { req.fhdr(host) -m reg [^a-z0-9._-]|[.]$ } rc_routed
http-request deny deny_status 400 if { var(txn.rc_host) -m reg [^A-Za-z0-9._:-]|:.*[^0-9] }
http-request set-header Host %[var(txn.rc_key),field(1,/)] if { var(txn.rc_host) -m found }
http-request add-header Host %[var(txn.rc_host)] if { var(txn.rc_host) -m found }
.endif
{{- end -}}

{{- define "rollcall.routeChoices" -}}
.if defined(HAS_ROUTES_MAP)
use_backend %[var(txn.rc_route),field(1,:)] if { var(txn.rc_route),field(1,:),nbsrv gt 0 } !{ var(txn.rc_route),field(3,:),nbsrv gt 0 }
use_backend %[var(txn.rc_route),field(3,:)] if { var(txn.rc_route),field(3,:),nbsrv gt 0 } !{ var(txn.rc_route),field(1,:),nbsrv gt 0 }
use_backend %[var(txn.rc_route),field(3,:)] if { var(txn.rc_route),field(3,:),nbsrv -m found } { var(txn.rc_route),field(2,:),sub(txn.rc_client) le 0 }
use_backend %[var(txn.rc_route),field(1,:)] if { var(txn.rc_route),field(1,:),nbsrv -m found }
use_backend rollcall.unavailable if { var(txn.rc_route) -m found }
.endif
{{- end -}}

{{/*
Not empty if the chart's load balancers take routes. An operator's own haproxy.cfg, or own targets in extraConfig, must name the map.
"helm upgrade --reuse-values" may lack balancer.routes.
*/}}
{{- define "rollcall.routed" -}}
{{- $balancer := .Values.balancer }}
{{- $map := include "rollcall.routesMap" . }}
{{- $hasRules := or (not $balancer.haproxyConfig) (contains $map (tpl (default "" $balancer.haproxyConfig) .)) }}
{{- $hasTarget := not (hasKey $balancer.lbsync.extraConfig "haproxy") }}
{{- range $balancer.lbsync.extraConfig.haproxy }}
{{- if eq (default "" .routes_map) $map }}{{ $hasTarget = true }}{{ end }}
{{- end }}
{{- if and $balancer.routes $hasRules $hasTarget }}true{{ end -}}
{{- end -}}
