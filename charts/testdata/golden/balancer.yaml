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
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: rollcall-0.1.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "rollcall"
      app.kubernetes.io/instance: "rc"
      app.kubernetes.io/component: node
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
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
      ports:
        - {port: client, protocol: TCP}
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
# Source: rollcall/templates/networkpolicy.yaml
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
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: rollcall-0.1.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "rollcall"
      app.kubernetes.io/instance: "rc"
      app.kubernetes.io/component: balancer
  policyTypes: [Ingress]
  ingress:
    - from:
        - ipBlock:
            cidr: 0.0.0.0/0
        - ipBlock:
            cidr: ::/0
      ports:
        - {port: http, protocol: TCP}
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports:
        - {port: status, protocol: TCP}
---
# Source: rollcall/templates/balancer.yaml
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
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: rollcall-0.1.0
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
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: rollcall-0.1.0
spec:
  maxUnavailable: 1
  # A node that is not ready holds up nothing: it may be evicted.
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
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: rollcall-0.1.0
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
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: rollcall-0.1.0
automountServiceAccountToken: false
---
# Source: rollcall/templates/balancer.yaml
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
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: rollcall-0.1.0
data:
  lbsync.yaml: |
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
      runtime_socket: /run/rollcall/admin.sock
      services:
      - frontends
      - api
    listen: 0.0.0.0:4002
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
        log stdout format raw daemon notice
        stats socket /run/rollcall/admin.sock mode 600 level admin
        hard-stop-after 5m
        mworker-max-reloads 20

    defaults
        mode http
        log global
        option idle-close-on-response
        option http-ignore-probes
        timeout connect 1s
        timeout client 30s
        timeout server 30s
        timeout queue 5s
        timeout http-request 10s
        timeout http-keep-alive 10s
        timeout tunnel 1h

    frontend web
        bind :8080
        use_backend api if { req.hdr(host),field(1,:),field(1,.),lower -m str api }
        default_backend frontends
  # The services without servers: what HAProxy starts with, until lbsync has written its first file a moment later.
  pools.cfg: |
    backend frontends
    backend api
---
# Source: rollcall/templates/statefulset.yaml
# A node alone waits for nobody. This is not in the pods, so that scaling restarts none.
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
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: rollcall-0.1.0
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
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: rollcall-0.1.0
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
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: rollcall-0.1.0
  name: rc-rollcall-forget-ns
  namespace: ns
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: rc-rollcall-forget-ns}
subjects:
  - {kind: ServiceAccount, name: rc-rollcall-forget, namespace: "ns"}
