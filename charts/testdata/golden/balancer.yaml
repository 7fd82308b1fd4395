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
    - ports:
        - {port: status, protocol: TCP}
      from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
---
# Source: rollcall/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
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
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "rollcall"
      app.kubernetes.io/instance: "rc"
      app.kubernetes.io/component: node
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - {port: client, protocol: TCP}
      from:
        - podSelector: {}
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: "rollcall"
              app.kubernetes.io/instance: "rc"
              app.kubernetes.io/component: balancer
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: "rollcall"
              app.kubernetes.io/instance: "rc"
              app.kubernetes.io/component: forget
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: "rollcall"
              app.kubernetes.io/instance: "rc"
              app.kubernetes.io/component: test
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: "rollcall"
              app.kubernetes.io/instance: "rc"
              app.kubernetes.io/component: node
      ports:
        - {port: 7946, protocol: TCP}
        - {port: 7946, protocol: UDP}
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
              app.kubernetes.io/name: "rollcall"
              app.kubernetes.io/instance: "rc"
              app.kubernetes.io/component: node
      ports:
        - {port: 7946, protocol: TCP}
        - {port: 7946, protocol: UDP}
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
# Source: rollcall/templates/poddisruptionbudget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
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
spec:
  maxUnavailable: 1
  # A node that is not ready may always be evicted.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: "rollcall"
      app.kubernetes.io/instance: "rc"
      app.kubernetes.io/component: node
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
    # Created by Rollcall's chart, so "registry service set" overrides its default for retries.
    endpoints:
    - http://rc-rollcall:4001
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
      retry: true
      routes_map: /run/rollcall/routes.map
      runtime_socket: /run/rollcall/admin.sock
      services:
      - frontends
      - api
    listen: 0.0.0.0:4002
    routes:
    - domains:
      - '*'
      services:
      - '*'
    services:
      api:
        port: 9090
        prefix: /api
      frontends:
        max_loss: 20%
        port: 8080
        prefix: /frontends
    state_dir: /var/lib/rollcall
    timing:
      quiet: 100ms
  haproxy.cfg: |
    global
        hard-stop-after 12h
        mworker-max-reloads 20
        log stdout format raw daemon notice
        stats socket /run/rollcall/admin.sock mode 600 level admin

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

    frontend web
        bind :8080
        mode http
        option forwardfor if-none
        option contstats
        option idle-close-on-response
        timeout http-keep-alive 10s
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
        use_backend api if { req.hdr(host),field(1,:),field(1,.),lower -m str api }
        default_backend frontends

    backend rollcall.unavailable
        mode http
        http-request deny deny_status 503 if { stopping } { req.hdr(content-type) -m beg application/grpc }
        http-request redirect code 307 prefix //%[req.fhdr(host)] if { stopping }
  # The services without servers: what HAProxy starts with, until lbsync has written its first file a moment later.
  pools.cfg: |
    backend frontends
    backend api
---
# Source: rollcall/templates/statefulset.yaml
# A single node waits for no peers. This is not in the pod spec, so that scaling restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: rc-rollcall-join
  namespace: "ns"
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
data:
  join: "rc-rollcall-headless:7946"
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
  type: LoadBalancer
  externalTrafficPolicy: Local
  selector:
    app.kubernetes.io/name: "rollcall"
    app.kubernetes.io/instance: "rc"
    app.kubernetes.io/component: balancer
  ports:
    - {name: http, port: 80, targetPort: http, protocol: TCP}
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
    - {name: status, port: 4002, targetPort: status, protocol: TCP}
---
# Source: rollcall/templates/service.yaml
apiVersion: v1
kind: Service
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
spec:
  type: ClusterIP
  internalTrafficPolicy: Cluster
  selector:
    app.kubernetes.io/name: "rollcall"
    app.kubernetes.io/instance: "rc"
    app.kubernetes.io/component: node
  ports:
    - {name: client, port: 4001, targetPort: client, protocol: TCP}
---
# Source: rollcall/templates/service.yaml
# The names of the nodes. They must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: rc-rollcall-headless
  namespace: "ns"
  labels:
    app.kubernetes.io/component: node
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
    app.kubernetes.io/component: node
  ports:
    - {name: client, port: 4001, targetPort: client, protocol: TCP}
    - {name: gossip-tcp, port: 7946, targetPort: gossip-tcp, protocol: TCP, appProtocol: tcp}
    - {name: gossip-udp, port: 7946, targetPort: gossip-udp, protocol: UDP}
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
        checksum/config: d48b57ab54fbc1fe3cbf24e44a6dc50420c712357f0ff3826f05bd870edee474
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
        - name: start
          image: rollcall-balancer:0.3.0
          imagePullPolicy: IfNotPresent
          command:
            - sh
            - -ec
            - |
              cat /config/pools.cfg >/run/rollcall/pools.cfg
              true >>/run/rollcall/routes.map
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
      containers:
        - name: haproxy
          image: rollcall-balancer:0.3.0
          imagePullPolicy: IfNotPresent
          command: [haproxy, -W, -n, "8000", -S, /run/rollcall/master.sock, -f, /config/haproxy.cfg, -f, /run/rollcall/pools.cfg]
          env:
            - {name: HAS_ROUTES_MAP, value: "1"}
          ports:
            - {name: http, containerPort: 8080, protocol: TCP}
          startupProbe:
            tcpSocket: {port: http}
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            tcpSocket: {port: http}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            # The initial file has no servers: no traffic until lbsync has written one with a host.
            exec:
              command: [sh, -c, "grep -q rollcall_gen /run/rollcall/pools.cfg && grep -q . /run/rollcall/routes.map"]
            periodSeconds: 2
          lifecycle:
            preStop:
              exec:
                # New connections stop after the first sleep, and running requests can finish. A reload may undo the first signal.
                command: [sh, -c, "sleep 5; kill -USR1 1; sleep 2; kill -USR1 1; sleep 30"]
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
          command: [registry, lbsync, --config=/config/lbsync.yaml, --adopt, --log-format=json]
          ports:
            - {name: status, containerPort: 4002, protocol: TCP}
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
            # Not /readyz: a load balancer that is out of sync still serves its current hosts. An alert reports that.
            httpGet: {path: /livez, port: status}
            periodSeconds: 5
            timeoutSeconds: 2
          lifecycle:
            preStop:
              # lbsync outlives HAProxy, so that drains see its last requests. If it stayed longer, it would report a stopped load balancer.
              exec:
                command: [sh, -c, "sleep 5; while grep -q /run/rollcall/master.sock /proc/net/unix; do sleep 0.2; done"]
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
      containers:
        - name: forget
          image: rollcall:0.3.0
          imagePullPolicy: IfNotPresent
          args:
            - hooks
            - --balancers=deployment/rc-rollcall-balancer
            - --report=/_lbsync
            - --metrics-listen=0.0.0.0:4003
            - --endpoints=http://rc-rollcall:4001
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
      volumes:
        - {"name":"kubernetes","projected":{"sources":[{"serviceAccountToken":{"expirationSeconds":3600,"path":"token"}},{"configMap":{"name":"kube-root-ca.crt"}},{"downwardAPI":{"items":[{"fieldRef":{"fieldPath":"metadata.namespace"},"path":"namespace"}]}}]}}
