{{/* The name of the chart in the names of objects. */}}
{{- define "rollcall.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 40 | trimSuffix "-" -}}
{{- end -}}

{{/* The name of the release's objects. 44 characters leave room for the longest suffix, and for a pod's number. */}}
{{- define "rollcall.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 44 | trimSuffix "-" -}}
{{- else if regexMatch "^[0-9]" .Release.Name -}}{{/* The name of a service begins with a letter. */}}
{{- printf "%s-%s" (include "rollcall.name" .) .Release.Name | trunc 44 | trimSuffix "-" -}}
{{- else if contains (include "rollcall.name" .) .Release.Name -}}
{{- .Release.Name | trunc 44 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name (include "rollcall.name" .) | trunc 44 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{/* The labels that select pods. They never change: (dict "root" $ "component" "node"). */}}
{{- define "rollcall.selector" -}}
app.kubernetes.io/name: {{ include "rollcall.name" .root | quote }}
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
app.kubernetes.io/component: {{ .component }}
{{- end -}}

{{/* The labels of objects: (dict "root" $ "component" "node" "more" $labels). */}}
{{- define "rollcall.labels" -}}
{{- $labels := include "rollcall.selector" . | fromYaml -}}
{{- $own := dict
  "app.kubernetes.io/version" (.root.Chart.AppVersion | replace "+" "_")
  "app.kubernetes.io/part-of" "rollcall"
  "app.kubernetes.io/managed-by" .root.Release.Service
  "helm.sh/chart" (printf "%s-%s" .root.Chart.Name .root.Chart.Version | replace "+" "_") -}}
{{- toYaml (merge $labels $own (.more | default dict) .root.Values.commonLabels) -}}
{{- end -}}

{{/* The labels of pods. No version: what needs no restart makes none. */}}
{{- define "rollcall.podLabels" -}}
{{- toYaml (merge (include "rollcall.selector" . | fromYaml) (.more | default dict) .root.Values.commonLabels) -}}
{{- end -}}

{{/* The metadata of an object: (dict "root" $ "name" "x" "component" "node" "labels" $more "annotations" $more). */}}
{{- define "rollcall.metadata" -}}
name: {{ .name }}
namespace: {{ .root.Release.Namespace | quote }}
labels:
  {{- include "rollcall.labels" (dict "root" .root "component" .component "more" .labels) | nindent 2 }}
{{- with merge (deepCopy (.annotations | default dict)) .root.Values.commonAnnotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* The name of an image: (dict "root" $ "image" .Values.image). */}}
{{- define "rollcall.image" -}}
{{- $registry := default .image.registry .root.Values.global.imageRegistry -}}
{{- with $registry }}{{ . }}/{{ end }}{{ .image.repository -}}
{{- if .image.digest }}@{{ .image.digest }}{{ else }}:{{ default .root.Chart.AppVersion .image.tag }}{{ end -}}
{{- end -}}

{{/*
The values of the balancer's image. It inherits the nodes' tag. It also inherits their registry, unless its repository has a path of its
own: that may name a registry, or an account at Docker Hub.
*/}}
{{- define "rollcall.balancerImage" -}}
{{- $image := deepCopy .Values.balancer.image -}}
{{- if and (not $image.registry) (has (dir $image.repository) (list "." (dir .Values.image.repository))) -}}
{{- $_ := set $image "registry" .Values.image.registry -}}
{{- end -}}
{{- $_ := set $image "tag" (default .Values.image.tag $image.tag) -}}
{{- toYaml $image -}}
{{- end -}}

{{/* A node's GOMEMLIMIT; empty for none. */}}
{{- define "rollcall.goMemLimit" -}}
{{- $limit := ((.Values.resources).limits).memory -}}
{{- if ne (toString .Values.node.goMemLimit) "auto" -}}
{{- default "" .Values.node.goMemLimit -}}
{{- else if $limit -}}
{{- $units := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- $unit := regexFind "[A-Za-z]*$" (toString $limit) -}}
{{- $bytes := mulf (trimSuffix $unit (toString $limit)) (get $units $unit) -}}
{{- with divf (mulf $bytes 0.9) 1048576 | int64 }}{{ . }}MiB{{ end -}}
{{- end -}}
{{- end -}}

{{- define "rollcall.pullSecrets" -}}
{{- with .Values.global.imagePullSecrets -}}
imagePullSecrets:
  {{- range . }}
  - name: {{ . }}
  {{- end }}
{{- end -}}
{{- end -}}

{{- define "rollcall.serviceAccount" -}}
{{- if .Values.serviceAccount.create -}}
{{- default (include "rollcall.fullname" .) .Values.serviceAccount.name -}}
{{- else -}}
{{- default "default" .Values.serviceAccount.name -}}
{{- end -}}
{{- end -}}

{{/* An address that listens on all interfaces of the family. */}}
{{- define "rollcall.any" -}}
{{- if eq .Values.ipFamily "IPv6" }}[::]{{ else }}0.0.0.0{{ end -}}
{{- end -}}

{{- define "rollcall.scheme" -}}
{{- if or .Values.tls.enabled (include "rollcall.secure" .) }}https{{ else }}http{{ end -}}
{{- end -}}

{{/* Where clients in the cluster reach the nodes. */}}
{{- define "rollcall.url" -}}
{{ include "rollcall.scheme" . }}://{{ include "rollcall.fullname" . }}:{{ .Values.service.port }}
{{- end -}}

{{- define "rollcall.tlsSecret" -}}
{{- if .Values.tls.existingSecret -}}
{{- .Values.tls.existingSecret -}}
{{- else if .Values.tls.certManager.enabled -}}
{{- include "rollcall.fullname" . }}-tls
{{- else -}}
{{- fail "tls.enabled requires tls.existingSecret or tls.certManager.enabled" -}}
{{- end -}}
{{- end -}}

{{/* The secret with the certificate that the chart's own clients show; empty when nodes ask for none. */}}
{{- define "rollcall.clientSecret" -}}
{{- if and .Values.tls.enabled .Values.tls.clientCAKey -}}
{{- if .Values.tls.clientSecret -}}
{{- .Values.tls.clientSecret -}}
{{- else if .Values.tls.certManager.enabled -}}
{{- include "rollcall.fullname" . }}-client
{{- else -}}
{{- fail "tls.clientCAKey requires tls.clientSecret or tls.certManager.enabled for the load balancer, backups and helm test" -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The files of the chart's own clients, as lbsync.yaml and the flags name them: cacert, cert and key. */}}
{{- define "rollcall.clientFiles" -}}
{{- if or (include "rollcall.secure" .) (and .Values.tls.enabled .Values.tls.caKey) }}
cacert: /tls/ca.crt
{{- end }}
{{- if include "rollcall.clientSecret" . }}
cert: /tls/tls.crt
key: /tls/tls.key
{{- end }}
{{- end -}}

{{/* The endpoint and the files as arguments of the commands. */}}
{{- define "rollcall.clientArgs" -}}
- --endpoints={{ include "rollcall.url" . }}
{{- range $name, $path := include "rollcall.clientFiles" . | fromYaml }}
- --{{ $name }}={{ $path }}
{{- end }}
{{- if include "rollcall.usesTokens" . }}
- --token-file=/token/token
{{- end }}
{{- end -}}

{{/* For commands that run once: a network policy lets a new pod in only after a moment. */}}
{{- define "rollcall.patience" -}}
env: [{name: ROLLCALL_ROUNDS, value: "15"}]
{{- end -}}

{{/* Not empty if the nodes ask the cluster's API for the keys of its tokens. */}}
{{- define "rollcall.asksCluster" -}}
{{- $isOwnIssuer := or (include "rollcall.secure" .) (hasPrefix "https://kubernetes.default.svc" .Values.access.issuer) -}}
{{- if and $isOwnIssuer (not .Values.access.keys) }}true{{ end -}}
{{- end -}}

{{/* The volume with what a pod needs for the cluster's API, and its usual place. */}}
{{- define "rollcall.apiVolume" -}}
name: kubernetes
projected:
  sources:
    - serviceAccountToken: {path: token, expirationSeconds: 3600}
    - configMap: {name: kube-root-ca.crt}
{{- end -}}
{{- define "rollcall.apiDir" }}/var/run/secrets/kubernetes.io/serviceaccount{{ end -}}

{{/* What the id of a balancer's pod is made of, as sources of a projected volume at that place. They give no rights. */}}
{{- define "rollcall.podSources" -}}
- configMap: {name: kube-root-ca.crt}
- downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
{{- end -}}
{{- define "rollcall.forgetVolume" -}}
name: kubernetes
projected:
  sources:
    - serviceAccountToken: {path: token, expirationSeconds: 3600}
    {{- include "rollcall.podSources" . | nindent 4 }}
{{- end -}}

{{/* The directory of the balancers' reports. */}}
{{- define "rollcall.reports" -}}
{{- default "/_lbsync" .Values.balancer.lbsync.extraConfig.report -}}
{{- end -}}

{{/* Not empty if a pod forgets the balancers of deleted pods. "helm upgrade --reuse-values" may lack the value. */}}
{{- define "rollcall.forgets" -}}
{{- if and .Values.balancer.enabled (dig "forgetDeletedPods" true .Values.balancer) (ne (include "rollcall.reports" .) "none") }}true{{ end -}}
{{- end -}}

{{/* The volumes with these files and with the pod's token, none when there are none. The key of the nodes is not among them. */}}
{{- define "rollcall.clientVolume" -}}
{{- if include "rollcall.clientFiles" . | trim }}
- name: tls
  projected:
    defaultMode: 288
    sources:
      {{- if include "rollcall.secure" . }}
      - secret:
          name: {{ .Values.cluster.existingSecret | quote }}
          items: [{key: ca.pem, path: ca.crt}]
      {{- else if .Values.tls.caKey }}
      - secret:
          name: {{ include "rollcall.tlsSecret" . }}
          items: [{key: {{ .Values.tls.caKey }}, path: ca.crt}]
      {{- end }}
      {{- with include "rollcall.clientSecret" . }}
      - secret:
          name: {{ . }}
          items: [{key: {{ $.Values.tls.certKey }}, path: tls.crt}, {key: {{ $.Values.tls.keyKey }}, path: tls.key}]
      {{- end }}
{{- end }}
{{- if include "rollcall.usesTokens" . }}
- name: token
  projected:
    defaultMode: 288
    sources:
      - serviceAccountToken: {audience: rollcall, path: token, expirationSeconds: 3600}
{{- end }}
{{- end -}}

{{- define "rollcall.clientMount" -}}
{{- if include "rollcall.clientFiles" . | trim }}
- {name: tls, mountPath: /tls, readOnly: true}
{{- end }}
{{- if include "rollcall.usesTokens" . }}
- {name: token, mountPath: /token, readOnly: true}
{{- end }}
{{- end -}}

{{/*
A probe of a node: (dict "root" $ "path" "/livez" "timing" .Values.probes.liveness). A node asks for no certificate there.
*/}}
{{- define "rollcall.probe" -}}
httpGet:
  path: {{ .path }}
  port: client
  scheme: {{ include "rollcall.scheme" .root | upper }}
{{ toYaml .timing }}
{{- end -}}

{{/* Renders an operator's template: (dict "root" $ "text" $text). It sees the values in effect where the chart computes a default. */}}
{{- define "rollcall.tpl" -}}
{{- $values := deepCopy .root.Values -}}
{{- $_ := set $values.balancer "defaultService" (include "rollcall.defaultService" .root) -}}
{{- $_ := set $values.networkPolicy "clients" (include "rollcall.clients" .root | fromYamlArray) -}}
{{- $_ := set $values.node "goMemLimit" (include "rollcall.goMemLimit" .root) -}}
{{- tpl .text (set (omit .root "Values") "Values" $values) -}}
{{- end -}}
