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
    team: edge
  annotations:
    example.com/owner: edge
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
        - ipBlock:
            cidr: 10.0.0.0/8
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
    team: edge
  annotations:
    example.com/owner: edge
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
    team: edge
  annotations:
    example.com/owner: edge
automountServiceAccountToken: false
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
    team: edge
  annotations:
    example.com/owner: edge
data:
  join: "rc-rollcall-headless:7946"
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
    team: edge
  annotations:
    example.com/owner: edge
spec:
  type: LoadBalancer
  internalTrafficPolicy: Cluster
  externalTrafficPolicy: Local
  loadBalancerSourceRanges:
    - 10.0.0.0/8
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
    team: edge
  annotations:
    example.com/owner: edge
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
    team: edge
  annotations:
    example.com/owner: edge
spec:
  replicas: 5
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
    whenScaled: Delete
  template:
    metadata:
      labels:
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: rc
        app.kubernetes.io/name: rollcall
        team: edge
      annotations:
        example.com/note: node
        example.com/owner: edge
    spec:
      serviceAccountName: rc-rollcall
      automountServiceAccountToken: false
      # Otherwise a Service called rollcall would put ROLLCALL_... variables into the environment.
      enableServiceLinks: false
      imagePullSecrets:
        - name: registry-example
      terminationGracePeriodSeconds: 30
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      priorityClassName: system-cluster-critical
      nodeSelector:
        example.com/pool: edge
      tolerations:
        - effect: NoSchedule
          key: dedicated
          operator: Equal
          value: edge
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "rollcall"
              app.kubernetes.io/instance: "rc"
              app.kubernetes.io/component: node
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "rollcall"
              app.kubernetes.io/instance: "rc"
              app.kubernetes.io/component: node
      containers:
        - name: node
          image: registry.example.com/rollcall@sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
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
            - --gossip-key-file=/gossip/gossip.keys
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
            - {name: gossip, mountPath: /gossip, readOnly: true}
      volumes:
        - name: gossip
          secret:
            defaultMode: 288
            secretName: rollcall-gossip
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
        storageClassName: fast
        resources:
          requests:
            storage: 2Gi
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
    team: edge
  annotations:
    example.com/owner: edge
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  activeDeadlineSeconds: 180
  serviceAccountName: rc-rollcall
  automountServiceAccountToken: false
  enableServiceLinks: false
  imagePullSecrets:
    - name: registry-example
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
      image: registry.example.com/rollcall@sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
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
      image: registry.example.com/rollcall@sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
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
      image: registry.example.com/rollcall@sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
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
      image: registry.example.com/rollcall@sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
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
      image: registry.example.com/rollcall@sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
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
      image: registry.example.com/rollcall@sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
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
