{{- /* Refuses values that contradict the kind of the release. It renders nothing. */}}
{{- $cluster := .Values.cluster | default dict }}
{{- $secure := include "rollcall.secure" . }}
{{- if and $cluster.join (not $secure) }}
{{- fail "cluster.join requires cluster.existingSecret, with the join tokens; see docs/guides/kubernetes-pods.md" }}
{{- end }}
{{- if and $cluster.address (not $secure) }}
{{- fail "cluster.address requires cluster.existingSecret, because machines can join only a cluster with a CA; see docs/guides/kubernetes.md" }}
{{- end }}
{{- if and .Values.balancer.realIP .Values.balancer.haproxyConfig }}
{{- fail "balancer.realIP has no effect with balancer.haproxyConfig; add the lines in docs/guides/load-balancers.md#the-visitors-address to that" }}
{{- end }}
{{- if and $secure .Values.tls.enabled }}
{{- fail "cluster.existingSecret turns on TLS with the cluster's own CA; remove tls.enabled" }}
{{- end }}
{{- if and $cluster.address (eq .Values.service.type "NodePort") (not .Values.service.nodePort) }}
{{- fail "machines would lose a port that Kubernetes chooses; set service.nodePort, and cluster.address to HOST:PORT" }}
{{- end }}
{{- if $cluster.join }}
{{- if not (or .Values.balancer.enabled (.Values.endpointSync).enabled) }}
{{- fail "cluster.join installs no nodes, so set endpointSync.enabled or balancer.enabled" }}
{{- end }}
{{- if or $cluster.address .Values.backup.enabled .Values.access.issuer .Values.access.rules .Values.access.tokens }}
{{- fail "cluster.join installs no nodes, so cluster.address, backup and access have no effect; remove them" }}
{{- end }}
{{- end }}

{{- /* A forgotten value would open a secure cluster, and a new one would cut all clients off. "helm template" finds no StatefulSet. */}}
{{- $full := include "rollcall.fullname" . }}
{{- if .Release.IsUpgrade }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $full }}
{{- $wasSecure := hasKey .spec.selector.matchLabels "rollcall-secure" }}
{{- $previous := toJson .spec.template.spec.containers | regexFind `--shared-url=[^,"]+` | trimPrefix "--shared-url=" }}
{{- $wasOutside := and $previous (not (contains ".svc:" $previous)) }}
{{- if and $wasSecure (not $secure) }}
{{- fail "this release is secure, and would lose its CA without cluster.existingSecret; pass --reset-then-reuse-values, or all of your values" }}
{{- else if $cluster.join }}
{{- fail "cluster.join would delete the nodes of this release; install a second release" }}
{{- else if and $secure (not $wasSecure) }}
{{- fail "cluster.existingSecret would cut off the clients of this release; install a second release, see docs/guides/kubernetes.md#a-release-without-a-ca" }}
{{- else if and $wasOutside (not (has $previous (include "rollcall.sharedURLs" $ | splitList ","))) }}
{{- $address := trimPrefix "https://" $previous }}
{{- fail (printf "this would cut off the machines that have joined at %s; set cluster.address={NEW,%s} first, so that they learn the new address" $address $address) }}
{{- end }}
{{- end }}
{{- end }}
