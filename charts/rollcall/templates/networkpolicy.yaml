{{- if .Values.networkPolicy.enabled }}
{{- if not (include "rollcall.joins" .) }}
{{- $secure := include "rollcall.secure" . }}
{{- /* Gossip is let through by number: an upgrade merges ports by their numbers, and may lose the name of UDP. */}}
{{- $nodes := include "rollcall.selector" (dict "root" $ "component" "node") }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" (include "rollcall.fullname" .) "component" "node") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- $nodes | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - {port: client, protocol: TCP}
      {{- if include "rollcall.clients" . }}
      from:
        {{- include "rollcall.clients" . | nindent 8 }}
        {{- if $secure }}
        - podSelector:
            matchLabels:
              {{- $nodes | nindent 14 }}
        {{- end }}
        {{- with .Values.networkPolicy.monitoring }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- if .Values.balancer.enabled }}
        - podSelector:
            matchLabels:
              {{- include "rollcall.selector" (dict "root" $ "component" "balancer") | nindent 14 }}
        {{- end }}
        {{- if include "rollcall.forgets" . }}
        - podSelector:
            matchLabels:
              {{- include "rollcall.selector" (dict "root" $ "component" "forget") | nindent 14 }}
        {{- end }}
        {{- if .Values.backup.enabled }}
        - podSelector:
            matchLabels:
              {{- include "rollcall.selector" (dict "root" $ "component" "backup") | nindent 14 }}
        {{- end }}
        {{- if (.Values.endpointSync).enabled }}
        - podSelector:
            matchLabels:
              {{- include "rollcall.selector" (dict "root" $ "component" "sync") | nindent 14 }}
        {{- end }}
        {{- if .Values.tests.enabled }}
        - podSelector:
            matchLabels:
              {{- include "rollcall.selector" (dict "root" $ "component" "test") | nindent 14 }}
        {{- end }}
      {{- end }}
    - from:
        - podSelector:
            matchLabels:
              {{- $nodes | nindent 14 }}
      ports:
        - {port: {{ .Values.ports.gossip }}, protocol: TCP}
        - {port: {{ .Values.ports.gossip }}, protocol: UDP}
  egress:
    # DNS; 5353 is where some clusters run it.
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
        - {port: 5353, protocol: UDP}
        - {port: 5353, protocol: TCP}
    - to:
        - podSelector:
            matchLabels:
              {{- $nodes | nindent 14 }}
      ports:
        - {port: {{ .Values.ports.gossip }}, protocol: TCP}
        - {port: {{ .Values.ports.gossip }}, protocol: UDP}
    {{- if $secure }}
        - {port: {{ .Values.ports.client }}, protocol: TCP}
    # The CA for HTTPS, and the cluster's API at the ports of the usual distributions. A chart does not know their addresses.
    - ports:
        {{- range list 443 6443 8443 16443 }}
        - {port: {{ . }}, protocol: TCP}
        {{- end }}
    {{- else if include "rollcall.asksCluster" . }}
    # The cluster's API, whose addresses a chart does not know.
    - ports:
        - {port: 443, protocol: TCP}
        - {port: 6443, protocol: TCP}
    {{- end }}
    {{- with .Values.networkPolicy.extraEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
