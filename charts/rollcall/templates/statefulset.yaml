{{- if not (include "rollcall.joins" .) }}
{{- $full := include "rollcall.fullname" . }}
{{- $secure := include "rollcall.secure" . }}
{{- $hasToken := or $secure (include "rollcall.asksCluster" .) }}
# A single node waits for no peers. This is not in the pod spec, so that scaling restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" (print $full "-join") "component" "node") | nindent 2 }}
data:
  join: "{{ if gt (int .Values.replicaCount) 1 }}{{ $full }}-headless:{{ .Values.ports.gossip }}{{ end }}"
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" $full "component" "node") | nindent 2 }}
spec:
  replicas: {{ .Values.replicaCount }}
  serviceName: {{ $full }}-headless
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels:
      {{- include "rollcall.selector" (dict "root" $ "component" "node") | nindent 6 }}
      {{- if $secure }}
      # A selector cannot change, so no tool can restart these nodes as open ones on the same volumes.
      rollcall-secure: "true"
      {{- end }}
  {{- if .Values.persistence.enabled }}
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: {{ .Values.persistence.whenDeleted }}
    whenScaled: {{ .Values.persistence.whenScaled }}
  {{- end }}
  template:
    metadata:
      labels:
        {{- include "rollcall.podLabels" (dict "root" $ "component" "node" "more" .Values.podLabels) | nindent 8 }}
        {{- if $secure }}
        rollcall-secure: "true"
        {{- end }}
      {{- with merge (deepCopy .Values.podAnnotations) .Values.commonAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "rollcall.serviceAccount" . }}
      automountServiceAccountToken: false
      # Otherwise a Service called rollcall would put ROLLCALL_... variables into the environment.
      enableServiceLinks: false
      {{- with include "rollcall.pullSecrets" . }}
      {{- . | nindent 6 }}
      {{- end }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if or .Values.spread.zone .Values.spread.host }}
      topologySpreadConstraints:
        {{- range $key, $unsatisfiable := dict "topology.kubernetes.io/zone" .Values.spread.zone "kubernetes.io/hostname" .Values.spread.host }}
        {{- if $unsatisfiable }}
        - maxSkew: 1
          topologyKey: {{ $key }}
          whenUnsatisfiable: {{ $unsatisfiable }}
          labelSelector:
            matchLabels:
              {{- include "rollcall.selector" (dict "root" $ "component" "node") | nindent 14 }}
        {{- end }}
        {{- end }}
      {{- end }}
      containers:
        - name: node
          image: {{ include "rollcall.image" (dict "root" $ "image" .Values.image) }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - serve
            - --name=$(POD_NAME)
            - --cluster={{ .Values.clusterName }}
            - --cluster-id={{ .Release.Namespace }}/{{ .Release.Name }}
            - --data-dir=/data
            - --listen={{ include "rollcall.any" . }}:{{ .Values.ports.client }}
            - --advertise={{ include "rollcall.scheme" . }}://$(POD_NAME).{{ $full }}-headless.{{ .Release.Namespace }}.svc:{{ .Values.ports.client }}
            - --gossip-listen={{ include "rollcall.any" . }}:{{ .Values.ports.gossip }}
            - --gossip-advertise={{ if eq .Values.ipFamily "IPv6" }}[$(POD_IP)]{{ else }}$(POD_IP){{ end }}:{{ .Values.ports.gossip }}
            - --join=$(JOIN)
            {{- if $secure }}
            - --shared-url={{ include "rollcall.sharedURLs" . }}
            - --tls-client-ca=/cluster/ca.pem
            - --ca-key=/cluster/ca.key
            {{- with .Values.cluster.certLifetime }}
            - --cert-lifetime={{ . }}
            {{- end }}
            - --secret-prefix=/creds
            {{- if .Values.balancer.enabled }}
            - --default-service={{ include "rollcall.defaultService" . }}
            {{- end }}
            {{- end }}
            {{- if .Values.gossip.existingSecret }}
            - --gossip-key-file=/gossip/{{ .Values.gossip.secretKey }}
            {{- else if $secure }}
            - --gossip-key-file=/cluster/gossip.keys
            {{- end }}
            {{- if .Values.tls.enabled }}
            - --tls-cert=/tls/{{ .Values.tls.certKey }}
            - --tls-key=/tls/{{ .Values.tls.keyKey }}
            {{- with .Values.tls.clientCAKey }}
            - --tls-client-ca=/tls/{{ . }}
            {{- end }}
            {{- end }}
            {{- if include "rollcall.usesTokens" . }}
            - --access=/access/access.yaml
            {{- end }}
            - --max-body={{ int64 .Values.node.maxBody }}
            {{- range $limit, $n := .Values.limits }}
            - --max-{{ kebabcase $limit }}={{ if eq $limit "rate" }}{{ $n }}{{ else }}{{ int64 $n }}{{ end }}
            {{- end }}
            {{- if .Values.node.renewalEvents }}
            - --renewal-events
            {{- end }}
            - --log-level={{ .Values.node.logLevel }}
            - --log-format={{ .Values.node.logFormat }}
            {{- range .Values.node.extraArgs }}
            - {{ . | quote }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: JOIN
              valueFrom: {configMapKeyRef: {name: {{ $full }}-join, key: join}}
            {{- if $secure }}
            - {name: ROLLCALL_CLIENT_CONFIG, value: /access/client.yaml}
            {{- end }}
            {{- with include "rollcall.goMemLimit" . }}
            - name: GOMEMLIMIT
              value: {{ . | quote }}
            {{- end }}
            {{- with .Values.node.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: client, containerPort: {{ .Values.ports.client }}, protocol: TCP}
            - {name: gossip-tcp, containerPort: {{ .Values.ports.gossip }}, protocol: TCP}
            - {name: gossip-udp, containerPort: {{ .Values.ports.gossip }}, protocol: UDP}
          startupProbe:
            {{- include "rollcall.probe" (dict "root" $ "path" "/livez" "timing" .Values.probes.startup) | nindent 12 }}
          livenessProbe:
            {{- include "rollcall.probe" (dict "root" $ "path" "/livez" "timing" .Values.probes.liveness) | nindent 12 }}
          readinessProbe:
            {{- include "rollcall.probe" (dict "root" $ "path" "/readyz" "timing" .Values.probes.readiness) | nindent 12 }}
          lifecycle:
            preStop:
              sleep: {seconds: {{ .Values.preStopSeconds }}}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- if $secure }}
            - {name: cluster, mountPath: /cluster, readOnly: true}
            # The node's own key stays off the volume and its snapshots.
            - {name: identity, mountPath: /data/tls}
            {{- end }}
            {{- if .Values.gossip.existingSecret }}
            - {name: gossip, mountPath: /gossip, readOnly: true}
            {{- end }}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- if include "rollcall.usesTokens" . }}
            - {name: access, mountPath: /access, readOnly: true}
            {{- end }}
            {{- if $hasToken }}
            - {name: kubernetes, mountPath: {{ include "rollcall.apiDir" . }}, readOnly: true}
            {{- end }}
            {{- with .Values.node.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      {{- $volumes := list }}
      {{- if not .Values.persistence.enabled }}
      {{- $volumes = append $volumes (dict "name" "data" "emptyDir" (dict "sizeLimit" .Values.persistence.size)) }}
      {{- end }}
      {{- if $secure }}
      {{- $items := list }}
      {{- range list "ca.pem" "ca.key" "gossip.keys" }}{{ $items = append $items (dict "key" . "path" .) }}{{ end }}
      {{- $volumes = append $volumes (dict "name" "cluster" "secret" (dict "secretName" .Values.cluster.existingSecret "defaultMode" 288 "items" $items)) }}
      {{- $volumes = append $volumes (dict "name" "identity" "emptyDir" (dict "medium" "Memory" "sizeLimit" "4Mi")) }}
      {{- end }}
      {{- with .Values.gossip.existingSecret }}
      {{- $volumes = append $volumes (dict "name" "gossip" "secret" (dict "secretName" . "defaultMode" 288)) }}
      {{- end }}
      {{- if .Values.tls.enabled }}
      {{- $volumes = append $volumes (dict "name" "tls" "secret" (dict "secretName" (include "rollcall.tlsSecret" .) "defaultMode" 288)) }}
      {{- end }}
      {{- if include "rollcall.usesTokens" . }}
      {{- $volumes = append $volumes (dict "name" "access" "configMap" (dict "name" (printf "%s-access" $full))) }}
      {{- end }}
      {{- if $hasToken }}
      {{- $volumes = append $volumes (include "rollcall.apiVolume" . | fromYaml) }}
      {{- end }}
      {{- with concat $volumes .Values.node.extraVolumes }}
      volumes:
        {{- toYaml . | nindent 8 }}
      {{- end }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          {{- include "rollcall.selector" (dict "root" $ "component" "node") | nindent 10 }}
        {{- with .Values.persistence.annotations }}
        annotations:
          {{- toYaml . | nindent 10 }}
        {{- end }}
      spec:
        accessModes:
          {{- toYaml .Values.persistence.accessModes | nindent 10 }}
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
  {{- end }}
{{- end }}
