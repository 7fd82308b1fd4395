{{/*
What "registry join" writes for HAProxy, generated from lbsync/setup/fresh.tmpl. Do not edit it, but run:
UPDATE_GOLDEN=1 go test ./lbsync/setup -run TestChartHasTheLinesOfJoin
*/}}

{{- define "rollcall.joined.lbsync" -}}
listen: 127.0.0.1:4002
routes:
  - {domains: ["*"], services: ["*"]}
services:
  web:
    prefix: /services/web
    extra: {haproxy: timeout tunnel 1h}
  others:
    prefix: /services/*
    extra: {haproxy: timeout tunnel 1h}
haproxy:
  - config: "/run/rollcall/pools.cfg"
    services: [web, others]
    routes_map: "/run/rollcall/routes.map"
    retry_on: unavailable
    outlier_detection: true
    runtime_socket: /run/rollcall/admin.sock
    master_socket: /run/rollcall/master.sock
{{- end -}}

{{- define "rollcall.joined.global" -}}
global
    hard-stop-after 12h
    mworker-max-reloads 20
{{- end -}}

{{- define "rollcall.joined.frontend" -}}
{{ .binds }}
mode http
{{ .distrust }}
{{ .forward }}
option contstats
option idle-close-on-response
timeout http-keep-alive 10s
{{ .names }}
{{ .lookups }}
{{ .choices }}
{{ .backends }}
{{- end -}}

{{- define "rollcall.joined.distrust" -}}
http-request del-header ^((x.)?(original.)?forwarded(.for)?|(.+[^a-z])?(client|real|connecting).ip)$ -m reg
{{- end -}}

{{- define "rollcall.joined.forward" -}}
option forwardfor
{{- end -}}

{{- define "rollcall.joined.names" -}}
acl rc_routed var(txn.rc_key),map_beg(/run/rollcall/routes.map) -m found
acl rc_routed var(txn.rc_key),regsub(^[^./]+,*),map_beg(/run/rollcall/routes.map) -m found
http-request set-var-fmt(txn.rc_key) %[req.fhdr(host),lower,field(1,:/),rtrim(.)]%[path]/
http-request set-var(txn.rc_host) req.fhdr(host) if { req.fhdr(host) -m reg [^a-z0-9._-]|[.]$ } rc_routed
http-request deny deny_status 400 if { var(txn.rc_host) -m reg [^A-Za-z0-9._:-]|:.*[^0-9] }
http-request set-header Host %[var(txn.rc_key),field(1,/)] if { var(txn.rc_host) -m found }
http-request add-header Host %[var(txn.rc_host)] if { var(txn.rc_host) -m found }
{{- end -}}

{{- define "rollcall.joined.lookups" -}}
http-request set-header Host %[req.fhdr(host)] if { var(txn.rc_host) -m found }
http-request set-var-fmt(txn.rc_key) %[req.fhdr(host),lower,field(1,:/),rtrim(.)]%[path]/
http-request set-var(txn.rc_route) var(txn.rc_key),map_beg(/run/rollcall/routes.map)
http-request set-var(txn.rc_route,ifnotset) var(txn.rc_key),regsub(^[^./]+,*),map_beg(/run/rollcall/routes.map)
http-request set-var(txn.rc_client) src,crc32(1),mod(100)
{{- end -}}

{{- define "rollcall.joined.choices" -}}
use_backend %[var(txn.rc_route),field(1,:)] if { var(txn.rc_route),field(1,:),nbsrv gt 0 } !{ var(txn.rc_route),field(3,:),nbsrv gt 0 }
use_backend %[var(txn.rc_route),field(3,:)] if { var(txn.rc_route),field(3,:),nbsrv gt 0 } !{ var(txn.rc_route),field(1,:),nbsrv gt 0 }
use_backend %[var(txn.rc_route),field(3,:)] if { var(txn.rc_route),field(3,:),nbsrv -m found } { var(txn.rc_route),field(2,:),sub(txn.rc_client) le 0 }
use_backend %[var(txn.rc_route),field(1,:)] if { var(txn.rc_route),field(1,:),nbsrv -m found }
use_backend rollcall.unavailable if { var(txn.rc_route) -m found }
{{- end -}}

{{- define "rollcall.joined.unavailable" -}}
backend rollcall.unavailable
    mode http
    http-request deny deny_status 503 if { stopping } { req.hdr(content-type) -m beg application/grpc }
    http-request redirect code 307 prefix //%[req.fhdr(host)] if { stopping }
{{- end -}}

{{- define "rollcall.joined.httpsGlobal" -}}
.if version_before(3.1)
tune.h2.initial-window-size 1048576
.endif
{{- end -}}

{{- define "rollcall.joined.https" -}}
bind {{ . }} ssl crt /run/rollcall/https/certs strict-sni alpn h2,http/1.1
http-request set-var(txn.rc_site) req.fhdr(host),lower,field(1,:/),rtrim(.)
acl rc_acme path_reg ^/[.]well-known/acme-challenge/[A-Za-z0-9_-]+$
http-request return status 200 content-type text/plain lf-string %[path,field(-1,/)].%[var(txn.rc_site),map(/run/rollcall/https/challenges.map)] if rc_acme { var(txn.rc_site),map(/run/rollcall/https/challenges.map) -m found }
acl rc_stays ssl_fc
acl rc_stays path_beg /.well-known/acme-challenge/
http-request redirect prefix https://%[var(txn.rc_site)] code 308 if !rc_stays { var(txn.rc_site),map(/run/rollcall/https/redirects.map) -m str yes } || !rc_stays !{ var(txn.rc_site),map(/run/rollcall/https/redirects.map) -m found } { var(txn.rc_site),regsub(^[a-z0-9_-]+,*),map(/run/rollcall/https/redirects.map) -m str yes }
http-request del-header ^(forwarded|x.forwarded.(proto|protocol|scheme|ssl))$ -m reg if { ssl_fc }
http-request set-header X-Forwarded-Proto https if { ssl_fc }
http-response del-header Content-Length if { ssl_fc } { status 204 }
{{- end -}}

{{- define "rollcall.joined.httpsMaps" -}}
/run/rollcall/https/challenges.map
/run/rollcall/https/redirects.map
{{- end -}}

{{- define "rollcall.joined.ring" -}}
ring rollcall.log
    size 32768
{{- end -}}

{{- define "rollcall.joined.proxyProtocol" -}}
{{- range .networks }}
acl rc_front src {{ trim . }}
{{- end }}
tcp-request connection expect-proxy layer4 if rc_front
log ring@rollcall.log len 200 local0
{{- end -}}

{{- define "rollcall.joined.realIPHeader" -}}
{{- range .networks }}
acl rc_front var(sess.rc_peer) -m ip {{ trim . }}
{{- end }}
tcp-request session set-var(sess.rc_peer) src
http-request set-src var(sess.rc_peer) if rc_front
http-request set-src req.hdr_ip({{ .header }},-1) if rc_front
http-request del-header {{ .header }} unless rc_front
{{- end -}}
