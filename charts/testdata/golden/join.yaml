---
# Source: rollcall/templates/balancer-networkpolicy.yaml
# Ingress alone: the hosts behind the balancer may be anywhere.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: rc-rollcall-balancer
  namespace: "ns"
  labels:
    app.kubernetes.io/component: balancer
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "rollcall"
      app.kubernetes.io/instance: "rc"
      app.kubernetes.io/component: balancer
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {port: http, protocol: TCP}
        - {port: https, protocol: TCP}
    - ports:
        - {port: status, protocol: TCP}
      from:
        - namespaceSelector: {}
---
# Source: rollcall/templates/balancer-pdb.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: rc-rollcall-balancer
  namespace: "ns"
  labels:
    app.kubernetes.io/component: balancer
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: "rollcall"
      app.kubernetes.io/instance: "rc"
      app.kubernetes.io/component: balancer
---
# Source: rollcall/templates/endpointsync.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: rc-rollcall-sync
  namespace: "ns"
  labels:
    app.kubernetes.io/component: sync
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
automountServiceAccountToken: false
---
# Source: rollcall/templates/forget.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: rc-rollcall-forget
  namespace: "ns"
  labels:
    app.kubernetes.io/component: forget
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
automountServiceAccountToken: false
---
# Source: rollcall/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: rc-rollcall
  namespace: "ns"
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
automountServiceAccountToken: false
---
# Source: rollcall/templates/balancer-config.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: rc-rollcall-balancer
  namespace: "ns"
  labels:
    app.kubernetes.io/component: balancer
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
data:
  lbsync.yaml: |
    # Created by Rollcall for a pod, so "registry service set" overrides its default for retries.
    haproxy:
    - check:
      - haproxy
      - -c
      - -f
      - /config/haproxy.cfg
      - -f
      - '{file}'
      config: /run/rollcall/pools.cfg
      master_socket: /run/rollcall/master.sock
      outlier_detection: true
      retry_on: unavailable
      routes_map: /run/rollcall/routes.map
      runtime_socket: /run/rollcall/admin.sock
      services:
      - web
      - others
    https: true
    listen: 127.0.0.1:4002
    routes:
    - domains:
      - '*'
      services:
      - '*'
    services:
      others:
        prefix: /services/*
      web:
        prefix: /services/web
    state_dir: /var/lib/rollcall
    tls:
      cacert: /run/rollcall/ca.pem
      cert: /joined/var/lib/rollcall/balancer/cert.pem
      key: /joined/var/lib/rollcall/balancer/key.pem
  haproxy.cfg: |
    global
        hard-stop-after 12h
        mworker-max-reloads 20
        log stdout format raw daemon notice
        stats socket /run/rollcall/admin.sock mode 600 level admin
        ssl-default-bind-ciphers ECDHE+AESGCM:ECDHE+CHACHA20
        ssl-default-bind-options ssl-min-ver TLSv1.2 no-tls-tickets
        .if version_before(3.1)
        tune.h2.initial-window-size 1048576
        .endif

    defaults
        mode http
        log global
        option idle-close-on-response
        option http-ignore-probes
        option contstats
        timeout connect 1s
        timeout client 50s
        timeout server 50s
        timeout queue 5s
        timeout http-request 10s
        timeout http-keep-alive 10s
        timeout tunnel 1h

    frontend rollcall.http
        bind :8080
        bind :8443 ssl crt /run/rollcall/https/certs strict-sni alpn h2,http/1.1
        http-request set-var(txn.rc_site) req.fhdr(host),lower,field(1,:/),rtrim(.)
        acl rc_acme path_reg ^/[.]well-known/acme-challenge/[A-Za-z0-9_-]+$
        http-request return status 200 content-type text/plain lf-string %[path,field(-1,/)].%[var(txn.rc_site),map(/run/rollcall/https/challenges.map)] if rc_acme { var(txn.rc_site),map(/run/rollcall/https/challenges.map) -m found }
        acl rc_stays ssl_fc
        acl rc_stays path_beg /.well-known/acme-challenge/
        http-request redirect prefix https://%[var(txn.rc_site)] code 308 if !rc_stays { var(txn.rc_site),map(/run/rollcall/https/redirects.map) -m str yes } || !rc_stays !{ var(txn.rc_site),map(/run/rollcall/https/redirects.map) -m found } { var(txn.rc_site),regsub(^[a-z0-9_-]+,*),map(/run/rollcall/https/redirects.map) -m str yes }
        http-request del-header ^(forwarded|x.forwarded.(proto|protocol|scheme|ssl))$ -m reg if { ssl_fc }
        http-request set-header X-Forwarded-Proto https if { ssl_fc }
        http-response del-header Content-Length if { ssl_fc } { status 204 }
        mode http
        http-request del-header ^((x.)?(original.)?forwarded(.for)?|(.+[^a-z])?(client|real|connecting).ip)$ -m reg
        option forwardfor
        option contstats
        option idle-close-on-response
        timeout http-keep-alive 10s
        .if defined(HAS_ROUTES_MAP)
        acl rc_routed var(txn.rc_key),map_beg(/run/rollcall/routes.map) -m found
        acl rc_routed var(txn.rc_key),regsub(^[^./]+,*),map_beg(/run/rollcall/routes.map) -m found
        http-request set-var-fmt(txn.rc_key) %[req.fhdr(host),lower,field(1,:/),rtrim(.)]%[path]/
        http-request set-var(txn.rc_host) req.fhdr(host) if { req.fhdr(host) -m reg [^a-z0-9._-]|[.]$ } rc_routed
        http-request deny deny_status 400 if { var(txn.rc_host) -m reg [^A-Za-z0-9._:-]|:.*[^0-9] }
        http-request set-header Host %[var(txn.rc_key),field(1,/)] if { var(txn.rc_host) -m found }
        http-request add-header Host %[var(txn.rc_host)] if { var(txn.rc_host) -m found }
        .endif
        .if defined(HAS_ROUTES_MAP)
        http-request set-header Host %[req.fhdr(host)] if { var(txn.rc_host) -m found }
        http-request set-var-fmt(txn.rc_key) %[req.fhdr(host),lower,field(1,:/),rtrim(.)]%[path]/
        http-request set-var(txn.rc_route) var(txn.rc_key),map_beg(/run/rollcall/routes.map)
        http-request set-var(txn.rc_route,ifnotset) var(txn.rc_key),regsub(^[^./]+,*),map_beg(/run/rollcall/routes.map)
        http-request set-var(txn.rc_client) src,crc32(1),mod(100)
        .endif
        .if defined(HAS_ROUTES_MAP)
        use_backend %[var(txn.rc_route),field(1,:)] if { var(txn.rc_route),field(1,:),nbsrv gt 0 } !{ var(txn.rc_route),field(3,:),nbsrv gt 0 }
        use_backend %[var(txn.rc_route),field(3,:)] if { var(txn.rc_route),field(3,:),nbsrv gt 0 } !{ var(txn.rc_route),field(1,:),nbsrv gt 0 }
        use_backend %[var(txn.rc_route),field(3,:)] if { var(txn.rc_route),field(3,:),nbsrv -m found } { var(txn.rc_route),field(2,:),sub(txn.rc_client) le 0 }
        use_backend %[var(txn.rc_route),field(1,:)] if { var(txn.rc_route),field(1,:),nbsrv -m found }
        use_backend rollcall.unavailable if { var(txn.rc_route) -m found }
        .endif
        default_backend web

    backend rollcall.unavailable
        mode http
        http-request deny deny_status 503 if { stopping } { req.hdr(content-type) -m beg application/grpc }
        http-request redirect code 307 prefix //%[req.fhdr(host)] if { stopping }
  # The services without servers: what HAProxy starts with, until lbsync has written its first file a moment later.
  pools.cfg: |
    backend web
    backend others
---
# Source: rollcall/templates/endpointsync.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/component: sync
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
  name: rc-rollcall-sync-ns
  namespace: ns
rules:
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
  - {apiGroups: [""], resources: [services], verbs: [list]}
---
# Source: rollcall/templates/forget.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/component: forget
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
  name: rc-rollcall-forget-ns
  namespace: ns
rules:
  - {apiGroups: [""], resources: [pods], verbs: [get]}
---
# Source: rollcall/templates/endpointsync.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/component: sync
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
  name: rc-rollcall-sync-ns
  namespace: ns
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: rc-rollcall-sync-ns}
subjects:
  - {kind: ServiceAccount, name: rc-rollcall-sync, namespace: "ns"}
---
# Source: rollcall/templates/forget.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/component: forget
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
  name: rc-rollcall-forget-ns
  namespace: ns
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: rc-rollcall-forget-ns}
subjects:
  - {kind: ServiceAccount, name: rc-rollcall-forget, namespace: "ns"}
---
# Source: rollcall/templates/balancer-service.yaml
apiVersion: v1
kind: Service
metadata:
  name: rc-rollcall-balancer
  namespace: "ns"
  labels:
    app.kubernetes.io/component: balancer
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: "rollcall"
    app.kubernetes.io/instance: "rc"
    app.kubernetes.io/component: balancer
  ports:
    - {name: http, port: 80, targetPort: http, protocol: TCP}
    - {name: https, port: 443, targetPort: https, protocol: TCP}
---
# Source: rollcall/templates/balancer-service.yaml
# lbsync's metrics, and its status and feeds unless the release is secure.
apiVersion: v1
kind: Service
metadata:
  name: rc-rollcall-lbsync
  namespace: "ns"
  labels:
    app.kubernetes.io/component: balancer
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
    rollcall-scrape: "true"
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "rollcall"
    app.kubernetes.io/instance: "rc"
    app.kubernetes.io/component: balancer
  ports:
    - {name: status, port: 4004, targetPort: status, protocol: TCP}
---
# Source: rollcall/templates/servicemonitor.yaml
apiVersion: v1
kind: Service
metadata:
  name: rc-rollcall-sync
  namespace: "ns"
  labels:
    app.kubernetes.io/component: sync
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
    rollcall-scrape: "true"
spec:
  type: ClusterIP
  clusterIP: None
  selector:
    app.kubernetes.io/name: "rollcall"
    app.kubernetes.io/instance: "rc"
    app.kubernetes.io/component: sync
  ports:
    - {name: metrics, port: 4003, targetPort: metrics, protocol: TCP}
---
# Source: rollcall/templates/balancer.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: rc-rollcall-balancer
  namespace: "ns"
  labels:
    app.kubernetes.io/component: balancer
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
spec:
  replicas: 2
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels:
      app.kubernetes.io/name: "rollcall"
      app.kubernetes.io/instance: "rc"
      app.kubernetes.io/component: balancer
  template:
    metadata:
      labels:
        app.kubernetes.io/component: balancer
        app.kubernetes.io/instance: rc
        app.kubernetes.io/name: rollcall
      annotations:
        checksum/config: 60690a16d14ac5b4bb990dc0617b276cbb2c93bc823662ca3d3ce166ee9dce4f
    spec:
      serviceAccountName: rc-rollcall
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 50
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "rollcall"
              app.kubernetes.io/instance: "rc"
              app.kubernetes.io/component: balancer
      initContainers:
        - args:
          - join
          - 10.0.0.1,10.0.0.2
          - --token-file=/join/token
          - --root=/joined
          - --no-start
          - --bind=:8080
          image: rollcall:0.3.0
          imagePullPolicy: IfNotPresent
          name: join
          resources:
            limits:
              cpu: "1"
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
          - mountPath: /join
            name: join-token
            readOnly: true
          - mountPath: /joined
            name: joined
        - name: start
          image: rollcall-balancer:0.3.0
          imagePullPolicy: IfNotPresent
          command:
            - sh
            - -ec
            - |
              cat /config/pools.cfg >/run/rollcall/pools.cfg
              true >>/run/rollcall/routes.map
              true >/var/lib/rollcall/starting
              ln -sf /joined/etc/rollcall/ca.pem /run/rollcall/ca.pem
              mkdir -p /run/rollcall/https/certs
              true >>/run/rollcall/https/challenges.map
              true >>/run/rollcall/https/redirects.map
              cat /config/lbsync.yaml >/run/rollcall/lbsync.yaml
              grep ^endpoints: /joined/etc/rollcall/client.yaml >>/run/rollcall/lbsync.yaml
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          resources:
            limits:
              cpu: "1"
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
          volumeMounts:
            - {name: config, mountPath: /config, readOnly: true}
            - {name: run, mountPath: /run/rollcall}
            - {name: state, mountPath: /var/lib/rollcall}
            - {name: joined, mountPath: /joined, readOnly: true}
      containers:
        - name: haproxy
          image: rollcall-balancer:0.3.0
          imagePullPolicy: IfNotPresent
          command: [haproxy, -W, -n, "8000", -S, /run/rollcall/master.sock, -f, /config/haproxy.cfg, -f, /run/rollcall/pools.cfg]
          env:
            - {name: HAS_ROUTES_MAP, value: "1"}
          ports:
            - {name: http, containerPort: 8080, protocol: TCP}
            - {name: https, containerPort: 8443, protocol: TCP}
          startupProbe:
            tcpSocket: {port: http}
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            tcpSocket: {port: http}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            tcpSocket: {port: http}
            periodSeconds: 2
          lifecycle:
            preStop:
              exec:
                # New connections stop after the first sleep, and running requests can finish. A reload may undo the first signal.
                command: [sh, -c, "sleep 5; kill -USR1 1; sleep 2; kill -USR1 1; sleep 30; kill 1"]
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          resources:
            limits:
              cpu: "2"
              memory: 512Mi
            requests:
              cpu: 100m
              memory: 128Mi
          volumeMounts:
            - {name: config, mountPath: /config, readOnly: true}
            - {name: run, mountPath: /run/rollcall}
        - name: lbsync
          image: rollcall-balancer:0.3.0
          imagePullPolicy: IfNotPresent
          # --adopt: the first file is that of the ConfigMap, which lbsync did not write.
          command: [registry, lbsync, --config=/run/rollcall/lbsync.yaml, --adopt, --log-format=json, "--monitoring-listen=0.0.0.0:4004"]
          env:
            - {name: TMPDIR, value: /run/rollcall}
          ports:
            - {name: status, containerPort: 4004, protocol: TCP}
          startupProbe:
            tcpSocket: {port: status}
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 60
          livenessProbe:
            tcpSocket: {port: status}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            # It waits for the first hosts, routes and certificates, and then ignores the faults that all pods share.
            httpGet: {path: /readyz, port: status}
            periodSeconds: 5
            timeoutSeconds: 2
          lifecycle:
            preStop:
              # lbsync outlives HAProxy, so that drains see its last requests. If it stayed longer, it would report a stopped load balancer.
              exec:
                command: [sh, -c, "sleep 4; true >/var/lib/rollcall/stopping; while grep -q /run/rollcall/master.sock /proc/net/unix; do sleep 0.2; done"]
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          resources:
            limits:
              cpu: "1"
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
          volumeMounts:
            - {name: config, mountPath: /config, readOnly: true}
            - {name: run, mountPath: /run/rollcall}
            - {name: state, mountPath: /var/lib/rollcall}
            - {name: pod, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
            - {name: joined, mountPath: /joined}
      volumes:
        - name: config
          configMap: {name: rc-rollcall-balancer}
        - name: run
          emptyDir: {medium: Memory, sizeLimit: 64Mi}
        - name: state
          emptyDir: {sizeLimit: 64Mi}
        - name: pod
          projected:
            sources:
              - configMap: {name: kube-root-ca.crt}
              - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
        - name: join-token
          projected:
            defaultMode: 288
            sources:
              - secret:
                  name: "rollcall"
                  items: [{key: balancer-token, path: token}]
        - name: joined
          emptyDir: {medium: Memory, sizeLimit: 4Mi}
---
# Source: rollcall/templates/endpointsync.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: rc-rollcall-sync
  namespace: "ns"
  labels:
    app.kubernetes.io/component: sync
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: "rollcall"
      app.kubernetes.io/instance: "rc"
      app.kubernetes.io/component: sync
  template:
    metadata:
      labels:
        app.kubernetes.io/component: sync
        app.kubernetes.io/instance: rc
        app.kubernetes.io/name: rollcall
      annotations: {}
    spec:
      serviceAccountName: rc-rollcall-sync
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 15
      securityContext: {"fsGroup":65532,"fsGroupChangePolicy":"OnRootMismatch","runAsGroup":65532,"runAsNonRoot":true,"runAsUser":65532,"seccompProfile":{"type":"RuntimeDefault"}}
      nodeSelector: {}
      tolerations: []
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "rollcall"
              app.kubernetes.io/instance: "rc"
              app.kubernetes.io/component: sync
      initContainers:
        - args:
          - join
          - 10.0.0.1,10.0.0.2
          - --token-file=/join/token
          - --root=/joined
          - --no-start
          image: rollcall:0.3.0
          imagePullPolicy: IfNotPresent
          name: join
          resources:
            limits:
              cpu: "1"
              memory: 256Mi
            requests:
              cpu: 10m
              memory: 48Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
          - mountPath: /join
            name: join-token
            readOnly: true
          - mountPath: /joined
            name: joined
      containers:
        - name: sync
          image: rollcall:0.3.0
          imagePullPolicy: IfNotPresent
          args:
            - hooks
            - --kubernetes=ns
            - --metrics-listen=0.0.0.0:4003
            - --metrics-only
          env: [{name: ROLLCALL_CLIENT_CONFIG, value: /joined/etc/rollcall/client.yaml}]
          ports:
            - {name: metrics, containerPort: 4003, protocol: TCP}
          startupProbe: {tcpSocket: {port: metrics}, periodSeconds: 1, failureThreshold: 60}
          livenessProbe: {tcpSocket: {port: metrics}}
          readinessProbe: {tcpSocket: {port: metrics}}
          lifecycle:
            preStop:
              # A network policy lets its successor in only after a moment.
              sleep: {seconds: 3}
          securityContext: {"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"readOnlyRootFilesystem":true}
          resources: {"limits":{"cpu":"1","memory":"256Mi"},"requests":{"cpu":"10m","memory":"48Mi"}}
          volumeMounts:
            - {name: kubernetes, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
            - {name: joined, mountPath: /joined}
      volumes:
        - {"name":"kubernetes","projected":{"sources":[{"serviceAccountToken":{"expirationSeconds":3600,"path":"token"}},{"configMap":{"name":"kube-root-ca.crt"}},{"downwardAPI":{"items":[{"fieldRef":{"fieldPath":"metadata.namespace"},"path":"namespace"}]}}]}}
        - name: join-token
          projected:
            defaultMode: 288
            sources:
              - secret:
                  name: "rollcall"
                  items: [{key: sync-token, path: token}]
        - name: joined
          emptyDir: {medium: Memory, sizeLimit: 4Mi}
---
# Source: rollcall/templates/forget.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: rc-rollcall-forget
  namespace: "ns"
  labels:
    app.kubernetes.io/component: forget
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: "rollcall"
      app.kubernetes.io/instance: "rc"
      app.kubernetes.io/component: forget
  template:
    metadata:
      labels:
        app.kubernetes.io/component: forget
        app.kubernetes.io/instance: rc
        app.kubernetes.io/name: rollcall
      annotations: {}
    spec:
      serviceAccountName: rc-rollcall-forget
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 15
      securityContext: {"fsGroup":65532,"fsGroupChangePolicy":"OnRootMismatch","runAsGroup":65532,"runAsNonRoot":true,"runAsUser":65532,"seccompProfile":{"type":"RuntimeDefault"}}
      nodeSelector: {}
      tolerations: []
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "rollcall"
              app.kubernetes.io/instance: "rc"
              app.kubernetes.io/component: forget
      initContainers:
        - args:
          - join
          - 10.0.0.1,10.0.0.2
          - --token-file=/join/token
          - --root=/joined
          - --no-start
          - --forget-only
          image: rollcall:0.3.0
          imagePullPolicy: IfNotPresent
          name: join
          resources:
            limits:
              cpu: "1"
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
          - mountPath: /join
            name: join-token
            readOnly: true
          - mountPath: /joined
            name: joined
      containers:
        - name: forget
          image: rollcall:0.3.0
          imagePullPolicy: IfNotPresent
          args:
            - hooks
            - --balancers=deployment/rc-rollcall-balancer
            - --report=/_lbsync
            - --metrics-listen=0.0.0.0:4003
            - --metrics-only
          env: [{name: ROLLCALL_CLIENT_CONFIG, value: /joined/etc/rollcall/client.yaml}]
          ports:
            - {name: metrics, containerPort: 4003, protocol: TCP}
          startupProbe: {tcpSocket: {port: metrics}, periodSeconds: 1, failureThreshold: 60}
          livenessProbe: {tcpSocket: {port: metrics}}
          readinessProbe: {tcpSocket: {port: metrics}}
          lifecycle:
            preStop:
              # A network policy lets its successor in only after a moment.
              sleep: {seconds: 3}
          securityContext: {"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"readOnlyRootFilesystem":true}
          resources: {"limits":{"cpu":"1","memory":"256Mi"},"requests":{"cpu":"50m","memory":"64Mi"}}
          volumeMounts:
            - {name: kubernetes, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
            - {name: joined, mountPath: /joined}
      volumes:
        - {"name":"kubernetes","projected":{"sources":[{"serviceAccountToken":{"expirationSeconds":3600,"path":"token"}},{"configMap":{"name":"kube-root-ca.crt"}},{"downwardAPI":{"items":[{"fieldRef":{"fieldPath":"metadata.namespace"},"path":"namespace"}]}}]}}
        - name: join-token
          projected:
            defaultMode: 288
            sources:
              - secret:
                  name: "rollcall"
                  items: [{key: balancer-token, path: token}]
        - name: joined
          emptyDir: {medium: Memory, sizeLimit: 4Mi}
---
# Source: rollcall/templates/servicemonitor.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: rc-rollcall-sync
  namespace: "ns"
  labels:
    app.kubernetes.io/component: sync
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: "rollcall"
      app.kubernetes.io/instance: "rc"
      app.kubernetes.io/component: sync
      rollcall-scrape: "true"
  endpoints:
    - port: metrics
      path: /metrics
      honorLabels: true
      interval: 15s
      scrapeTimeout: 10s
      scheme: http
      relabelings:
        - {action: replace, targetLabel: job, replacement: rc-rollcall-agent}
---
# Source: rollcall/templates/servicemonitor.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: rc-rollcall-balancer
  namespace: "ns"
  labels:
    app.kubernetes.io/component: balancer
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: "rollcall"
      app.kubernetes.io/instance: "rc"
      app.kubernetes.io/component: balancer
      rollcall-scrape: "true"
  endpoints:
    - port: status
      path: /metrics
      honorLabels: true
      interval: 15s
      scrapeTimeout: 10s
      scheme: http
      relabelings:
        - {action: replace, targetLabel: job, replacement: rc-rollcall-lbsync}
