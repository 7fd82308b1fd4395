{{- if include "rollcall.usesTokens" . }}
{{- $full := include "rollcall.fullname" . }}
{{- $issuer := dict "type" "kubernetes" "audience" "rollcall" }}
{{- $dir := include "rollcall.apiDir" . }}
{{- with .Values.access.issuer }}
{{- $_ := set $issuer "url" . }}
{{- else }}
{{- $_ := set $issuer "token_file" (print $dir "/token") }}
{{- end }}
{{- if .Values.access.keys }}
{{- $_ := set $issuer "keys" "/access/keys.json" }}
{{- else if include "rollcall.asksCluster" . }}
{{- $_ := merge $issuer (dict "keys" "https://kubernetes.default.svc/openid/v1/jwks" "ca" (print $dir "/ca.crt") "token_file" (print $dir "/token")) }}
{{- end }}
{{- $rules := .Values.access.rules }}
{{- if include "rollcall.secure" . }}
{{- $rules = concat (.Files.Get "files/access.yaml" | fromYaml).rules $rules }}
{{- end }}
{{- $balancer := dict "role" "balancer" }}
{{- if include "rollcall.secure" . }}
{{- /* Also without a load balancer: nodes get new rules later than new pods start. */}}
{{- $_ := set $balancer "https_keys" true }}
{{- end }}
{{- /* The chart's own pods are known by their names: (list NAME RULE). */}}
{{- range list
  (list "balancer-*" $balancer)
  (list "backup-*" (dict "role" "reader" "secrets" true))
  (list "test" (dict "role" "host" "keys" (list "/_helm-test/host"))) }}
{{- $pod := dict "namespace" $.Release.Namespace "serviceaccount" (dict "name" (include "rollcall.serviceAccount" $)) "pod" (dict "name" (printf "%s-%s" $full (first .))) }}
{{- $rules = append $rules (merge (dict "issuer" "kubernetes" "claims" (dict "kubernetes.io" $pod)) (last .)) }}
{{- end }}
{{- if (.Values.endpointSync).enabled }}
{{- /* They hold for any group: nodes get new rules later than the pods get a new group. */}}
{{- $names := print "*." (default .Release.Namespace .Values.endpointSync.namespace) }}
{{- $pod := dict "namespace" .Release.Namespace "serviceaccount" (dict "name" (print $full "-sync")) }}
{{- $rule := dict "role" "host" "issuer" "kubernetes" "claims" (dict "kubernetes.io" $pod) }}
{{- if include "rollcall.secure" . }}
  {{- /* The leases of joined syncs are in directories that begin with @. */}}
  {{- $keys := list "/_hooks/[^@]*" }}
  {{- range default (list "[^_]*") .Values.endpointSync.services }}
    {{- $entries := printf "/services/%s/%s" . $names }}
    {{- $keys = concat $keys (list $entries (print "/_drain" $entries)) }}
  {{- end }}
  {{- $_ := set $rule "keys" $keys }}
  {{- $_ := set $rule "routes" true }}
{{- else }}
  {{- $hosts := print "/[^_]*/" $names }}
  {{- $_ := set $rule "keys" (list $hosts (print "/_drain" $hosts) (print "/services" $hosts) (print "/_drain/services" $hosts) "/_hooks/*") }}
  {{- range .Values.balancer.routes }}
    {{- if .from_hosts }}{{ $_ := set $rule "routes" true }}{{ end }}
  {{- end }}
{{- end }}
{{- $rules = append $rules $rule }}
{{- end }}
{{- if include "rollcall.forgets" . }}
{{- $pod := dict "namespace" .Release.Namespace "serviceaccount" (dict "name" (print $full "-forget")) }}
{{- $keys := list (printf "%s/*/%s-balancer-*" (include "rollcall.reports" .) $full) }}
{{- $rules = append $rules (dict "role" "balancer" "issuer" "kubernetes" "claims" (dict "kubernetes.io" $pod) "keys" $keys) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" (printf "%s-access" $full) "component" "node") | nindent 2 }}
data:
  access.yaml: |
    {{- toYaml (dict "tokens" .Values.access.tokens "issuers" (dict "kubernetes" $issuer) "rules" $rules) | nindent 4 }}
  {{- if include "rollcall.secure" . }}
  # Commands in a node's pod use its certificate.
  client.yaml: |
    endpoints: ["https://localhost:{{ .Values.ports.client }}"]
    cacert: /cluster/ca.pem
    cert: /data/tls/cert.pem
    key: /data/tls/key.pem
  {{- end }}
  {{- with .Values.access.keys }}
  keys.json: {{ . | quote }}
  {{- end }}
{{- end }}
