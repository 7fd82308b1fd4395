{{- if and .Values.tests.enabled (not (include "rollcall.joins" .)) }}
{{- $key := "/_helm-test/host" }}
{{- $steps := list
  (dict "name" "register" "args" (list "set" $key "10.0.1.1" "--ttl=30"))
  (dict "name" "read" "args" (list "get" $key))
  (dict "name" "list" "args" (list "ls" "/_helm-test"))
  (dict "name" "watch-its-end" "args" (list "watch" $key))
  (dict "name" "register-again" "args" (list "set" $key "10.0.1.2"))
  (dict "name" "deregister" "args" (list "rm" $key)) }}
apiVersion: v1
kind: Pod
metadata:
  {{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
  {{- include "rollcall.metadata" (dict "root" $ "name" (printf "%s-test" (include "rollcall.fullname" .)) "component" "test" "annotations" $hook) | nindent 2 }}
spec:
  restartPolicy: Never
  activeDeadlineSeconds: 180
  serviceAccountName: {{ include "rollcall.serviceAccount" . }}
  automountServiceAccountToken: false
  enableServiceLinks: false
  {{- with include "rollcall.pullSecrets" . }}
  {{- . | nindent 2 }}
  {{- end }}
  securityContext:
    {{- toYaml .Values.podSecurityContext | nindent 4 }}
  {{- /* One step after the other: the last is the container, those before it are init containers. */}}
  {{- range $i, $step := $steps }}
  {{- $last := eq (add1 $i) (len $steps) }}
  {{- if $last }}
  containers:
  {{- else if eq $i 0 }}
  initContainers:
  {{- end }}
    - name: {{ $step.name }}
      image: {{ include "rollcall.image" (dict "root" $ "image" $.Values.image) }}
      imagePullPolicy: {{ $.Values.image.pullPolicy }}
      args:
        {{- toYaml $step.args | nindent 8 }}
        {{- include "rollcall.clientArgs" $ | nindent 8 }}
      {{- include "rollcall.patience" $ | nindent 6 }}
      securityContext:
        {{- toYaml $.Values.securityContext | nindent 8 }}
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {cpu: 500m, memory: 64Mi}
      {{- with include "rollcall.clientMount" $ }}
      volumeMounts:
        {{- . | trim | nindent 8 }}
      {{- end }}
  {{- end }}
  {{- with include "rollcall.clientVolume" . }}
  volumes:
    {{- . | trim | nindent 4 }}
  {{- end }}
{{- end }}
