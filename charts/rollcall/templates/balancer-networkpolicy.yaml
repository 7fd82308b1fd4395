{{- if and .Values.balancer.enabled .Values.networkPolicy.enabled }}
{{- /* "helm upgrade --reuse-values" keeps the previous way to say "everybody". Under Cilium, an ipBlock matches no pod. */}}
{{- $clients := .Values.balancer.networkPolicy.clients }}
{{- if eq (toJson $clients) `[{"ipBlock":{"cidr":"0.0.0.0/0"}},{"ipBlock":{"cidr":"::/0"}}]` }}
{{- $clients = list }}
{{- end }}
{{- /* Unless the release is secure, lbsync's port shows all hosts without a credential. */}}
{{- $scrapers := .Values.networkPolicy.monitoring }}
{{- if and (not $scrapers) (include "rollcall.secure" .) }}
{{- $scrapers = list (dict "namespaceSelector" dict) }}
{{- else if and (not $scrapers) .Values.metrics.serviceMonitor.enabled (include "rollcall.open" .) }}
{{- $scrapers = include "rollcall.clients" . | fromYamlArray }}
{{- end }}
# Ingress alone: the hosts behind the balancer may be anywhere.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" (printf "%s-balancer" (include "rollcall.fullname" .)) "component" "balancer") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "rollcall.selector" (dict "root" $ "component" "balancer") | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {port: http, protocol: TCP}
        {{- if include "rollcall.servesHTTPS" . }}
        - {port: https, protocol: TCP}
        {{- end }}
      {{- with $clients }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- with $scrapers }}
    - ports:
        - {port: status, protocol: TCP}
      from:
        {{- toYaml . | nindent 8 }}
    {{- end }}
{{- end }}
