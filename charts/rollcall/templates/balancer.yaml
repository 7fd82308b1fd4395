{{- if .Values.balancer.enabled }}
{{- $balancer := .Values.balancer }}
{{- if hasKey $balancer.lbsync.extraConfig "listen_tls" }}
{{- fail "balancer.lbsync.extraConfig: listen_tls is not supported, because the chart's probes and monitors use plain HTTP; remove it" }}
{{- end }}
{{- if not (hasKey $balancer.services $balancer.defaultService) }}
{{- fail (printf "balancer.defaultService: %q is not defined in balancer.services" $balancer.defaultService) }}
{{- end }}
{{- $full := printf "%s-balancer" (include "rollcall.fullname" .) }}
{{- $image := include "rollcall.image" (dict "root" $ "image" (include "rollcall.balancerImage" . | fromYaml)) }}
{{- $bind := printf "%s:%d" (ternary "[::]" "" (eq .Values.ipFamily "IPv6")) (int $balancer.ports.http) }}
{{- $services := prepend (without (keys $balancer.services | sortAlpha) $balancer.defaultService) $balancer.defaultService }}
{{- $config := dict
  "endpoints" (list (include "rollcall.url" .))
  "listen" (printf "%s:%d" (include "rollcall.any" .) (int $balancer.ports.status))
  "state_dir" "/var/lib/rollcall"
  "services" $balancer.services
  "haproxy" (list (dict
    "config" "/run/rollcall/pools.cfg"
    "services" $services
    "runtime_socket" "/run/rollcall/admin.sock"
    "master_socket" "/run/rollcall/master.sock"
    "check" (list "haproxy" "-c" "-f" "/config/haproxy.cfg" "-f" "{file}"))) }}
{{- if $balancer.retryOn }}
{{- $_ := set (first $config.haproxy) "retry_on" $balancer.retryOn }}
{{- else if $balancer.retry }}
{{- $_ := set (first $config.haproxy) "retry" true }}
{{- end }}
{{- if $balancer.outlierDetection }}
{{- $_ := set (first $config.haproxy) "outlier_detection" true }}
{{- end }}
{{- $routed := include "rollcall.routed" . }}
{{- $map := include "rollcall.routesMap" . }}
{{- if $routed }}
{{- $_ := set $config "routes" $balancer.routes }}
{{- $_ := set (first $config.haproxy) "routes_map" $map }}
{{- end }}
{{- with include "rollcall.clientFiles" . | fromYaml }}
{{- $_ := set $config "tls" . }}
{{- end }}
{{- if .Values.access.issuer }}
{{- $_ := set $config "token_file" "/token/token" }}
{{- end }}
{{- /* With this path in extraConfig, lbsync writes all of HAProxy's configuration. */}}
{{- $file := "/run/rollcall/pools.cfg" }}
{{- range $balancer.lbsync.extraConfig.haproxy }}
{{- if eq .config "/run/rollcall/haproxy.cfg" }}{{ $file = .config }}{{ end }}
{{- end }}
{{- $whole := ne $file "/run/rollcall/pools.cfg" }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" $full "component" "balancer") | nindent 2 }}
data:
  lbsync.yaml: |
    {{- if not (or $balancer.retryOn $balancer.lbsync.extraConfig.haproxy) }}
    # Created by Rollcall's chart, so "registry service set" overrides its default for retries.
    {{- end }}
    {{- toYaml (mergeOverwrite $config (deepCopy $balancer.lbsync.extraConfig)) | nindent 4 }}
  haproxy.cfg: |
    {{- with $balancer.haproxyConfig }}
    {{- tpl . $ | nindent 4 }}
    {{- else }}
    global
        log stdout format raw daemon notice
        stats socket /run/rollcall/admin.sock mode 600 level admin
        hard-stop-after 5m
        mworker-max-reloads 20

    defaults
        mode http
        log global
        option idle-close-on-response
        option http-ignore-probes
        option contstats
        timeout connect 1s
        timeout client 30s
        timeout server 30s
        timeout queue 5s
        timeout http-request 10s
        timeout http-keep-alive 10s
        timeout tunnel 1h

    {{/* HAProxy 3.3 refuses a frontend with the name of a backend. A service has no dot in its name. */ -}}
    frontend web{{ if has "web" $services }}.http{{ end }}
        bind {{ $bind }}
        {{- if $routed }}
        {{- /* Routes win over the chart's defaults below. */}}
        {{- include "rollcall.routeLookups" . | nindent 8 }}
        {{- include "rollcall.routeChoices" . | nindent 8 }}
        {{- end }}
        {{- range rest $services }}
        {{- /* A service such as /services/* has no backend of its own name, unless a directory has that name, too. */}}
        use_backend {{ if hasSuffix "/*" (get $balancer.services .).prefix }}%[str({{ . }})]{{ else }}{{ . }}{{ end }} if { req.hdr(host),field(1,:),field(1,.),lower -m str {{ . }} }
        {{- end }}
        default_backend {{ $balancer.defaultService }}
    {{- if $routed }}

    backend rollcall.unavailable
        http-request redirect code 307 prefix //%[req.fhdr(host)] if { stopping }
    {{- end }}
    {{- end }}
  # The services without servers: what HAProxy starts with, until lbsync has written its first file a moment later.
  pools.cfg: |
    {{- range $services }}
    backend {{ . }}
    {{- end }}
---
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
        checksum/config: {{ toYaml (list $config $balancer.lbsync.extraConfig $balancer.haproxyConfig) | sha256sum }}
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
        - name: start
          image: {{ $image }}
          imagePullPolicy: {{ $balancer.image.pullPolicy }}
          {{- if $whole }}
          command: [sh, -c, "cat /config/haproxy.cfg /config/pools.cfg >{{ $file }}{{ if $routed }} && true >>{{ $map }}{{ end }}"]
          {{- else if $routed }}
          command: [sh, -c, "cp /config/pools.cfg {{ $file }} && true >>{{ $map }}"]
          {{- else }}
          command: [cp, /config/pools.cfg, {{ $file }}]
          {{- end }}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          resources:
            {{- toYaml $balancer.lbsync.resources | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /config, readOnly: true}
            - {name: run, mountPath: /run/rollcall}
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
          # The initial file has no servers: no traffic until lbsync has written one with a host.
          startupProbe:
            tcpSocket: {port: http}
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            tcpSocket: {port: http}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            exec:
              {{- /* The map stays empty until lbsync knows the routes. Until then their requests would go to the default service. */}}
              command: [sh, -c, "grep -q rollcall_gen {{ $file }}{{ if $routed }} && grep -q . {{ $map }}{{ end }}"]
            periodSeconds: 2
          lifecycle:
            preStop:
              exec:
                # New connections stop after the first sleep. Running requests can finish during the second.
                command: [sh, -c, "sleep {{ .Values.preStopSeconds }}; kill -USR1 1; sleep {{ $balancer.drainSeconds }}"]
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
          command: [registry, lbsync, --config=/config/lbsync.yaml, --adopt, --log-format=json]
          ports:
            - {name: status, containerPort: {{ $balancer.ports.status }}, protocol: TCP}
          # Not /readyz: a load balancer that is out of sync still serves its current hosts. An alert reports that.
          startupProbe:
            httpGet: {path: /livez, port: status}
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /livez, port: status}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /livez, port: status}
            periodSeconds: 5
            timeoutSeconds: 2
          lifecycle:
            preStop:
              # lbsync outlives HAProxy, so that hosts removed meanwhile get no requests.
              sleep: {seconds: {{ add .Values.preStopSeconds $balancer.drainSeconds }}}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          resources:
            {{- toYaml $balancer.lbsync.resources | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /config, readOnly: true}
            - {name: run, mountPath: /run/rollcall}
            - {name: state, mountPath: /var/lib/rollcall}
            - {name: pod, mountPath: {{ include "rollcall.apiDir" . }}, readOnly: true}
            {{- with include "rollcall.clientMount" . }}
            {{- . | trim | nindent 12 }}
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
        {{- with include "rollcall.clientVolume" . }}
        {{- . | trim | nindent 8 }}
        {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" $full "component" "balancer" "annotations" $balancer.service.annotations) | nindent 2 }}
spec:
  type: {{ $balancer.service.type }}
  {{- if ne $balancer.service.type "ClusterIP" }}
  externalTrafficPolicy: {{ $balancer.service.externalTrafficPolicy }}
  {{- end }}
  {{- if and (eq $balancer.service.type "LoadBalancer") $balancer.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges:
    {{- toYaml $balancer.service.loadBalancerSourceRanges | nindent 4 }}
  {{- end }}
  selector:
    {{- include "rollcall.selector" (dict "root" $ "component" "balancer") | nindent 4 }}
  ports:
    - {name: http, port: {{ $balancer.service.port }}, targetPort: http, protocol: TCP}
---
# lbsync's metrics, status and feeds.
apiVersion: v1
kind: Service
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" (printf "%s-lbsync" (include "rollcall.fullname" .)) "component" "balancer" "labels" (dict "rollcall-scrape" "true")) | nindent 2 }}
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "rollcall.selector" (dict "root" $ "component" "balancer") | nindent 4 }}
  ports:
    - {name: status, port: {{ $balancer.ports.status }}, targetPort: status, protocol: TCP}
{{- if and $balancer.podDisruptionBudget.enabled (gt (int $balancer.replicaCount) 1) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "rollcall.metadata" (dict "root" $ "name" $full "component" "balancer") | nindent 2 }}
spec:
  maxUnavailable: {{ $balancer.podDisruptionBudget.maxUnavailable }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "rollcall.selector" (dict "root" $ "component" "balancer") | nindent 6 }}
{{- end }}
{{- end }}
