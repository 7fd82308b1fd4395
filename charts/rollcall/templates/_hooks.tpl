{{/*
Pods of "registry hooks" with an account and a role of their own, which holds in a namespace or in "*":
(dict "root" $ "component" "sync" "args" $list "namespace" "*" "rules" (list "{...}") "volume" "rollcall.apiVolume" "replicas" 2 "resources" $dict).
With cluster.join they join first: "token" is the role of their token, and "joinArgs" are further arguments.
*/}}
{{- define "rollcall.hooks" -}}
{{- $component := .component }}
{{- $args := .args }}
{{- $namespace := .namespace }}
{{- $rules := .rules }}
{{- $volume := .volume }}
{{- $replicas := .replicas }}
{{- $resources := .resources }}
{{- $token := .token }}
{{- $joinArgs := default list .joinArgs }}
{{- with .root }}
{{- $joins := include "rollcall.joins" . }}
{{- $full := printf "%s-%s" (include "rollcall.fullname" .) $component }}
{{- $metadata := include "rollcall.metadata" (dict "root" . "name" $full "component" $component) }}
{{- $selector := include "rollcall.selector" (dict "root" . "component" $component) }}
{{- $kind := ternary "ClusterRole" "Role" (eq $namespace "*") }}
{{- $role := merge (dict "name" (print $full "-" .Release.Namespace) "namespace" $namespace) (fromYaml $metadata) }}
{{- if eq $namespace "*" }}{{ $_ := unset $role "namespace" }}{{ end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- $metadata | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata:
  {{- toYaml $role | nindent 2 }}
rules:
  {{- range $rules }}
  - {{ . }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  {{- toYaml $role | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ $role.name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $full }}, namespace: {{ .Release.Namespace | quote }}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- $metadata | nindent 2 }}
spec:
  replicas: {{ $replicas }}
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "rollcall.podLabels" (dict "root" . "component" $component) | nindent 8 }}
      annotations: {{ toJson .Values.commonAnnotations }}
    spec:
      serviceAccountName: {{ $full }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- with include "rollcall.pullSecrets" . }}
      {{- . | nindent 6 }}
      {{- end }}
      terminationGracePeriodSeconds: 15
      securityContext: {{ toJson .Values.podSecurityContext }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- $selector | nindent 14 }}
      {{- if $joins }}
      {{- $join := include "rollcall.joinContainer" (dict "root" . "resources" $resources) | fromYamlArray | first }}
      initContainers:
        {{- set $join "args" (concat $join.args $joinArgs) | list | toYaml | nindent 8 }}
      {{- end }}
      containers:
        - name: {{ $component }}
          image: {{ include "rollcall.image" (dict "root" . "image" .Values.image) }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - hooks
            {{- toYaml $args | nindent 12 }}
            - --metrics-listen={{ include "rollcall.any" . }}:4003
            {{- if include "rollcall.secure" . }}
            - --metrics-only
            {{- end }}
          {{- if $joins }}
          env: [{name: ROLLCALL_CLIENT_CONFIG, value: /joined/etc/rollcall/client.yaml}]
          {{- else }}
            {{- include "rollcall.clientArgs" . | nindent 12 }}
          {{- end }}
          ports:
            - {name: metrics, containerPort: 4003, protocol: TCP}
          startupProbe: {tcpSocket: {port: metrics}, periodSeconds: 1, failureThreshold: 60}
          livenessProbe: {tcpSocket: {port: metrics}}
          readinessProbe: {tcpSocket: {port: metrics}}
          lifecycle:
            preStop:
              # A network policy lets its successor in only after a moment.
              sleep: {seconds: 3}
          securityContext: {{ toJson .Values.securityContext }}
          resources: {{ toJson $resources }}
          volumeMounts:
            - {name: kubernetes, mountPath: {{ include "rollcall.apiDir" . }}, readOnly: true}
            {{- if $joins }}
            - {name: joined, mountPath: /joined}
            {{- else if include "rollcall.clientMount" . }}
            {{- include "rollcall.clientMount" . | trim | nindent 12 }}
            {{- end }}
      volumes:
        - {{ include $volume . | fromYaml | toJson }}
        {{- if $joins }}
        {{- include "rollcall.joinVolumes" (dict "root" . "role" $token) | nindent 8 }}
        {{- else if include "rollcall.clientVolume" . }}
        {{- include "rollcall.clientVolume" . | trim | nindent 8 }}
        {{- end }}
{{- end }}
{{- end -}}
