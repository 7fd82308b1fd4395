---
# Source: rollcall/templates/statefulset.yaml
# A single node waits for no peers. This is not in the pod spec, so that scaling restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: registry-join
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
  join: ""
---
# Source: rollcall/templates/service.yaml
apiVersion: v1
kind: Service
metadata:
  name: registry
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
  name: registry-headless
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
# Source: rollcall/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: registry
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
  replicas: 1
  serviceName: registry-headless
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels:
      app.kubernetes.io/name: "rollcall"
      app.kubernetes.io/instance: "rc"
      app.kubernetes.io/component: node
  template:
    metadata:
      labels:
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: rc
        app.kubernetes.io/name: rollcall
    spec:
      serviceAccountName: default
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
            - --advertise=http://$(POD_NAME).registry-headless.ns.svc:4001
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
            - --renewal-events
            - --log-level=debug
            - --log-format=json
            - "--debug-listen=127.0.0.1:6060"
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: JOIN
              valueFrom: {configMapKeyRef: {name: registry-join, key: join}}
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
      volumes:
        - emptyDir:
            sizeLimit: 1Gi
          name: data