---
# Source: rollcall/templates/balancer.yaml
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
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: rollcall-0.1.0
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
# Source: rollcall/templates/balancer.yaml
# lbsync's metrics, status and feeds.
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
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: rollcall-0.1.0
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
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: rollcall-0.1.0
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
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: rollcall-0.1.0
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
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: rollcall-0.1.0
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
        checksum/config: 17f67c8bbbe328d4c88d28c8ed4d0fc62761207b51ea408231a10609aeb1f477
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
          image: rollcall-balancer:0.1.0
          imagePullPolicy: IfNotPresent
          command: [cp, /config/pools.cfg, /run/rollcall/pools.cfg]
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
          image: rollcall-balancer:0.1.0
          imagePullPolicy: IfNotPresent
          command: [haproxy, -W, -n, "8000", -S, /run/rollcall/master.sock, -f, /config/haproxy.cfg, -f, /run/rollcall/pools.cfg]
          ports:
            - {name: http, containerPort: 8080, protocol: TCP}
          # The file of the start serves nobody: no traffic before lbsync has written the first one with a host in it.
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
              command: [sh, -c, "grep -q rollcall_gen /run/rollcall/pools.cfg"]
            periodSeconds: 2
          lifecycle:
            preStop:
              exec:
                # New connections end after the sleep, running requests have the time of the second one.
                command: [sh, -c, "sleep 5; kill -USR1 1; sleep 30"]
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
          image: rollcall-balancer:0.1.0
          imagePullPolicy: IfNotPresent
          # --adopt: the first file is that of the ConfigMap, which lbsync did not write.
          command: [registry, lbsync, --config=/config/lbsync.yaml, --adopt, --log-format=json]
          ports:
            - {name: status, containerPort: 4002, protocol: TCP}
          # Never /readyz: a balancer that is not in sync still serves what it has, so it stays. An alert tells.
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
              # It outlives HAProxy, so that hosts that go meanwhile get no requests.
              sleep: {seconds: 35}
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
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: rollcall-0.1.0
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
          image: rollcall:0.1.0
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
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: rollcall-0.1.0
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
      # Else a service called rollcall would put ROLLCALL_... variables into the environment.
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
          image: rollcall:0.1.0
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
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: rollcall-0.1.0
spec:
  groups:
    - name: rollcall
      rules:
        - alert: RollcallNodeDown
          annotations:
            description: The node does not answer, or the network to it is cut. The others
              go on; its leases have one more TTL.
            runbook_url: docs/alerts.md#rollcallnodedown
            summary: Node {{ $labels.instance }} cannot be scraped
          expr: up{namespace="ns",job="rc-rollcall"} == 0
          for: 1m
          labels:
            severity: warning
        - alert: RollcallDown
          annotations:
            description: Balancers keep what they have, and nothing new comes in. Hosts come
              back with their heartbeats.
            runbook_url: docs/alerts.md#rollcalldown
            summary: No registry node answers
          expr: sum(up{namespace="ns",job="rc-rollcall"}) == 0 or absent(up{namespace="ns",job="rc-rollcall"})
          for: 1m
          labels:
            severity: critical
        - alert: RollcallNodeNotReady
          annotations:
            description: A readiness check has failed for two minutes; /readyz?verbose says
              what is missing.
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
            description: The disk is full or fails, or the directory was deleted. Writes without
              a TTL, such as drains, are refused; heartbeats continue.
            runbook_url: docs/alerts.md#rollcalldiskfailing
            summary: Node {{ $labels.instance }} cannot write to its data directory
          expr: rollcall_disk_healthy{namespace="ns",job="rc-rollcall"} == 0
          for: 1m
          labels:
            severity: critical
        - alert: RollcallMembersMissing
          annotations:
            description: A node is down or the network between nodes is cut. TCP and UDP must
              pass between all of them.
            runbook_url: docs/alerts.md#rollcallmembersmissing
            summary: Node {{ $labels.instance }} sees only {{ $value }} nodes
          expr: sum by (namespace, job, instance) (rollcall_gossip_members{namespace="ns",job="rc-rollcall",status=~"alive|suspect"})
            < 3
          for: 2m
          labels:
            severity: warning
        - alert: RollcallNodesDiffer
          annotations:
            description: They differ by {{ $value }} entries at least. Replication is stalled,
              or the cluster is split.
            runbook_url: docs/alerts.md#rollcallnodesdiffer
            summary: The nodes have not held the same for five minutes
          expr: min_over_time((max by (namespace, job) (rollcall_entries{namespace="ns",job="rc-rollcall"})
            - min by (namespace, job) (rollcall_entries{namespace="ns",job="rc-rollcall"}))[5m:30s])
            > 0
          for: 1m
          labels:
            severity: critical
        - alert: RollcallReplicationSilent
          annotations:
            description: Nodes that are well hear of each other every few seconds.
            runbook_url: docs/alerts.md#rollcallreplicationsilent
            summary: Node {{ $labels.instance }} has not heard of another one for {{ $value
              | humanizeDuration }}
          expr: time() - rollcall_gossip_last_contact_timestamp_seconds{namespace="ns",job="rc-rollcall"}
            > 60 and rollcall_gossip_last_contact_timestamp_seconds{namespace="ns",job="rc-rollcall"}
            > 0
          for: 1m
          labels:
            severity: warning
        - alert: RollcallReplicationLags
          annotations:
            description: 'The other node counts as alive, yet what it is asked for comes late
              or not at all: TCP between the two is cut, large packets are lost, or one of
              them is overloaded.'
            runbook_url: docs/alerts.md#rollcallreplicationlags
            summary: Node {{ $labels.instance }} gets what {{ $labels.peer }} has only after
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
            description: '{{ $value }} heartbeats are not answered by the nodes that keep
              the leases. They take part slowly or not at all.'
            runbook_url: docs/alerts.md#rollcallforwardedheartbeatspending
            summary: Node {{ $labels.instance }} waits for answers to heartbeats that it passed
              on
          expr: min_over_time(rollcall_renewals_pending{namespace="ns",job="rc-rollcall"}[2m])
            > 10
          for: 2m
          labels:
            severity: warning
        - alert: RollcallReplicationFaults
          annotations:
            description: A clock that is wrong by more than a day, programs that do not fit
              together, or a bug. The log names the records.
            runbook_url: docs/alerts.md#rollcallreplicationfaults
            summary: Node {{ $labels.instance }} refuses what another node sends
          expr: increase(rollcall_replication_records_refused_total{namespace="ns",job="rc-rollcall"}[10m])
            > 0 or increase(rollcall_gossip_malformed_total{namespace="ns",job="rc-rollcall"}[10m])
            > 0 or increase(rollcall_gossip_apply_errors_total{namespace="ns",job="rc-rollcall"}[10m])
            > 0 or increase(rollcall_replication_mismatches_total{namespace="ns",job="rc-rollcall"}[10m])
            > 0
          labels:
            severity: warning
        - alert: RollcallStrangers
          annotations:
            description: 'During a change of keys: a node was left out. Else a stranger, or
              another cluster''s address in --join.'
            runbook_url: docs/alerts.md#rollcallstrangers
            summary: Somebody with another key or cluster name talks to node {{ $labels.instance
              }}
          expr: increase(rollcall_gossip_rejected_total{namespace="ns",job="rc-rollcall"}[5m])
            > 0
          for: 5m
          labels:
            severity: warning
        - alert: RollcallGossipKeysUnusable
          annotations:
            description: The old keys are still in use. The node would not start again with
              this file.
            runbook_url: docs/alerts.md#rollcallgossipkeysunusable
            summary: Node {{ $labels.instance }} cannot use its gossip key file
          expr: rollcall_gossip_keys_last_reload_success{namespace="ns",job="rc-rollcall"}
            == 0 or increase(rollcall_gossip_key_failures_total{namespace="ns",job="rc-rollcall"}[5m])
            > 0
          labels:
            severity: warning
        - alert: RollcallClockAhead
          annotations:
            description: Writes of the node whose clock is ahead win against newer ones. Set
              the clocks.
            runbook_url: docs/alerts.md#rollcallclockahead
            summary: A node's clock is {{ $value | humanizeDuration }} ahead of that of {{
              $labels.instance }}
          expr: rollcall_clock_ahead_seconds{namespace="ns",job="rc-rollcall"} > 0.5
          for: 2m
          labels:
            severity: warning
        - alert: RollcallEntriesDropped
          annotations:
            description: '{{ $value }} are left, and the leases of the others have run out:
              hosts do not reach the registry, or have died. lbsync holds hosts that are still
              alive.'
            runbook_url: docs/alerts.md#rollcallentriesdropped
            summary: Node {{ $labels.instance }} has lost more than three tenths of its entries
              within ten minutes
          expr: rollcall_entries{namespace="ns",job="rc-rollcall"} < 0.7 * max_over_time(rollcall_entries{namespace="ns",job="rc-rollcall"}[10m])
            and max_over_time(rollcall_entries{namespace="ns",job="rc-rollcall"}[10m]) >=
            10 and on (namespace, job) sum by (namespace, job) (increase(rollcall_expirations_total{namespace="ns",job="rc-rollcall"}[10m]))
            > 0.3 * max by (namespace, job) (max_over_time(rollcall_entries{namespace="ns",job="rc-rollcall"}[10m]))
          for: 30s
          labels:
            severity: critical
        - alert: RollcallBalancerSilent
          annotations:
            description: They may send requests to any host, so drains and deploys exit with
              code 7. registry balancers names them.
            runbook_url: docs/alerts.md#rollcallbalancersilent
            summary: '{{ $value }} load balancers do not report'
          expr: max by (namespace, job) (rollcall_silent_balancers{namespace="ns",job="rc-rollcall"})
            > 0
          for: 5m
          labels:
            severity: warning
        - alert: RollcallLeasesOrphaned
          annotations:
            description: Their node is gone for longer than usual TTLs, and their hosts heartbeat
              nowhere else.
            runbook_url: docs/alerts.md#rollcallleasesorphaned
            summary: '{{ $value }} leases on node {{ $labels.instance }} have no node that
              keeps them'
          expr: min_over_time(rollcall_leases_orphaned{namespace="ns",job="rc-rollcall"}[5m])
            > 0
          for: 15m
          labels:
            severity: warning
        - alert: RollcallHeartbeatsRefused
          annotations:
            description: 'Heartbeats are writes: hosts whose every heartbeat is refused will
              expire. 500 is a node that is not ready, 400 and 413 are wrong requests.'
            runbook_url: docs/alerts.md#rollcallheartbeatsrefused
            summary: Node {{ $labels.instance }} refuses more than a twentieth of all writes
          expr: sum by (namespace, job, instance) (rate(rollcall_http_requests_total{namespace="ns",job="rc-rollcall",route="/v2/keys/*",method=~"PUT|POST",code=~"400|403|413|5.."}[5m]))
            > 0.05 * sum by (namespace, job, instance) (rate(rollcall_http_requests_total{namespace="ns",job="rc-rollcall",route="/v2/keys/*",method=~"PUT|POST"}[5m]))
          for: 5m
          labels:
            severity: warning
        - alert: RollcallCredentialsRefused
          annotations:
            description: A host, lbsync or script has a token or certificate that is unknown,
              has expired, or lacks a rule. The node's log names its address.
            runbook_url: docs/alerts.md#rollcallcredentialsrefused
            summary: Node {{ $labels.instance }} keeps refusing a client's credentials
          expr: increase(rollcall_access_refused_requests_total{namespace="ns",job="rc-rollcall"}[3m])
            > 0
          for: 10m
          labels:
            severity: warning
        - alert: RollcallLimitReached
          annotations:
            description: It refuses requests, or closes idle connections to make room for
              new ones.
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
            description: The disk of the audit log is full or slow. Changes are made all the
              same.
            runbook_url: docs/alerts.md#rollcallauditlineslost
            summary: Node {{ $labels.instance }} loses lines of its audit log
          expr: increase(rollcall_audit_lost_lines_total{namespace="ns",job="rc-rollcall"}[15m])
            > 0
          labels:
            severity: warning
        - alert: RollcallQueueUnreachable
          annotations:
            description: If no other process reads it, machines end without a drain when their
              lifecycle hooks time out.
            runbook_url: docs/alerts.md#rollcallqueueunreachable
            summary: Node {{ $labels.instance }} cannot read its SQS queue
          expr: rollcall_faults{namespace="ns",job="rc-rollcall",kind="source"} > 0
          for: 5m
          labels:
            severity: warning
        - alert: RollcallWatchersLost
          annotations:
            description: They are read too slowly and have to list anew.
            runbook_url: docs/alerts.md#rollcallwatcherslost
            summary: Watches of node {{ $labels.instance }} lose their place again and again
          expr: increase(rollcall_watches_lost_total{namespace="ns",job="rc-rollcall"}[10m])
            > 5
          for: 10m
          labels:
            severity: warning
        - alert: RollcallNodeSlow
          annotations:
            description: It gets no processor for seconds at a time, or its packets get lost.
              Its peers take it for dead then.
            runbook_url: docs/alerts.md#rollcallnodeslow
            summary: Node {{ $labels.instance }} is too slow for its peers
          expr: increase(rollcall_process_pauses_total{namespace="ns",job="rc-rollcall"}[10m])
            > 2 or (min_over_time(rollcall_gossip_health_score{namespace="ns",job="rc-rollcall"}[5m])
            > 0 and on (namespace, job, instance) rollcall_gossip_members{namespace="ns",job="rc-rollcall",status="alive"}
            > 1)
          for: 5m
          labels:
            severity: warning
        - alert: RollcallRemovalsPileUp
          annotations:
            description: Keys are made under ever new names. Each removal is remembered for
              24 hours and costs memory.
            runbook_url: docs/alerts.md#rollcallremovalspileup
            summary: Node {{ $labels.instance }} remembers {{ $value }} removals
          expr: rollcall_replication_removals{namespace="ns",job="rc-rollcall"} > 500000
          for: 30m
          labels:
            severity: warning
        - alert: RollcallMemoryNearLimit
          annotations:
            description: All nodes hold everything, so the others are near their limits, too.
            runbook_url: docs/alerts.md#rollcallmemorynearlimit
            summary: Node {{ $labels.instance }} uses {{ $value | humanize1024 }}B, nearly
              all memory that it may
          expr: process_resident_memory_bytes{namespace="ns",job="rc-rollcall"} > 0.9 * go_gc_gomemlimit_bytes{namespace="ns",job="rc-rollcall"}
            and go_gc_gomemlimit_bytes{namespace="ns",job="rc-rollcall"} < 1e15
          for: 10m
          labels:
            severity: warning
        - alert: RollcallFilesNearLimit
          annotations:
            description: At the limit it accepts no more connections.
            runbook_url: docs/alerts.md#rollcallfilesnearlimit
            summary: Node {{ $labels.instance }} has {{ $value }} files open, nearly all that
              it may
          expr: process_open_fds{namespace="ns",job="rc-rollcall"} > 0.8 * process_max_fds{namespace="ns",job="rc-rollcall"}
          for: 5m
          labels:
            severity: warning
        - alert: RollcallGoroutinesLeak
          annotations:
            description: A bug. Memory will follow; a restart helps for a while.
            runbook_url: docs/alerts.md#rollcallgoroutinesleak
            summary: Node {{ $labels.instance }} runs {{ $value }} goroutines, more than its
              connections explain
          expr: go_goroutines{namespace="ns",job="rc-rollcall"} > 1000 + 5 * process_open_fds{namespace="ns",job="rc-rollcall"}
          for: 15m
          labels:
            severity: warning
        - alert: RollcallPacketsLost
          annotations:
            description: UDP does not pass between the two. Nodes find out late that others
              are gone, and suspect some that are well.
            runbook_url: docs/alerts.md#rollcallpacketslost
            summary: Node {{ $labels.instance }} reaches another one by TCP alone
          expr: increase(rollcall_memberlist_probe_fallbacks_total{namespace="ns",job="rc-rollcall"}[10m])
            > 5
          for: 5m
          labels:
            severity: warning
        - alert: RollcallCertificateExpires
          annotations:
            description: Less than 14 days and less than a fifth of its life are left, so
              whatever should have renewed it has not.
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
            description: 'Clients refuse it: no heartbeat arrives there. The nodes still replicate.'
            runbook_url: docs/alerts.md#rollcallcertificateexpired
            summary: The certificate of node {{ $labels.instance }} has expired
          expr: rollcall_tls_certificate_expiry_timestamp_seconds{namespace="ns",job="rc-rollcall"}
            - time() <= 0
          labels:
            severity: critical
        - alert: RollcallTLSFilesUnusable
          annotations:
            description: The former ones are still in use, until they expire. A restart would
              fail.
            runbook_url: docs/alerts.md#rollcalltlsfilesunusable
            summary: Node {{ $labels.instance }} cannot use its TLS files
          expr: rollcall_tls_last_reload_success{namespace="ns",job="rc-rollcall"} == 0
          for: 1m
          labels:
            severity: warning
        - alert: RollcallIssuerKeysExpire
          annotations:
            description: Its public keys are good for a week after the last fetch. Then the
              node refuses all tokens of this issuer.
            runbook_url: docs/alerts.md#rollcallissuerkeysexpire
            summary: Node {{ $labels.instance }} has not reached the issuer {{ $labels.issuer
              }} for a day
          expr: rollcall_access_issuer_keys_expiry_timestamp_seconds{namespace="ns",job="rc-rollcall"}
            - time() < 6 * 86400
          for: 5m
          labels:
            severity: warning
        - alert: RollcallRulesUnusable
          annotations:
            description: The former rules are still in use. A restart would fail.
            runbook_url: docs/alerts.md#rollcallrulesunusable
            summary: Node {{ $labels.instance }} cannot use its rules file
          expr: rollcall_access_last_reload_success{namespace="ns",job="rc-rollcall"} == 0
          for: 1m
          labels:
            severity: warning
    - name: rollcall-agent
      rules:
        - alert: RollcallAgentCannotRegister
          annotations:
            description: Its credentials are refused, no node answers, or a key is taken.
              Its entries expire. Its /status names the cause.
            runbook_url: docs/alerts.md#rollcallagentcannotregister
            summary: Agent {{ $labels.instance }} cannot write to the registry
          expr: rollcall_faults{namespace="ns",job="rc-rollcall-agent",kind="register"} >
            0
          for: 3m
          labels:
            severity: warning
        - alert: RollcallAgentSourceUnreachable
          annotations:
            description: Docker, Kubernetes, AWS or its command fails. Entries stay as they
              are, and new hosts get no traffic. Its /status names the cause.
            runbook_url: docs/alerts.md#rollcallagentsourceunreachable
            summary: Agent {{ $labels.instance }} cannot find out which hosts there are
          expr: rollcall_faults{namespace="ns",job="rc-rollcall-agent",kind="source"} > 0
          for: 5m
          labels:
            severity: warning
        - alert: RollcallAgentMisconfigured
          annotations:
            description: The service concerned stays as it was, or is not registered. Its
              /status names the cause.
            runbook_url: docs/alerts.md#rollcallagentmisconfigured
            summary: Agent {{ $labels.instance }} cannot use a file, a label or a health check
          expr: rollcall_faults{namespace="ns",job="rc-rollcall-agent",kind=~"config|check"}
            > 0
          for: 5m
          labels:
            severity: warning
    - name: rollcall-lbsync
      rules:
        - alert: RollcallLbsyncDown
          annotations:
            description: Its balancers go on with what they have and learn of no change.
            runbook_url: docs/alerts.md#rollcalllbsyncdown
            summary: lbsync {{ $labels.instance }} cannot be scraped
          expr: up{namespace="ns",job="rc-rollcall-lbsync"} == 0 or absent(up{namespace="ns",job="rc-rollcall-lbsync"})
          for: 2m
          labels:
            severity: critical
        - alert: RollcallLbsyncOutOfDate
          annotations:
            description: lbsync could not bring {{ $labels.config }} up to date for two minutes.
              The balancer goes on with the last good one.
            runbook_url: docs/alerts.md#rollcalllbsyncoutofdate
            summary: '{{ $labels.kind }} at {{ $labels.instance }} does not run what the registry
              says'
          expr: rollcall_lbsync_target_in_sync{namespace="ns",job="rc-rollcall-lbsync"} ==
            0
          for: 2m
          labels:
            severity: critical
        - alert: RollcallLbsyncNoRegistry
          annotations:
            description: The pools stay as they are until it does.
            runbook_url: docs/alerts.md#rollcalllbsyncnoregistry
            summary: lbsync {{ $labels.instance }} reaches no registry node
          expr: rollcall_lbsync_registry_up{namespace="ns",job="rc-rollcall-lbsync"} == 0
          for: 2m
          labels:
            severity: warning
        - alert: RollcallLbsyncReportsFail
          annotations:
            description: Drains and deploys cannot confirm what its load balancers do. registry
              lbsync status names the cause.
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
            description: Its list of that site's hosts is out of date.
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
              heartbeats are missing. registry lbsync status says which.
            runbook_url: docs/alerts.md#rollcalllbsyncholdspool
            summary: lbsync {{ $labels.instance }} sends requests to hosts of {{ $labels.service
              }} that are down, fail checks or are not registered
          expr: rollcall_lbsync_pool_preserving{namespace="ns",job="rc-rollcall-lbsync"} ==
            1
          for: 5m
          labels:
            severity: warning
        - alert: RollcallLbsyncPoolEmpty
          annotations:
            description: 'The service has hosts, and none of them works: they are drained,
              down, or fail the balancer''s checks.'
            runbook_url: docs/alerts.md#rollcalllbsyncpoolempty
            summary: Visitors of {{ $labels.service }} get no answer at {{ $labels.instance
              }}
          expr: (sum by (namespace, job, instance, service) (rollcall_lbsync_pool_servers{namespace="ns",job="rc-rollcall-lbsync",state="up"})
            == 0 or min by (namespace, job, instance, service) (rollcall_lbsync_target_working_servers{namespace="ns",job="rc-rollcall-lbsync"})
            == 0) and sum by (namespace, job, instance, service) (rollcall_lbsync_pool_servers{namespace="ns",job="rc-rollcall-lbsync"})
            > 0
          for: 2m
          labels:
            severity: critical
        - alert: RollcallLbsyncRequestsFail
          annotations:
            description: HAProxy counts 5xx, timeouts or requests without a response, or no
              frontend leads to the backend. The registry's page says which.
            runbook_url: docs/alerts.md#rollcalllbsyncrequestsfail
            summary: Most requests for {{ $labels.service }} fail or hang at {{ $labels.instance
              }}
          expr: rollcall_lbsync_target_outage{namespace="ns",job="rc-rollcall-lbsync"} ==
            1
          for: 2m
          labels:
            severity: critical
        - alert: RollcallLbsyncEntriesRejected
          annotations:
            description: They get no traffic. /status names them.
            runbook_url: docs/alerts.md#rollcalllbsyncentriesrejected
            summary: '{{ $value }} entries of {{ $labels.service }} are rejected: {{ $labels.reason
              }}'
          expr: sum by (namespace, job, instance, service, reason) (rollcall_lbsync_rejected_entries{namespace="ns",job="rc-rollcall-lbsync"})
            > 0
          for: 10m
          labels:
            severity: warning
        - alert: RollcallLbsyncReloadsFail
          annotations:
            description: lbsync put the last good file back each time. Its log quotes the
              balancer.
            runbook_url: docs/alerts.md#rollcalllbsyncreloadsfail
            summary: '{{ $labels.kind }} at {{ $labels.instance }} refuses to reload'
          expr: increase(rollcall_lbsync_target_reloads_total{namespace="ns",job="rc-rollcall-lbsync",result="failure"}[15m])
            > 2
          labels:
            severity: warning
        - alert: RollcallLbsyncConfigRefused
          annotations:
            description: The one from before is still in use. The log gives line and column
              of each error.
            runbook_url: docs/alerts.md#rollcalllbsyncconfigrefused
            summary: lbsync {{ $labels.instance }} refuses its lbsync.yaml
          expr: rollcall_lbsync_config_last_reload_success{namespace="ns",job="rc-rollcall-lbsync"}
            == 0
          for: 1m
          labels:
            severity: warning
        - alert: RollcallLbsyncCertificateExpires
          annotations:
            description: That of its own port. When it has expired, feeds are refused and
              metrics may be; the balancers go on.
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
        - alert: RollcallLbsyncTLSFilesUnusable
          annotations:
            description: The former ones are still in use, until they expire. A restart would
              fail.
            runbook_url: docs/alerts.md#rollcalllbsynctlsfilesunusable
            summary: lbsync {{ $labels.instance }} cannot use the files of its listen_tls
          expr: rollcall_tls_last_reload_success{namespace="ns",job="rc-rollcall-lbsync"}
            == 0
          for: 1m
          labels:
            severity: warning
        - alert: RollcallLbsyncSlow
          annotations:
            description: Reloads are limited, fail, or the machine is too busy.
            runbook_url: docs/alerts.md#rollcalllbsyncslow
            summary: Changes take {{ $value | humanizeDuration }} from the registry to a balancer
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
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: rollcall-0.1.0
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
      interval: 15s
      scrapeTimeout: 10s
      scheme: http
      # The alerts ask for this job.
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
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: rollcall-0.1.0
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
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: rollcall-0.1.0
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
      image: rollcall:0.1.0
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
      image: rollcall:0.1.0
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
      image: rollcall:0.1.0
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
      image: rollcall:0.1.0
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
      image: rollcall:0.1.0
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
      image: rollcall:0.1.0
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
