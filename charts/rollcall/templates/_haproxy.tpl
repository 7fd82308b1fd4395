{{/* The load balancer's haproxy.cfg. The frontend's lines are those of "registry join" (_joined.tpl). */}}

{{/* The operator's own file; empty for none. */}}
{{- define "rollcall.ownHAProxyConfig" -}}
{{- with .Values.balancer.haproxyConfig -}}
{{- include "rollcall.tpl" (dict "root" $ "text" .) -}}
{{- end -}}
{{- end -}}

{{- define "rollcall.bindHost" -}}
{{- if eq .Values.ipFamily "IPv6" }}[::]{{ end -}}
{{- end -}}

{{/* A frontend's lines for HTTPS in a secure release. They precede its other rules, so that none denies the CA's challenge. */}}
{{- define "rollcall.httpsRules" -}}
{{- if and (include "rollcall.secure" .) (dig "https" true .Values.balancer.lbsync.extraConfig) -}}
{{- include "rollcall.joined.https" (print (include "rollcall.bindHost" .) ":8443") -}}
{{- end -}}
{{- end -}}

{{/* Not empty if haproxy.cfg has those lines. */}}
{{- define "rollcall.servesHTTPS" -}}
{{- if and (include "rollcall.httpsRules" .) (contains "/run/rollcall/https/certs" (include "rollcall.haproxyConfig" .)) }}true{{ end -}}
{{- end -}}

{{/* Deletes the forwarding headers of strangers. A release that is not secure may have a proxy in front that its values do not name. */}}
{{- define "rollcall.distrust" -}}
{{- if .Values.balancer.trustedProxies -}}
http-request set-var(sess.peer) src unless { var(sess.peer) -m found }
{{- range .Values.balancer.trustedProxies }}
acl rc_proxy var(sess.peer) -m ip {{ . }}
{{- end }}
http-request set-src req.hdr_ip(x-forwarded-for,-1) if rc_proxy
{{ include "rollcall.joined.distrust" . }} unless rc_proxy
{{- else if or (include "rollcall.secure" .) .Values.balancer.realIP -}}
{{ include "rollcall.joined.distrust" . }}
{{- end -}}
{{- end -}}

{{/* The lines of "registry join --real-ip". They precede all other rules. */}}
{{- define "rollcall.realIP" -}}
{{- $parts := splitList "=" (.Values.balancer.realIP | default "none") -}}
{{- $source := dict "header" (first $parts) "networks" (splitList "," (last $parts)) -}}
{{- if eq $source.header "proxy-protocol" -}}
{{ include "rollcall.joined.proxyProtocol" $source }}
{{- else if ne $source.header "none" -}}
{{- if .Values.balancer.trustedProxies }}{{ fail "balancer.realIP with a header replaces balancer.trustedProxies; remove one" }}{{ end -}}
{{ include "rollcall.joined.realIPHeader" $source }}
{{- end -}}
{{- end -}}

{{/* Where requests without a route go. */}}
{{- define "rollcall.backendRules" -}}
{{- $default := include "rollcall.defaultService" . -}}
{{- range $name, $service := omit (include "rollcall.namedServices" . | fromYaml) $default -}}
{{- /* A service such as /services/* has no backend of its own name, unless a directory has that name, too. */ -}}
{{- $backend := ternary (print "%[str(" $name ")]") $name (hasSuffix "/*" $service.prefix) -}}
use_backend {{ $backend }} if { req.hdr(host),field(1,:),field(1,.),lower -m str {{ $name }} }
{{ end -}}
default_backend {{ $default }}
{{- end -}}

{{- define "rollcall.frontend" -}}
{{- $secure := include "rollcall.secure" . -}}
{{- $parts := dict
  "binds" (printf "bind %s:%d\n%s\n%s" (include "rollcall.bindHost" .) (int .Values.balancer.ports.http) (include "rollcall.realIP" .) (include "rollcall.httpsRules" .))
  "distrust" (include "rollcall.distrust" .)
  "forward" (include "rollcall.joined.forward" .)
  "names" "" "lookups" "" "choices" ""
  "backends" (include "rollcall.backendRules" .) -}}
{{- if or .Values.balancer.trustedProxies (not (or $secure .Values.balancer.realIP)) -}}
  {{- $_ := set $parts "forward" (print $parts.forward " if-none") -}}
{{- end -}}
{{- if include "rollcall.routed" . -}}
  {{- if $secure }}{{ $_ := set $parts "names" (include "rollcall.routeNames" .) }}{{ end -}}
  {{- $_ := set $parts "lookups" (include "rollcall.routeLookups" .) -}}
  {{- $_ := set $parts "choices" (include "rollcall.routeChoices" .) -}}
{{- end -}}
{{- /* HAProxy 3.3 refuses a frontend with the name of a backend. A service has no dot in its name. */ -}}
frontend {{ if $secure }}rollcall.http{{ else if hasKey .Values.balancer.services "web" }}web.http{{ else }}web{{ end }}
{{- include "rollcall.joined.frontend" $parts | splitList "\n" | compact | join "\n" | nindent 4 -}}
{{- end -}}

{{/* The whole file. A secure release has the timeouts and TLS settings that a joined machine gets from Debian's haproxy.cfg. */}}
{{- define "rollcall.haproxyConfig" -}}
{{- if .Values.balancer.haproxyConfig -}}
{{ include "rollcall.ownHAProxyConfig" . }}
{{- else -}}
{{- $timeout := ternary "30s" "50s" (empty (include "rollcall.secure" .)) -}}
{{ include "rollcall.joined.global" . }}
    log stdout format raw daemon notice
    stats socket /run/rollcall/admin.sock mode 600 level admin
    {{- if include "rollcall.httpsRules" . }}
    ssl-default-bind-ciphers ECDHE+AESGCM:ECDHE+CHACHA20
    ssl-default-bind-options ssl-min-ver TLSv1.2 no-tls-tickets
    {{- include "rollcall.joined.httpsGlobal" . | nindent 4 }}
    {{- end }}

defaults
    mode http
    log global
    option idle-close-on-response
    option http-ignore-probes
    option contstats
    timeout connect 1s
    timeout client {{ $timeout }}
    timeout server {{ $timeout }}
    timeout queue 5s
    timeout http-request 10s
    timeout http-keep-alive 10s
    {{ (include "rollcall.joined.lbsync" . | fromYaml).services.others.extra.haproxy }}

{{ if hasPrefix "proxy-protocol=" (.Values.balancer.realIP | default "") -}}
{{ include "rollcall.joined.ring" . }}

{{ end -}}
{{ include "rollcall.frontend" . }}
{{- if include "rollcall.routed" . }}

{{ include "rollcall.joined.unavailable" . }}
{{- end -}}
{{- end -}}
{{- end -}}