---
# Source: rollcall/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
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
spec:
  replicas: 3
  serviceName: rc-rollcall-headless
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels:
      app.kubernetes.io/name: "rollcall"
      app.kubernetes.io/instance: "rc"
      app.kubernetes.io/component: node
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  template:
    metadata:
      labels:
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: rc
        app.kubernetes.io/name: rollcall
    spec:
      serviceAccountName: rc-rollcall
      automountServiceAccountToken: false
      # Otherwise a Service called rollcall would put ROLLCALL_... variables into the environment.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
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
              app.kubernetes.io/component: node
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "rollcall"
              app.kubernetes.io/instance: "rc"
              app.kubernetes.io/component: node
      containers:
        - name: node
          image: rollcall:0.3.0
          imagePullPolicy: IfNotPresent
          args:
            - serve
            - --name=$(POD_NAME)
            - --cluster=rollcall
            - --cluster-id=ns/rc
            - --data-dir=/data
            - --listen=0.0.0.0:4001
            - --advertise=http://$(POD_NAME).rc-rollcall-headless.ns.svc:4001
            - --gossip-listen=0.0.0.0:7946
            - --gossip-advertise=$(POD_IP):7946
            - --join=$(JOIN)
            - --max-body=1048576
            - --max-answers=0
            - --max-bytes=2147483648
            - --max-connections=65536
            - --max-depth=64
            - --max-entries=2000000
            - --max-key=4096
            - --max-pool=50000
            - --max-rate=0
            - --max-removals=5000000
            - --max-value=0
            - --max-watches=50000
            - --max-watches-per-client=0
            - --log-level=info
            - --log-format=json
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: JOIN
              valueFrom: {configMapKeyRef: {name: rc-rollcall-join, key: join}}
            - name: GOMEMLIMIT
              value: "460MiB"
          ports:
            - {name: client, containerPort: 4001, protocol: TCP}
            - {name: gossip-tcp, containerPort: 7946, protocol: TCP}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
          startupProbe:
            httpGet:
              path: /livez
              port: client
              scheme: HTTP
            failureThreshold: 60
            periodSeconds: 1
            timeoutSeconds: 2
          livenessProbe:
            httpGet:
              path: /livez
              port: client
              scheme: HTTP
            failureThreshold: 3
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet:
              path: /readyz
              port: client
              scheme: HTTP
            failureThreshold: 2
            periodSeconds: 2
            timeoutSeconds: 2
          lifecycle:
            preStop:
              sleep: {seconds: 5}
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
              memory: 256Mi
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          app.kubernetes.io/name: "rollcall"
          app.kubernetes.io/instance: "rc"
          app.kubernetes.io/component: node
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests:
            storage: 1Gi
