{{/*
A release is of one of three kinds. "helm upgrade --reuse-values" may lack all of "cluster".
  - With cluster.existingSecret, its nodes are the cluster that "registry init" makes. Its other pods use service account tokens.
  - With cluster.join too, it has no nodes. Its pods join a cluster elsewhere, with the tokens in that Secret.
  - With neither, it is as secure as the values tls, access and gossip make it.
*/}}

{{/* Not empty for the first two kinds. */}}
{{- define "rollcall.secure" -}}
{{- if (.Values.cluster).existingSecret }}true{{ end -}}
{{- end -}}

{{/* Not empty if the release has no nodes. */}}
{{- define "rollcall.joins" -}}
{{- if (.Values.cluster).join }}true{{ end -}}
{{- end -}}

{{/* Not empty if the nodes have access rules, and the other pods send service account tokens. */}}
{{- define "rollcall.usesTokens" -}}
{{- if and (or .Values.access.issuer (include "rollcall.secure" .)) (not (include "rollcall.joins" .)) }}true{{ end -}}
{{- end -}}

{{/* Not empty if the nodes ask for no credential. */}}
{{- define "rollcall.open" -}}
{{- if not (or (include "rollcall.secure" .) .Values.access.issuer (and .Values.tls.enabled .Values.tls.clientCAKey)) }}true{{ end -}}
{{- end -}}

{{/* The URLs of the nodes' Service, those for machines outside first. */}}
{{- define "rollcall.sharedURLs" -}}
{{- $full := include "rollcall.fullname" . }}
{{- $port := int .Values.service.port }}
{{- $outside := .Values.cluster.address | default list }}
{{- range ternary (list $outside) $outside (kindIs "string" $outside) }}https://{{ . }}{{ if not (regexMatch ":[0-9]+$" .) }}:{{ $port }}{{ end }},{{ end }}
{{- range list (printf "%s.%s.svc" $full .Release.Namespace) (printf "%s.%s.svc.cluster.local" $full .Release.Namespace) (printf "%s.%s" $full .Release.Namespace) -}}
https://{{ . }}:{{ $port }},
{{- end -}}
{{ include "rollcall.url" . }}
{{- end -}}

{{/* The NetworkPolicy peers that may reach the nodes. Empty admits everybody. */}}
{{- define "rollcall.clients" -}}
{{- if .Values.networkPolicy.clients -}}
{{ toYaml .Values.networkPolicy.clients }}
{{- else if not (include "rollcall.secure" .) -}}
- podSelector: {}
{{- end -}}
{{- end -}}

{{/* The init container that joins a pod: (dict "root" $ "resources" $dict). The other containers mount "joined" at /joined. */}}
{{- define "rollcall.joinContainer" -}}
- name: join
  image: {{ include "rollcall.image" (dict "root" .root "image" .root.Values.image) }}
  imagePullPolicy: {{ .root.Values.image.pullPolicy }}
  args: [join, {{ join "," .root.Values.cluster.join | quote }}, --token-file=/join/token, --root=/joined, --no-start]
  terminationMessagePolicy: FallbackToLogsOnError
  securityContext: {{ toJson .root.Values.securityContext }}
  resources: {{ toJson .resources }}
  volumeMounts:
    - {name: join-token, mountPath: /join, readOnly: true}
    - {name: joined, mountPath: /joined}
{{- end -}}

{{/* Its volumes: (dict "root" $ "role" "sync"). */}}
{{- define "rollcall.joinVolumes" -}}
- name: join-token
  projected:
    defaultMode: 288
    sources:
      - secret:
          name: {{ .root.Values.cluster.existingSecret | quote }}
          items: [{key: {{ .role }}-token, path: token}]
- name: joined
  emptyDir: {medium: Memory, sizeLimit: 4Mi}
{{- end -}}

{{/* The files that it writes for a role, such as "sync". Its client settings are in /joined/etc/rollcall/client.yaml. */}}
{{- define "rollcall.joinedFiles" -}}
cacert: /joined/etc/rollcall/ca.pem
cert: /joined/var/lib/rollcall/{{ . }}/cert.pem
key: /joined/var/lib/rollcall/{{ . }}/key.pem
{{- end -}}
