{{/*
The load balancer's lbsync.yaml. A secure release has the defaults of "registry join" (_joined.tpl); any other follows /frontends.
"helm upgrade --reuse-values" may lack the newer values.
*/}}

{{- define "rollcall.defaultService" -}}
{{- $joined := first (include "rollcall.joined.lbsync" . | fromYaml).haproxy -}}
{{- .Values.balancer.defaultService | default (ternary "frontends" (first $joined.services) (empty (include "rollcall.secure" .))) -}}
{{- end -}}

{{/* The services that the values name. Helm merges the default into them, which a secure release uses only as its default service. */}}
{{- define "rollcall.namedServices" -}}
{{- $services := deepCopy (default dict .Values.balancer.services) -}}
{{- $isUntouched := eq (toJson $services.frontends) (toJson (dict "prefix" "/frontends" "port" 8080)) -}}
{{- if and (include "rollcall.secure" .) $isUntouched (ne (include "rollcall.defaultService" .) "frontends") -}}
{{- $_ := unset $services "frontends" -}}
{{- end -}}
{{- toYaml $services -}}
{{- end -}}

{{/* All services. Join's extra line is in the defaults of haproxy.cfg, where the named services get it, too. */}}
{{- define "rollcall.services" -}}
{{- $services := include "rollcall.namedServices" . | fromYaml -}}
{{- $default := include "rollcall.defaultService" . -}}
{{- if include "rollcall.secure" . -}}
  {{- $joined := (include "rollcall.joined.lbsync" . | fromYaml).services -}}
  {{- if not (hasKey $services $default) -}}
    {{- $_ := set $services $default (set (omit $joined.web "extra") "prefix" (print (dir $joined.web.prefix) "/" $default)) -}}
  {{- end -}}
  {{- $prefixes := list -}}
  {{- range $services }}{{ $prefixes = append $prefixes .prefix }}{{ end -}}
  {{- if not (has $joined.others.prefix $prefixes) -}}
    {{- $_ := set $services (ternary "all-others" "others" (hasKey $services "others")) (omit $joined.others "extra") -}}
  {{- end -}}
{{- else if not (hasKey $services $default) -}}
  {{- fail (printf "balancer.defaultService: %q is not defined in balancer.services" $default) -}}
{{- end -}}
{{- toYaml $services -}}
{{- end -}}

{{/* The entry for HAProxy. An image of an earlier version refuses unknown keys, so those that are off are left out. */}}
{{- define "rollcall.lbsyncTarget" -}}
{{- $balancer := .Values.balancer -}}
{{- $target := first (include "rollcall.joined.lbsync" . | fromYaml).haproxy -}}
{{- if not (include "rollcall.secure" .) -}}
  {{- $target = set (pick $target "config" "routes_map" "runtime_socket" "master_socket") "retry" true -}}
{{- end -}}
{{- if or $balancer.retryOn (not $balancer.retry) -}}
  {{- $target = omit $target "retry" "retry_on" -}}
{{- end -}}
{{- with $balancer.retryOn -}}
  {{- $_ := set $target "retry_on" . -}}
{{- end -}}
{{- if $balancer.outlierDetection -}}
  {{- $_ := set $target "outlier_detection" true -}}
{{- else if kindIs "bool" $balancer.outlierDetection -}}
  {{- $_ := unset $target "outlier_detection" -}}
{{- end -}}
{{- if not (include "rollcall.routed" .) -}}
  {{- $_ := unset $target "routes_map" -}}
{{- end -}}
{{- $default := include "rollcall.defaultService" . -}}
{{- $names := include "rollcall.services" . | fromYaml | keys | sortAlpha -}}
{{- $_ := set $target "services" (prepend (without $names $default) $default) -}}
{{- $_ := set $target "check" (list "haproxy" "-c" "-f" "/config/haproxy.cfg" "-f" "{file}") -}}
{{- toYaml $target -}}
{{- end -}}

{{/* The files with which lbsync reaches the nodes: cacert, cert and key. */}}
{{- define "rollcall.balancerFiles" -}}
{{- if include "rollcall.joins" . }}{{ include "rollcall.joinedFiles" "balancer" }}{{ else }}{{ include "rollcall.clientFiles" . }}{{ end -}}
{{- end -}}

{{/* The whole file. A pod that joins adds its endpoints at its start. */}}
{{- define "rollcall.lbsyncConfig" -}}
{{- $balancer := .Values.balancer -}}
{{- $secure := include "rollcall.secure" . -}}
{{- $config := dict "listen" (printf "%s:%d" (include "rollcall.any" .) (int $balancer.ports.status)) -}}
{{- $tls := include "rollcall.balancerFiles" . | fromYaml -}}
{{- if $secure -}}
  {{- $config = omit (include "rollcall.joined.lbsync" . | fromYaml) "routes" -}}
  {{- $_ := set $config "listen" (printf "127.0.0.1:%d" (int $balancer.ports.status)) -}}
  {{- $_ := set $config "https" (not (empty (include "rollcall.servesHTTPS" .))) -}}
  {{- /* lbsync keeps the private keys beside this link, in memory. */ -}}
  {{- $_ := set $tls "cacert" "/run/rollcall/ca.pem" -}}
{{- end -}}
{{- $_ := set $config "state_dir" "/var/lib/rollcall" -}}
{{- $_ := set $config "services" (include "rollcall.services" . | fromYaml) -}}
{{- $_ := set $config "haproxy" (list (include "rollcall.lbsyncTarget" . | fromYaml)) -}}
{{- if not (include "rollcall.joins" .) -}}
  {{- $_ := set $config "endpoints" (list (include "rollcall.url" .)) -}}
{{- end -}}
{{- if include "rollcall.routed" . -}}
  {{- $_ := set $config "routes" $balancer.routes -}}
{{- end -}}
{{- with $tls -}}
  {{- $_ := set $config "tls" . -}}
{{- end -}}
{{- if include "rollcall.usesTokens" . -}}
  {{- $_ := set $config "token_file" "/token/token" -}}
{{- end -}}
{{- /*
lbsync/config reads the next comment. Both forms match its generatedHeader, which makes the file's retries a default. Only the secure
form, with a space after "Rollcall", matches setupHeader, which says that listen is not meant for feeds. Other releases may serve feeds.
*/ -}}
{{- if not (or $balancer.retryOn $balancer.lbsync.extraConfig.haproxy) -}}
# Created by Rollcall{{ if $secure }} for a pod{{ else }}'s chart{{ end }}, so "registry service set" overrides its default for retries.
{{ end -}}
{{- toYaml (mergeOverwrite $config (deepCopy $balancer.lbsync.extraConfig)) -}}
{{- end -}}

{{/* The port of lbsync that other pods can reach. In a secure release it has only metrics and readiness. */}}
{{- define "rollcall.lbsyncPort" -}}
{{- if include "rollcall.secure" . }}4004{{ else }}{{ int .Values.balancer.ports.status }}{{ end -}}
{{- end -}}