---
# Source: rollcall/templates/prometheusrule.yaml
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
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
spec:
  groups:
    - name: rollcall-status
      rules:
        - alert: RollcallOutage
          annotations:
            description: A service or route has no working host, most of its requests fail,
              its HTTPS certificate has expired or is missing, or no load balancer runs. Run
              registry status.
            runbook_url: docs/alerts.md#rollcalloutage
            summary: Visitors get errors{{ with $labels.service }} from {{ . }}{{ end }}
          expr: max by (namespace, job, service) (rollcall_problems{namespace="ns",job="rc-rollcall",severity="outage",kind!="route"})
            > 0 or on (namespace, job) max by (namespace, job) (rollcall_problems{namespace="ns",job="rc-rollcall",severity="outage"})
            > 0
          for: 1m
          labels:
            severity: critical
        - alert: RollcallBalancerDown
          annotations:
            description: It is down and its visitors fail, or it runs and no longer follows
              changes. Run registry status.
            runbook_url: docs/alerts.md#rollcallbalancerdown
            summary: A load balancer has stopped reporting
          expr: min by (namespace, job) (rollcall_problems{namespace="ns",job="rc-rollcall",severity="unknown",kind="silent_balancer"})
            > 0 unless on () rollcall_problems{namespace="ns",job="rc-rollcall",severity="outage",kind="balancer"}
            > 0
          for: 2m
          labels:
            severity: critical
        - alert: RollcallHostsLost
          annotations:
            description: They stopped their heartbeats without notice, and the remaining hosts
              get all requests. Run registry status.
            runbook_url: docs/alerts.md#rollcallhostslost
            summary: Most hosts of {{ or $labels.service `a service` }} are lost
          expr: max by (namespace, job, service) (rollcall_problems{namespace="ns",job="rc-rollcall",kind="lost_hosts"})
            > 0 unless on (service) rollcall_problems{namespace="ns",job="rc-rollcall",severity="outage"}
            > 0 unless on () min(rollcall_problems{namespace="ns",job="rc-rollcall",severity="unknown",kind="silent_balancer"})
            > 0
          for: 1m
          labels:
            severity: critical
        - alert: RollcallProblem
          annotations:
            description: It has lasted for 15 minutes. Run registry status, which says what
              to do.
            runbook_url: docs/alerts.md#rollcallproblem
            summary: The status lists a {{ $labels.kind }} problem{{ with $labels.service
              }} in {{ . }}{{ end }}
          expr: max by (namespace, job, kind, service) (rollcall_problems{namespace="ns",job="rc-rollcall",severity!="outage",kind!~"silent_balancer|lost_hosts|token"})
            > 0
          for: 15m
          labels:
            severity: warning
    - name: rollcall
      rules:
        - alert: RollcallNodeDown
          annotations:
            description: 'Prometheus cannot scrape the node: it is down or unreachable. The
              other nodes keep serving. Its leases last one more TTL.'
            runbook_url: docs/alerts.md#rollcallnodedown
            summary: Node {{ $labels.instance }} is down
          expr: up{namespace="ns",job="rc-rollcall"} == 0
          for: 1m
          labels:
            severity: warning
        - alert: RollcallDown
          annotations:
            description: Load balancers keep their current hosts and get no updates. Hosts
              register again with their next heartbeat once a node is back.
            runbook_url: docs/alerts.md#rollcalldown
            summary: All registry nodes are down
          expr: sum(up{namespace="ns",job="rc-rollcall"}) == 0 or absent(up{namespace="ns",job="rc-rollcall"})
          for: 1m
          labels:
            severity: critical
        - alert: RollcallNodeNotReady
          annotations:
            description: A readiness check has failed for 2 minutes. /readyz?verbose shows
              which one.
            runbook_url: docs/alerts.md#rollcallnodenotready
            summary: Node {{ $labels.instance }} is not ready
          expr: rollcall_ready{namespace="ns",job="rc-rollcall"} == 0 or on (namespace, job,
            instance) increase(rollcall_http_requests_total{namespace="ns",job="rc-rollcall",route="/readyz",code="503"}[1m])
            > 0
          for: 2m
          labels:
            severity: warning
        - alert: RollcallDiskFailing
          annotations:
            description: The disk is full or failing, or the directory was deleted. Writes
              without a TTL, such as drains, are rejected. Heartbeats continue.
            runbook_url: docs/alerts.md#rollcalldiskfailing
            summary: Node {{ $labels.instance }} cannot write to its data directory
          expr: rollcall_disk_healthy{namespace="ns",job="rc-rollcall"} == 0
          for: 1m
          labels:
            severity: critical
        - alert: RollcallMembersMissing
          annotations:
            description: A node is down, or there is a network partition. Firewalls must allow
              TCP and UDP on the gossip port between all nodes.
            runbook_url: docs/alerts.md#rollcallmembersmissing
            summary: Node {{ $labels.instance }} sees only {{ $value }} nodes
          expr: sum by (namespace, job, instance) (rollcall_gossip_members{namespace="ns",job="rc-rollcall",status=~"alive|suspect"})
            < 3
          for: 2m
          labels:
            severity: warning
        - alert: RollcallNodesDiffer
          annotations:
            description: They differ by at least {{ $value }} entries. Replication is stalled,
              or there is a network partition.
            runbook_url: docs/alerts.md#rollcallnodesdiffer
            summary: Nodes have been out of sync for 5 minutes
          expr: min_over_time((max by (namespace, job) (rollcall_entries{namespace="ns",job="rc-rollcall"})
            - min by (namespace, job) (rollcall_entries{namespace="ns",job="rc-rollcall"}))[5m:30s])
            > 0
          for: 1m
          labels:
            severity: critical
        - alert: RollcallReplicationSilent
          annotations:
            description: Healthy nodes exchange messages every few seconds. Check the other
              nodes and the gossip port.
            runbook_url: docs/alerts.md#rollcallreplicationsilent
            summary: Node {{ $labels.instance }} has had no contact with other nodes for {{
              $value | humanizeDuration }}
          expr: time() - rollcall_gossip_last_contact_timestamp_seconds{namespace="ns",job="rc-rollcall"}
            > 60 and rollcall_gossip_last_contact_timestamp_seconds{namespace="ns",job="rc-rollcall"}
            > 0
          for: 1m
          labels:
            severity: warning
        - alert: RollcallReplicationLags
          annotations:
            description: 'The peer answers pings, but replication is slow or stalled: TCP
              is blocked, large packets are dropped (MTU), or a node is overloaded.'
            runbook_url: docs/alerts.md#rollcallreplicationlags
            summary: Replication from {{ $labels.peer }} to {{ $labels.instance }} lags by
              {{ $value | humanizeDuration }}
          expr: rollcall_gossip_peer_round_trip_seconds{namespace="ns",job="rc-rollcall"}
            > 2 or rollcall_gossip_peer_exchange_age_seconds{namespace="ns",job="rc-rollcall"}
            > 300 or rollcall_gossip_peer_stalled_seconds{namespace="ns",job="rc-rollcall"}
            > 15
          for: 2m
          labels:
            severity: warning
        - alert: RollcallForwardedHeartbeatsPending
          annotations:
            description: '{{ $value }} heartbeats are not acknowledged by the nodes that own
              the leases. Those nodes are slow or unreachable.'
            runbook_url: docs/alerts.md#rollcallforwardedheartbeatspending
            summary: Node {{ $labels.instance }} has unacknowledged forwarded heartbeats
          expr: min_over_time(rollcall_renewals_pending{namespace="ns",job="rc-rollcall"}[2m])
            > 10
          for: 2m
          labels:
            severity: warning
        - alert: RollcallReplicationFaults
          annotations:
            description: 'Possible causes: clock skew of more than a day, incompatible versions,
              or a bug. The log names the records.'
            runbook_url: docs/alerts.md#rollcallreplicationfaults
            summary: Node {{ $labels.instance }} rejects replication data from another node
          expr: increase(rollcall_replication_records_refused_total{namespace="ns",job="rc-rollcall"}[10m])
            > 0 or increase(rollcall_gossip_malformed_total{namespace="ns",job="rc-rollcall"}[10m])
            > 0 or increase(rollcall_gossip_apply_errors_total{namespace="ns",job="rc-rollcall"}[10m])
            > 0 or increase(rollcall_replication_mismatches_total{namespace="ns",job="rc-rollcall"}[10m])
            > 0
          labels:
            severity: warning
        - alert: RollcallStrangers
          annotations:
            description: A node was missed in a key rotation, --join points to another cluster,
              or an unknown sender reaches the gossip port.
            runbook_url: docs/alerts.md#rollcallstrangers
            summary: Node {{ $labels.instance }} receives gossip with a wrong key or cluster
              name
          expr: increase(rollcall_gossip_rejected_total{namespace="ns",job="rc-rollcall"}[5m])
            > 0
          for: 5m
          labels:
            severity: warning
        - alert: RollcallGossipKeysUnusable
          annotations:
            description: The previous keys are still in use. A restart would fail.
            runbook_url: docs/alerts.md#rollcallgossipkeysunusable
            summary: Node {{ $labels.instance }} failed to load its gossip key file
          expr: rollcall_gossip_keys_last_reload_success{namespace="ns",job="rc-rollcall"}
            == 0 or increase(rollcall_gossip_key_failures_total{namespace="ns",job="rc-rollcall"}[5m])
            > 0
          labels:
            severity: warning
        - alert: RollcallClockAhead
          annotations:
            description: Writes on the node whose clock is ahead override newer writes. Synchronize
              the clocks with NTP.
            runbook_url: docs/alerts.md#rollcallclockahead
            summary: 'Clock skew: another node is {{ $value | humanizeDuration }} ahead of
              {{ $labels.instance }}'
          expr: rollcall_clock_ahead_seconds{namespace="ns",job="rc-rollcall"} > 0.5
          for: 2m
          labels:
            severity: warning
        - alert: RollcallEntriesDropped
          annotations:
            description: '{{ $value }} entries are left. Hosts are down or cannot reach the
              registry, or it has restarted without its data. lbsync keeps the hosts that
              still respond.'
            runbook_url: docs/alerts.md#rollcallentriesdropped
            summary: Node {{ $labels.instance }} lost more than 30% of its entries in 10 minutes
          expr: rollcall_entries{namespace="ns",job="rc-rollcall"} < 0.7 * max_over_time(rollcall_entries{namespace="ns",job="rc-rollcall"}[10m])
            and max_over_time(rollcall_entries{namespace="ns",job="rc-rollcall"}[10m]) >=
            10 and on (namespace, job) ( (sum by (namespace, job) (increase(rollcall_expirations_total{namespace="ns",job="rc-rollcall"}[10m]))
            - sum by (namespace, job) (increase(rollcall_operations_total{namespace="ns",job="rc-rollcall",action=~"create|compareAnd.*",result="success"}[15m]))
            > 0.3 * max by (namespace, job) (max_over_time(rollcall_entries{namespace="ns",job="rc-rollcall"}[10m]))
            unless sum by (namespace, job) (rate(rollcall_renewals_total{namespace="ns",job="rc-rollcall"}[2m]))
            > 0.9 * max_over_time(sum by (namespace, job) (rate(rollcall_renewals_total{namespace="ns",job="rc-rollcall"}[2m]))[13m:30s]))
            or (max by (namespace, job) (changes(process_start_time_seconds{namespace="ns",job="rc-rollcall"}[10m]))
            > 0 unless sum by (namespace, job) (increase(rollcall_operations_total{namespace="ns",job="rc-rollcall",action=~"delete|compareAnd.*",result="success"}[15m]))
            > 0)) unless on () (max_over_time(rollcall_problems{namespace="ns",job="rc-rollcall",severity="outage",kind!="certificate"}[10m])
            > 0 or max_over_time(rollcall_problems{namespace="ns",job="rc-rollcall",kind="lost_hosts"}[10m])
            > 0)
          for: 30s
          labels:
            severity: critical
        - alert: RollcallEntriesDropped
          annotations:
            description: '{{ $value }} entries are left. Hosts are down or cannot reach the
              registry, or it has restarted without its data. lbsync keeps the hosts that
              still respond.'
            runbook_url: docs/alerts.md#rollcallentriesdropped
            summary: Node {{ $labels.instance }} lost more than 30% of its entries in 10 minutes
          expr: rollcall_entries{namespace="ns",job="rc-rollcall"} < 0.7 * max_over_time(rollcall_entries{namespace="ns",job="rc-rollcall"}[10m])
            and max_over_time(rollcall_entries{namespace="ns",job="rc-rollcall"}[10m]) >=
            10 and on (namespace, job) ( (sum by (namespace, job) (increase(rollcall_expirations_total{namespace="ns",job="rc-rollcall"}[10m]))
            - sum by (namespace, job) (increase(rollcall_operations_total{namespace="ns",job="rc-rollcall",action=~"create|compareAnd.*",result="success"}[15m]))
            > 0.3 * max by (namespace, job) (max_over_time(rollcall_entries{namespace="ns",job="rc-rollcall"}[10m]))
            unless sum by (namespace, job) (rate(rollcall_renewals_total{namespace="ns",job="rc-rollcall"}[2m]))
            > 0.9 * max_over_time(sum by (namespace, job) (rate(rollcall_renewals_total{namespace="ns",job="rc-rollcall"}[2m]))[13m:30s]))
            or (max by (namespace, job) (changes(process_start_time_seconds{namespace="ns",job="rc-rollcall"}[10m]))
            > 0 unless sum by (namespace, job) (increase(rollcall_operations_total{namespace="ns",job="rc-rollcall",action=~"delete|compareAnd.*",result="success"}[15m]))
            > 0)) and on () (max_over_time(rollcall_problems{namespace="ns",job="rc-rollcall",severity="outage",kind!="certificate"}[10m])
            > 0 or max_over_time(rollcall_problems{namespace="ns",job="rc-rollcall",kind="lost_hosts"}[10m])
            > 0)
          for: 30s
          labels:
            severity: warning
        - alert: RollcallBalancerSilent
          annotations:
            description: They may be sending requests to any host, so drains and deploys exit
              with code 7. Run registry balancers to list them.
            runbook_url: docs/alerts.md#rollcallbalancersilent
            summary: '{{ $value }} load balancers are not reporting'
          expr: max by (namespace, job) (rollcall_silent_balancers{namespace="ns",job="rc-rollcall"})
            > 0
          for: 5m
          labels:
            severity: warning
        - alert: RollcallLeasesOrphaned
          annotations:
            description: The node that owned them has been gone for longer than a typical
              TTL, and their hosts send heartbeats to no other node.
            runbook_url: docs/alerts.md#rollcallleasesorphaned
            summary: Node {{ $labels.instance }} has {{ $value }} orphaned leases
          expr: min_over_time(rollcall_leases_orphaned{namespace="ns",job="rc-rollcall"}[5m])
            > 0
          for: 15m
          labels:
            severity: warning
        - alert: RollcallHeartbeatsRefused
          annotations:
            description: Heartbeats are writes, so the affected hosts will expire. Status
              500 means that the node is not ready; 400 and 413 are invalid requests.
            runbook_url: docs/alerts.md#rollcallheartbeatsrefused
            summary: Node {{ $labels.instance }} rejects more than 5% of writes
          expr: sum by (namespace, job, instance) (rate(rollcall_http_requests_total{namespace="ns",job="rc-rollcall",route="/v2/keys/*",method=~"PUT|POST",code=~"400|403|413|5.."}[5m]))
            > 0.05 * sum by (namespace, job, instance) (rate(rollcall_http_requests_total{namespace="ns",job="rc-rollcall",route="/v2/keys/*",method=~"PUT|POST"}[5m]))
          for: 5m
          labels:
            severity: warning
        - alert: RollcallCredentialsRefused
          annotations:
            description: The token or certificate of a host, lbsync or script is unknown,
              has expired, or matches no access rule. The node's log has the client's address.
            runbook_url: docs/alerts.md#rollcallcredentialsrefused
            summary: Node {{ $labels.instance }} keeps rejecting a client's credentials
          expr: increase(rollcall_access_refused_requests_total{namespace="ns",job="rc-rollcall"}[3m])
            > 0
          for: 10m
          labels:
            severity: warning
        - alert: RollcallLimitReached
          annotations:
            description: The node rejects requests, or closes idle connections to accept new
              ones.
            runbook_url: docs/alerts.md#rollcalllimitreached
            summary: 'Node {{ $labels.instance }} keeps reaching a limit: {{ or $labels.limit
              "connections" }}'
          expr: increase(rollcall_limit_refusals_total{namespace="ns",job="rc-rollcall"}[3m])
            > 0 or increase(rollcall_http_connections_evicted_total{namespace="ns",job="rc-rollcall"}[3m])
            > 0
          for: 10m
          labels:
            severity: warning
        - alert: RollcallAuditLinesLost
          annotations:
            description: The audit log's disk is full or slow. Changes are still applied.
            runbook_url: docs/alerts.md#rollcallauditlineslost
            summary: Node {{ $labels.instance }} is dropping audit log lines
          expr: increase(rollcall_audit_lost_lines_total{namespace="ns",job="rc-rollcall"}[15m])
            > 0
          labels:
            severity: warning
        - alert: RollcallQueueUnreachable
          annotations:
            description: Unless another process reads the queue, instances terminate without
              a drain when their lifecycle hooks time out.
            runbook_url: docs/alerts.md#rollcallqueueunreachable
            summary: Node {{ $labels.instance }} cannot read its SQS queue
          expr: rollcall_faults{namespace="ns",job="rc-rollcall",kind="source"} > 0
          for: 5m
          labels:
            severity: warning
        - alert: RollcallWatchersLost
          annotations:
            description: Clients read their watches too slowly and have to list again.
            runbook_url: docs/alerts.md#rollcallwatcherslost
            summary: Node {{ $labels.instance }} keeps dropping slow watches
          expr: increase(rollcall_watches_lost_total{namespace="ns",job="rc-rollcall"}[10m])
            > 5
          for: 10m
          labels:
            severity: warning
        - alert: RollcallNodeSlow
          annotations:
            description: The node gets no CPU time for seconds, or there is packet loss. Its
              peers may declare it dead.
            runbook_url: docs/alerts.md#rollcallnodeslow
            summary: Node {{ $labels.instance }} is responding slowly
          expr: increase(rollcall_process_pauses_total{namespace="ns",job="rc-rollcall"}[10m])
            > 2 or (min_over_time(rollcall_gossip_health_score{namespace="ns",job="rc-rollcall"}[5m])
            > 0 and on (namespace, job, instance) rollcall_gossip_members{namespace="ns",job="rc-rollcall",status="alive"}
            > 1)
          for: 5m
          labels:
            severity: warning
        - alert: RollcallRemovalsPileUp
          annotations:
            description: Clients keep creating keys with new names. Each removed key uses
              memory for 24 hours.
            runbook_url: docs/alerts.md#rollcallremovalspileup
            summary: Node {{ $labels.instance }} holds {{ $value }} tombstones
          expr: rollcall_replication_removals{namespace="ns",job="rc-rollcall"} > 500000
          for: 30m
          labels:
            severity: warning
        - alert: RollcallMemoryNearLimit
          annotations:
            description: It may run out of memory. Every node holds all data, so the other
              nodes are near their limits too.
            runbook_url: docs/alerts.md#rollcallmemorynearlimit
            summary: Node {{ $labels.instance }} uses {{ $value | humanize1024 }}B, over 90%
              of its memory limit
          expr: process_resident_memory_bytes{namespace="ns",job="rc-rollcall"} > 0.9 * go_gc_gomemlimit_bytes{namespace="ns",job="rc-rollcall"}
            and go_gc_gomemlimit_bytes{namespace="ns",job="rc-rollcall"} < 1e15
          for: 10m
          labels:
            severity: warning
        - alert: RollcallFilesNearLimit
          annotations:
            description: At the file descriptor limit, the node cannot accept new connections.
            runbook_url: docs/alerts.md#rollcallfilesnearlimit
            summary: Node {{ $labels.instance }} has {{ $value }} open files, over 80% of
              its limit
          expr: process_open_fds{namespace="ns",job="rc-rollcall"} > 0.8 * process_max_fds{namespace="ns",job="rc-rollcall"}
          for: 5m
          labels:
            severity: warning
        - alert: RollcallGoroutinesLeak
          annotations:
            description: This is a bug, and memory use will grow. A restart helps temporarily.
            runbook_url: docs/alerts.md#rollcallgoroutinesleak
            summary: 'Node {{ $labels.instance }} may have a goroutine leak: {{ $value }}
              goroutines'
          expr: go_goroutines{namespace="ns",job="rc-rollcall"} > 1000 + 5 * process_open_fds{namespace="ns",job="rc-rollcall"}
          for: 15m
          labels:
            severity: warning
        - alert: RollcallPacketsLost
          annotations:
            description: UDP is blocked between the two nodes. Failure detection is slower,
              and healthy nodes may be suspected.
            runbook_url: docs/alerts.md#rollcallpacketslost
            summary: Node {{ $labels.instance }} reaches a peer only over TCP
          expr: increase(rollcall_memberlist_probe_fallbacks_total{namespace="ns",job="rc-rollcall"}[10m])
            > 5
          for: 5m
          labels:
            severity: warning
        - alert: RollcallCertificateExpires
          annotations:
            description: Less than 14 days and less than 20% of its lifetime are left. Renewal
              is overdue.
            runbook_url: docs/alerts.md#rollcallcertificateexpires
            summary: The certificate of node {{ $labels.instance }} expires in {{ $value |
              humanizeDuration }}
          expr: (rollcall_tls_certificate_expiry_timestamp_seconds{namespace="ns",job="rc-rollcall"}
            - time()) < 14 * 86400 and (rollcall_tls_certificate_expiry_timestamp_seconds{namespace="ns",job="rc-rollcall"}
            - time()) < 0.2 * (rollcall_tls_certificate_expiry_timestamp_seconds{namespace="ns",job="rc-rollcall"}
            - rollcall_tls_certificate_start_timestamp_seconds{namespace="ns",job="rc-rollcall"})
          for: 5m
          labels:
            severity: warning
        - alert: RollcallCertificateExpired
          annotations:
            description: Clients reject the certificate, so the node receives no heartbeats.
              Replication continues.
            runbook_url: docs/alerts.md#rollcallcertificateexpired
            summary: The certificate of node {{ $labels.instance }} has expired
          expr: rollcall_tls_certificate_expiry_timestamp_seconds{namespace="ns",job="rc-rollcall"}
            - time() <= 0
          labels:
            severity: critical
        - alert: RollcallTLSFilesUnusable
          annotations:
            description: The previous certificates stay in use until they expire. A restart
              would fail.
            runbook_url: docs/alerts.md#rollcalltlsfilesunusable
            summary: Node {{ $labels.instance }} failed to load its TLS files
          expr: rollcall_tls_last_reload_success{namespace="ns",job="rc-rollcall"} == 0
          for: 1m
          labels:
            severity: warning
        - alert: RollcallTokenExpires
          annotations:
            description: New machines cannot join with an expired join token, and clients
              with an expired API token are rejected. Run registry status to list them.
            runbook_url: docs/alerts.md#rollcalltokenexpires
            summary: '{{ $value }} tokens expire soon and have no successor'
          expr: max by (namespace, job) (rollcall_tokens_expiring{namespace="ns",job="rc-rollcall"})
            > 0
          for: 5m
          labels:
            severity: warning
        - alert: RollcallIssuerKeysExpire
          annotations:
            description: Cached public keys are valid for a week after the last fetch. After
              that, the node rejects all tokens from this issuer.
            runbook_url: docs/alerts.md#rollcallissuerkeysexpire
            summary: Node {{ $labels.instance }} has failed to fetch the keys of issuer {{
              $labels.issuer }} for a day
          expr: rollcall_access_issuer_keys_expiry_timestamp_seconds{namespace="ns",job="rc-rollcall"}
            - time() < 6 * 86400
          for: 5m
          labels:
            severity: warning
        - alert: RollcallRulesUnusable
          annotations:
            description: The previous rules are still in use. A restart would fail.
            runbook_url: docs/alerts.md#rollcallrulesunusable
            summary: Node {{ $labels.instance }} failed to load its access rules
          expr: rollcall_access_last_reload_success{namespace="ns",job="rc-rollcall"} == 0
          for: 1m
          labels:
            severity: warning
    - name: rollcall-agent
      rules:
        - alert: RollcallAgentCannotRegister
          annotations:
            description: Its credentials are rejected, no node responds, or another host has
              the same key. Its entries will expire. The agent's /status shows the cause.
            runbook_url: docs/alerts.md#rollcallagentcannotregister
            summary: Agent {{ $labels.instance }} cannot write to the registry
          expr: rollcall_faults{namespace="ns",job="rc-rollcall-agent",kind="register"} >
            0
          for: 3m
          labels:
            severity: warning
        - alert: RollcallAgentSourceUnreachable
          annotations:
            description: Docker, Kubernetes, AWS or the discovery command is failing. Existing
              entries stay, and new hosts get no traffic. The agent's /status shows the cause.
            runbook_url: docs/alerts.md#rollcallagentsourceunreachable
            summary: Agent {{ $labels.instance }} cannot discover hosts
          expr: rollcall_faults{namespace="ns",job="rc-rollcall-agent",kind="source"} > 0
          for: 5m
          labels:
            severity: warning
        - alert: RollcallAgentMisconfigured
          annotations:
            description: The affected service keeps its previous state or is not registered.
              The agent's /status shows the cause.
            runbook_url: docs/alerts.md#rollcallagentmisconfigured
            summary: Agent {{ $labels.instance }} has an invalid file, label or health check
          expr: rollcall_faults{namespace="ns",job="rc-rollcall-agent",kind=~"config|check"}
            > 0
          for: 5m
          labels:
            severity: warning
    - name: rollcall-lbsync
      rules:
        - alert: RollcallLbsyncDown
          annotations:
            description: Prometheus cannot scrape it. If it is not running, its load balancers
              keep their current hosts and get no updates.
            runbook_url: docs/alerts.md#rollcalllbsyncdown
            summary: lbsync {{ $labels.instance }} is down
          expr: (up{namespace="ns",job="rc-rollcall-lbsync",discovered=""} == 0 or absent(up{namespace="ns",job="rc-rollcall-lbsync"})
            unless on () max_over_time(rollcall_balancers{namespace="ns",job="rc-rollcall"}[1d])
            > 0) unless on () (rollcall_problems{namespace="ns",job="rc-rollcall",severity="outage",kind="balancer"}
            > 0 or min(rollcall_problems{namespace="ns",job="rc-rollcall",severity="unknown",kind="silent_balancer"})
            > 0)
          for: 2m
          labels:
            severity: critical
        - alert: RollcallLbsyncDown
          annotations:
            description: Prometheus cannot scrape it. If it is not running, its load balancers
              keep their current hosts and get no updates.
            runbook_url: docs/alerts.md#rollcalllbsyncdown
            summary: lbsync {{ $labels.instance }} is down
          expr: up{namespace="ns",job="rc-rollcall-lbsync"} == 0 and on () (rollcall_problems{namespace="ns",job="rc-rollcall",severity="outage",kind="balancer"}
            > 0 or min(rollcall_problems{namespace="ns",job="rc-rollcall",severity="unknown",kind="silent_balancer"})
            > 0)
          for: 2m
          labels:
            severity: warning
        - alert: RollcallLbsyncOutOfDate
          annotations:
            description: lbsync has failed to update {{ $labels.config }} for 2 minutes. The
              load balancer runs the last good configuration.
            runbook_url: docs/alerts.md#rollcalllbsyncoutofdate
            summary: '{{ $labels.kind }} at {{ $labels.instance }} is out of sync with the
              registry'
          expr: rollcall_lbsync_target_in_sync{namespace="ns",job="rc-rollcall-lbsync"} ==
            0 unless on () (rollcall_problems{namespace="ns",job="rc-rollcall",severity="outage",kind="balancer"}
            > 0 or min(rollcall_problems{namespace="ns",job="rc-rollcall",severity="unknown",kind="silent_balancer"})
            > 0)
          for: 2m
          labels:
            severity: critical
        - alert: RollcallLbsyncOutOfDate
          annotations:
            description: lbsync has failed to update {{ $labels.config }} for 2 minutes. The
              load balancer runs the last good configuration.
            runbook_url: docs/alerts.md#rollcalllbsyncoutofdate
            summary: '{{ $labels.kind }} at {{ $labels.instance }} is out of sync with the
              registry'
          expr: rollcall_lbsync_target_in_sync{namespace="ns",job="rc-rollcall-lbsync"} ==
            0 and on () (rollcall_problems{namespace="ns",job="rc-rollcall",severity="outage",kind="balancer"}
            > 0 or min(rollcall_problems{namespace="ns",job="rc-rollcall",severity="unknown",kind="silent_balancer"})
            > 0)
          for: 2m
          labels:
            severity: warning
        - alert: RollcallLbsyncNoRegistry
          annotations:
            description: Pools stay unchanged until it reconnects.
            runbook_url: docs/alerts.md#rollcalllbsyncnoregistry
            summary: lbsync {{ $labels.instance }} cannot reach any registry node
          expr: rollcall_lbsync_registry_up{namespace="ns",job="rc-rollcall-lbsync"} == 0
          for: 2m
          labels:
            severity: warning
        - alert: RollcallLbsyncReportsFail
          annotations:
            description: Drains and deploys get no confirmation from its load balancers. Run
              registry lbsync status for the cause.
            runbook_url: docs/alerts.md#rollcalllbsyncreportsfail
            summary: lbsync {{ $labels.instance }} cannot publish its reports
          expr: rollcall_lbsync_reports_failing{namespace="ns",job="rc-rollcall-lbsync"} ==
            1 unless on (namespace, job, instance) rollcall_lbsync_registry_up{namespace="ns",job="rc-rollcall-lbsync"}
            == 0
          for: 2m
          labels:
            severity: warning
        - alert: RollcallLbsyncNoSecondSite
          annotations:
            description: Its list of that site's hosts is stale.
            runbook_url: docs/alerts.md#rollcalllbsyncnosecondsite
            summary: lbsync {{ $labels.instance }} cannot read the second site of {{ $labels.service
              }}
          expr: rollcall_lbsync_remote_up{namespace="ns",job="rc-rollcall-lbsync"} == 0
          for: 5m
          labels:
            severity: warning
        - alert: RollcallLbsyncHoldsPool
          annotations:
            description: The service fails open because its health checks fail, or too many
              heartbeats are missing. Run registry lbsync status for the cause.
            runbook_url: docs/alerts.md#rollcalllbsyncholdspool
            summary: lbsync {{ $labels.instance }} sends requests to unhealthy or unregistered
              hosts of {{ $labels.service }}
          expr: rollcall_lbsync_pool_preserving{namespace="ns",job="rc-rollcall-lbsync"} ==
            1
          for: 5m
          labels:
            severity: warning
        - alert: RollcallLbsyncPoolEmpty
          annotations:
            description: All of its hosts are drained, down, or fail the load balancer's health
              check. Requests fail with 502 or 503.
            runbook_url: docs/alerts.md#rollcalllbsyncpoolempty
            summary: Service {{ $labels.service }} has no healthy host at {{ $labels.instance
              }}
          expr: (sum by (namespace, job, instance, service) (rollcall_lbsync_pool_servers{namespace="ns",job="rc-rollcall-lbsync",state="up"})
            == 0 or min by (namespace, job, instance, service) (rollcall_lbsync_target_working_servers{namespace="ns",job="rc-rollcall-lbsync"})
            == 0) and sum by (namespace, job, instance, service) (rollcall_lbsync_pool_servers{namespace="ns",job="rc-rollcall-lbsync"})
            > 0 unless on () (rollcall_problems{namespace="ns",job="rc-rollcall",severity="outage",kind!="certificate"}
            > 0 or max(rollcall_balancers{namespace="ns",job="rc-rollcall",state="reporting"})
            == sum(up{namespace="ns",job="rc-rollcall-lbsync"}))
          for: 2m
          labels:
            severity: critical
        - alert: RollcallLbsyncPoolEmpty
          annotations:
            description: All of its hosts are drained, down, or fail the load balancer's health
              check. Requests fail with 502 or 503.
            runbook_url: docs/alerts.md#rollcalllbsyncpoolempty
            summary: Service {{ $labels.service }} has no healthy host at {{ $labels.instance
              }}
          expr: (sum by (namespace, job, instance, service) (rollcall_lbsync_pool_servers{namespace="ns",job="rc-rollcall-lbsync",state="up"})
            == 0 or min by (namespace, job, instance, service) (rollcall_lbsync_target_working_servers{namespace="ns",job="rc-rollcall-lbsync"})
            == 0) and sum by (namespace, job, instance, service) (rollcall_lbsync_pool_servers{namespace="ns",job="rc-rollcall-lbsync"})
            > 0 and on () (rollcall_problems{namespace="ns",job="rc-rollcall",severity="outage",kind!="certificate"}
            > 0 or max(rollcall_balancers{namespace="ns",job="rc-rollcall",state="reporting"})
            == sum(up{namespace="ns",job="rc-rollcall-lbsync"}))
          for: 2m
          labels:
            severity: warning
        - alert: RollcallLbsyncRequestsFail
          annotations:
            description: HAProxy counts 5xx responses, timeouts or unanswered requests, or
              no frontend routes to the backend. The status page shows the cause.
            runbook_url: docs/alerts.md#rollcalllbsyncrequestsfail
            summary: Most requests for {{ $labels.service }} fail or hang at {{ $labels.instance
              }}
          expr: rollcall_lbsync_target_outage{namespace="ns",job="rc-rollcall-lbsync"} ==
            1 unless on () (rollcall_problems{namespace="ns",job="rc-rollcall",severity="outage",kind!="certificate"}
            > 0 or max(rollcall_balancers{namespace="ns",job="rc-rollcall",state="reporting"})
            == sum(up{namespace="ns",job="rc-rollcall-lbsync"})) unless on (instance, service)
            ALERTS{namespace="ns",job="rc-rollcall-lbsync",alertname="RollcallLbsyncPoolEmpty"}
          for: 2m
          labels:
            severity: critical
        - alert: RollcallLbsyncRequestsFail
          annotations:
            description: HAProxy counts 5xx responses, timeouts or unanswered requests, or
              no frontend routes to the backend. The status page shows the cause.
            runbook_url: docs/alerts.md#rollcalllbsyncrequestsfail
            summary: Most requests for {{ $labels.service }} fail or hang at {{ $labels.instance
              }}
          expr: rollcall_lbsync_target_outage{namespace="ns",job="rc-rollcall-lbsync"} ==
            1 and on () (rollcall_problems{namespace="ns",job="rc-rollcall",severity="outage",kind!="certificate"}
            > 0 or max(rollcall_balancers{namespace="ns",job="rc-rollcall",state="reporting"})
            == sum(up{namespace="ns",job="rc-rollcall-lbsync"})) or rollcall_lbsync_target_outage{namespace="ns",job="rc-rollcall-lbsync"}
            == 1 and on (instance, service) ALERTS{namespace="ns",job="rc-rollcall-lbsync",alertname="RollcallLbsyncPoolEmpty"}
          for: 2m
          labels:
            severity: warning
        - alert: RollcallLbsyncHostsFail
          annotations:
            description: Retries and a lowered weight may hide this from most visitors. Run
              registry status to see the hosts.
            runbook_url: docs/alerts.md#rollcalllbsynchostsfail
            summary: '{{ $value }} hosts of {{ $labels.service }} are in service and fail
              or delay their requests'
          expr: max by (namespace, job, service) (rollcall_lbsync_target_failing_hosts{namespace="ns",job="rc-rollcall-lbsync"})
            > 0
          for: 5m
          labels:
            severity: warning
        - alert: RollcallLbsyncEntriesRejected
          annotations:
            description: These hosts get no traffic. Run registry lbsync status to list them.
            runbook_url: docs/alerts.md#rollcalllbsyncentriesrejected
            summary: '{{ $value }} entries of {{ $labels.service }} are rejected: {{ $labels.reason
              }}'
          expr: sum by (namespace, job, instance, service, reason) (rollcall_lbsync_rejected_entries{namespace="ns",job="rc-rollcall-lbsync"})
            > 0
          for: 10m
          labels:
            severity: warning
        - alert: RollcallLbsyncRoutesNotApplied
          annotations:
            description: Their requests get 503, or follow a previous route or none. Run registry
              lbsync status to see the cause.
            runbook_url: docs/alerts.md#rollcalllbsyncroutesnotapplied
            summary: '{{ $labels.kind }} at {{ $labels.instance }} does not run all routes
              as the registry has them'
          expr: rollcall_lbsync_target_routes_applied{namespace="ns",job="rc-rollcall-lbsync"}
            == 0 or rollcall_lbsync_target_route_problems{namespace="ns",job="rc-rollcall-lbsync"}
            > 0
          for: 5m
          labels:
            severity: warning
        - alert: RollcallLbsyncReloadsFail
          annotations:
            description: lbsync rolled back to the last good configuration each time. Its
              log has the load balancer's error.
            runbook_url: docs/alerts.md#rollcalllbsyncreloadsfail
            summary: '{{ $labels.kind }} at {{ $labels.instance }} fails to reload'
          expr: increase(rollcall_lbsync_target_reloads_total{namespace="ns",job="rc-rollcall-lbsync",result="failure"}[15m])
            > 2
          labels:
            severity: warning
        - alert: RollcallLbsyncConfigRefused
          annotations:
            description: The previous configuration is still in use. The log has the line
              and column of each error.
            runbook_url: docs/alerts.md#rollcalllbsyncconfigrefused
            summary: lbsync {{ $labels.instance }} failed to load lbsync.yaml
          expr: rollcall_lbsync_config_last_reload_success{namespace="ns",job="rc-rollcall-lbsync"}
            == 0
          for: 1m
          labels:
            severity: warning
        - alert: RollcallLbsyncCertificateExpires
          annotations:
            description: This is the certificate in listen_tls. After it expires, feeds and
              possibly scrapes fail. The load balancers keep running.
            runbook_url: docs/alerts.md#rollcalllbsynccertificateexpires
            summary: The certificate of lbsync {{ $labels.instance }} expires in {{ $value
              | humanizeDuration }}
          expr: (rollcall_tls_certificate_expiry_timestamp_seconds{namespace="ns",job="rc-rollcall-lbsync"}
            - time()) < 14 * 86400 and (rollcall_tls_certificate_expiry_timestamp_seconds{namespace="ns",job="rc-rollcall-lbsync"}
            - time()) < 0.2 * (rollcall_tls_certificate_expiry_timestamp_seconds{namespace="ns",job="rc-rollcall-lbsync"}
            - rollcall_tls_certificate_start_timestamp_seconds{namespace="ns",job="rc-rollcall-lbsync"})
          for: 5m
          labels:
            severity: warning
        - alert: RollcallLbsyncHTTPSCertificateExpires
          annotations:
            description: Its renewal is overdue, or this load balancer has not installed the
              new one. After it expires, browsers refuse the site.
            runbook_url: docs/alerts.md#rollcalllbsynchttpscertificateexpires
            summary: The certificate for {{ $labels.name }} at {{ $labels.instance }} expires
              in {{ $value | humanizeDuration }}
          expr: (rollcall_https_certificate_expiry_timestamp_seconds{namespace="ns",job="rc-rollcall-lbsync"}
            - time()) < 0.25 * (rollcall_https_certificate_expiry_timestamp_seconds{namespace="ns",job="rc-rollcall-lbsync"}
            - rollcall_https_certificate_start_timestamp_seconds{namespace="ns",job="rc-rollcall-lbsync"})
            < 21 * 86400
          for: 5m
          labels:
            severity: warning
        - alert: RollcallLbsyncTLSFilesUnusable
          annotations:
            description: The previous certificates stay in use until they expire. After a
              restart, lbsync would fail or lack its port.
            runbook_url: docs/alerts.md#rollcalllbsynctlsfilesunusable
            summary: lbsync {{ $labels.instance }} failed to load the files in listen_tls
          expr: rollcall_tls_last_reload_success{namespace="ns",job="rc-rollcall-lbsync"}
            == 0
          for: 1m
          labels:
            severity: warning
        - alert: RollcallLbsyncSlow
          annotations:
            description: Reloads are rate-limited or failing, or the machine is overloaded.
            runbook_url: docs/alerts.md#rollcalllbsyncslow
            summary: Changes take {{ $value | humanizeDuration }} to reach a load balancer
          expr: histogram_quantile(0.99, sum by (namespace, job, le) (rate(rollcall_lbsync_change_seconds_bucket{namespace="ns",job="rc-rollcall-lbsync"}[15m])))
            > 10
          for: 15m
          labels:
            severity: warning
