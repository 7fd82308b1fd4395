{{- if .Values.balancer.enabled }}
{{- $balancer := .Values.balancer }}
{{- $full := printf "%s-balancer" (include "rollcall.fullname" .) }}
{{- $image := include "rollcall.image" (dict "root" $ "image" (include "rollcall.balancerImage" . | fromYaml)) }}
{{- $secure := include "rollcall.secure" . }}
{{- $joins := include "rollcall.joins" . }}
{{- $routed := include "rollcall.routed" . }}
{{- $map := include "rollcall.routesMap" . }}
{{- $learnsEndpoints := and $joins (not $balancer.lbsync.extraConfig.endpoints) }}
{{- $settings := ternary "/config/lbsync.yaml" "/run/rollcall/lbsync.yaml" (empty $learnsEndpoints) }}
{{- $lives := ternary "httpGet: {path: /livez, port: status}" "tcpSocket: {port: status}" (empty $secure) }}
{{- /* With this path in extraConfig, lbsync writes all of HAProxy's configuration. */}}
{{- $file := "/run/rollcall/pools.cfg" }}
{{- range $balancer.lbsync.extraConfig.haproxy }}
{{- if eq .config "/run/rollcall/haproxy.cfg" }}{{ $file = .config }}{{ end }}
{{- end }}
{{- $whole := ne $file "/run/rollcall/pools.cfg" }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" $full "component" "balancer") | nindent 2 }}
spec:
  replicas: {{ $balancer.replicaCount }}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels:
      {{- include "rollcall.selector" (dict "root" $ "component" "balancer") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "rollcall.podLabels" (dict "root" $ "component" "balancer" "more" $balancer.podLabels) | nindent 8 }}
      annotations:
        checksum/config: {{ print (include "rollcall.lbsyncConfig" .) (include "rollcall.haproxyConfig" .) | sha256sum }}
        {{- with merge (deepCopy $balancer.podAnnotations) .Values.commonAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "rollcall.serviceAccount" . }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- with include "rollcall.pullSecrets" . }}
      {{- . | nindent 6 }}
      {{- end }}
      terminationGracePeriodSeconds: {{ add .Values.preStopSeconds $balancer.drainSeconds 15 }}
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- with $balancer.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with $balancer.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $balancer.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $balancer.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "rollcall.selector" (dict "root" $ "component" "balancer") | nindent 14 }}
      initContainers:
        {{- if $joins }}
        {{- $join := include "rollcall.joinContainer" (dict "root" $ "resources" $balancer.lbsync.resources) | fromYamlArray | first }}
        {{- /* With this flag, the join refuses a token of another role. */}}
        {{- $_ := set $join "args" (append $join.args (print "--bind=:" $balancer.ports.http)) }}
        {{- toYaml (list $join) | nindent 8 }}
        {{- end }}
        - name: start
          image: {{ $image }}
          imagePullPolicy: {{ $balancer.image.pullPolicy }}
          command:
            - sh
            - -ec
            - |
              cat {{ if $whole }}/config/haproxy.cfg {{ end }}/config/pools.cfg >{{ $file }}
              {{- if $routed }}
              true >>{{ $map }}
              {{- end }}
              {{- if $secure }}
              {{- /* This file and that of lbsync's preStop hook are for internal/lbsyncd/transition.go. */}}
              true >/var/lib/rollcall/starting
              ln -sf {{ (include "rollcall.balancerFiles" . | fromYaml).cacert }} /run/rollcall/ca.pem
              {{- /* Also without HTTPS: the upgrade that turns it on gives this pod the new haproxy.cfg. */}}
              mkdir -p /run/rollcall/https/certs
              {{- range include "rollcall.joined.httpsMaps" . | splitList "\n" }}
              true >>{{ . }}
              {{- end }}
              {{- end }}
              {{- if $learnsEndpoints }}
              cat /config/lbsync.yaml >{{ $settings }}
              grep ^endpoints: /joined/etc/rollcall/client.yaml >>{{ $settings }}
              {{- end }}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          resources:
            {{- toYaml $balancer.lbsync.resources | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /config, readOnly: true}
            - {name: run, mountPath: /run/rollcall}
            {{- if $secure }}
            - {name: state, mountPath: /var/lib/rollcall}
            {{- end }}
            {{- if $joins }}
            - {name: joined, mountPath: /joined, readOnly: true}
            {{- end }}
      containers:
        - name: haproxy
          image: {{ $image }}
          imagePullPolicy: {{ $balancer.image.pullPolicy }}
          command: [haproxy, -W, -n, {{ $balancer.maxConnections | toString | quote }}, -S, /run/rollcall/master.sock, {{ if not $whole }}-f, /config/haproxy.cfg, {{ end }}-f, {{ $file }}]
          {{- if $routed }}
          env:
            - {name: HAS_ROUTES_MAP, value: "1"}
          {{- end }}
          ports:
            - {name: http, containerPort: {{ $balancer.ports.http }}, protocol: TCP}
            {{- if include "rollcall.servesHTTPS" . }}
            - {name: https, containerPort: 8443, protocol: TCP}
            {{- end }}
          startupProbe:
            tcpSocket: {port: http}
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            tcpSocket: {port: http}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            {{- if $secure }}
            tcpSocket: {port: http}
            {{- else }}
            # The initial file has no servers: no traffic until lbsync has written one with a host.
            exec:
              {{- /* The map stays empty until lbsync knows the routes. Until then their requests would go to the default service. */}}
              command: [sh, -c, "grep -q rollcall_gen {{ $file }}{{ if $routed }} && grep -q . {{ $map }}{{ end }}"]
            {{- end }}
            periodSeconds: 2
          lifecycle:
            preStop:
              exec:
                # New connections stop after the first sleep, and running requests can finish. A reload may undo the first signal.
                command: [sh, -c, "sleep {{ .Values.preStopSeconds }}; kill -USR1 1; sleep 2; kill -USR1 1; sleep {{ $balancer.drainSeconds }}{{ if $secure }}; kill 1{{ end }}"]
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          resources:
            {{- toYaml $balancer.resources | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /config, readOnly: true}
            - {name: run, mountPath: /run/rollcall}
        - name: lbsync
          image: {{ $image }}
          imagePullPolicy: {{ $balancer.image.pullPolicy }}
          # --adopt: the first file is that of the ConfigMap, which lbsync did not write.
          command: [registry, lbsync, --config={{ $settings }}, --adopt, --log-format=json
            {{- if $secure }}, "--monitoring-listen={{ include "rollcall.any" . }}:{{ include "rollcall.lbsyncPort" . }}"{{ end }}]
          {{- if $secure }}
          env:
            - {name: TMPDIR, value: /run/rollcall}
          {{- end }}
          ports:
            - {name: status, containerPort: {{ include "rollcall.lbsyncPort" . }}, protocol: TCP}
          startupProbe:
            {{ $lives }}
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 60
          livenessProbe:
            {{ $lives }}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            {{- if $secure }}
            # It waits for the first hosts, routes and certificates, and then ignores the faults that all pods share.
            httpGet: {path: /readyz, port: status}
            {{- else }}
            # Not /readyz: a load balancer that is out of sync still serves its current hosts. An alert reports that.
            httpGet: {path: /livez, port: status}
            {{- end }}
            periodSeconds: 5
            timeoutSeconds: 2
          lifecycle:
            preStop:
              # lbsync outlives HAProxy, so that drains see its last requests. If it stayed longer, it would report a stopped load balancer.
              exec:
                {{- /* The registry learns of the stop a second before HAProxy does. */}}
                {{- $announce := printf "sleep %d; true >/var/lib/rollcall/stopping" (max 0 (sub .Values.preStopSeconds 1)) }}
                command: [sh, -c, "{{ if $secure }}{{ $announce }}{{ else }}sleep {{ .Values.preStopSeconds }}{{ end }}; while grep -q /run/rollcall/master.sock /proc/net/unix; do sleep 0.2; done"]
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          resources:
            {{- toYaml $balancer.lbsync.resources | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /config, readOnly: true}
            - {name: run, mountPath: /run/rollcall}
            - {name: state, mountPath: /var/lib/rollcall}
            - {name: pod, mountPath: {{ include "rollcall.apiDir" . }}, readOnly: true}
            {{- if $joins }}
            - {name: joined, mountPath: /joined}
            {{- else if include "rollcall.clientMount" . }}
            {{- include "rollcall.clientMount" . | trim | nindent 12 }}
            {{- end }}
      volumes:
        - name: config
          configMap: {name: {{ $full }}}
        - name: run
          emptyDir: {medium: Memory, sizeLimit: 64Mi}
        - name: state
          emptyDir: {sizeLimit: 64Mi}
        - name: pod
          projected:
            sources:
              {{- include "rollcall.podSources" . | nindent 14 }}
        {{- if $joins }}
        {{- include "rollcall.joinVolumes" (dict "root" $ "role" "balancer") | nindent 8 }}
        {{- else if include "rollcall.clientVolume" . }}
        {{- include "rollcall.clientVolume" . | trim | nindent 8 }}
        {{- end }}
{{- end }}