---
# Source: rollcall/templates/servicemonitor.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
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
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: "rollcall"
      app.kubernetes.io/instance: "rc"
      app.kubernetes.io/component: node
      rollcall-scrape: "true"
  endpoints:
    - port: client
      path: /metrics
      honorLabels: true
      interval: 15s
      scrapeTimeout: 10s
      scheme: http
      # The alerts expect this job name.
      relabelings:
        - {action: replace, targetLabel: job, replacement: rc-rollcall}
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
---
# Source: rollcall/templates/tests/registry.yaml
apiVersion: v1
kind: Pod
metadata:
  name: rc-rollcall-test
  namespace: "ns"
  labels:
    app.kubernetes.io/component: test
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  activeDeadlineSeconds: 180
  serviceAccountName: rc-rollcall
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  initContainers:
    - name: register
      image: rollcall:0.3.0
      imagePullPolicy: IfNotPresent
      args:
        - set
        - /_helm-test/host
        - 10.0.1.1
        - --ttl=30
        - --endpoints=http://rc-rollcall:4001
      env: [{name: ROLLCALL_ROUNDS, value: "15"}]
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {cpu: 500m, memory: 64Mi}
    - name: read
      image: rollcall:0.3.0
      imagePullPolicy: IfNotPresent
      args:
        - get
        - /_helm-test/host
        - --endpoints=http://rc-rollcall:4001
      env: [{name: ROLLCALL_ROUNDS, value: "15"}]
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {cpu: 500m, memory: 64Mi}
    - name: list
      image: rollcall:0.3.0
      imagePullPolicy: IfNotPresent
      args:
        - ls
        - /_helm-test
        - --endpoints=http://rc-rollcall:4001
      env: [{name: ROLLCALL_ROUNDS, value: "15"}]
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {cpu: 500m, memory: 64Mi}
    - name: watch-its-end
      image: rollcall:0.3.0
      imagePullPolicy: IfNotPresent
      args:
        - watch
        - /_helm-test/host
        - --endpoints=http://rc-rollcall:4001
      env: [{name: ROLLCALL_ROUNDS, value: "15"}]
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {cpu: 500m, memory: 64Mi}
    - name: register-again
      image: rollcall:0.3.0
      imagePullPolicy: IfNotPresent
      args:
        - set
        - /_helm-test/host
        - 10.0.1.2
        - --endpoints=http://rc-rollcall:4001
      env: [{name: ROLLCALL_ROUNDS, value: "15"}]
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {cpu: 500m, memory: 64Mi}
  containers:
    - name: deregister
      image: rollcall:0.3.0
      imagePullPolicy: IfNotPresent
      args:
        - rm
        - /_helm-test/host
        - --endpoints=http://rc-rollcall:4001
      env: [{name: ROLLCALL_ROUNDS, value: "15"}]
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {cpu: 500m, memory: 64Mi}
