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
# Source: rollcall/templates/dashboards.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: rc-rollcall-rollcall-balancers
  namespace: "ns"
  labels:
    app.kubernetes.io/component: dashboard
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.1.0
    grafana_dashboard: "1"
    helm.sh/chart: rollcall-0.1.0
  annotations:
    grafana_folder: Rollcall
data:
  rollcall-balancers.json: |
    {}
---
# Source: rollcall/templates/dashboards.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: rc-rollcall-rollcall-fleet
  namespace: "ns"
  labels:
    app.kubernetes.io/component: dashboard
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.1.0
    grafana_dashboard: "1"
    helm.sh/chart: rollcall-0.1.0
  annotations:
    grafana_folder: Rollcall
data:
  rollcall-fleet.json: |
    {}
---
# Source: rollcall/templates/dashboards.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: rc-rollcall-rollcall-pools
  namespace: "ns"
  labels:
    app.kubernetes.io/component: dashboard
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.1.0
    grafana_dashboard: "1"
    helm.sh/chart: rollcall-0.1.0
  annotations:
    grafana_folder: Rollcall
data:
  rollcall-pools.json: |
    {}
---
# Source: rollcall/templates/dashboards.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: rc-rollcall-rollcall-replication
  namespace: "ns"
  labels:
    app.kubernetes.io/component: dashboard
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.1.0
    grafana_dashboard: "1"
    helm.sh/chart: rollcall-0.1.0
  annotations:
    grafana_folder: Rollcall
data:
  rollcall-replication.json: |
    {}
---
# Source: rollcall/templates/dashboards.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: rc-rollcall-rollcall-resources
  namespace: "ns"
  labels:
    app.kubernetes.io/component: dashboard
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.1.0
    grafana_dashboard: "1"
    helm.sh/chart: rollcall-0.1.0
  annotations:
    grafana_folder: Rollcall
data:
  rollcall-resources.json: |
    {}
---
# Source: rollcall/templates/extra.yaml
apiVersion: v1
data:
  release: 'rc'
kind: ConfigMap
metadata:
  name: 'rc-rollcall-extra'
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
            - --advertise=https://$(POD_NAME).rc-rollcall-headless.ns.svc:4001
            - --gossip-listen=0.0.0.0:7946
            - --gossip-advertise=$(POD_IP):7946
            - --join=$(JOIN)
            - --tls-cert=/tls/tls.crt
            - --tls-key=/tls/tls.key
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
              scheme: HTTPS
            failureThreshold: 60
            periodSeconds: 1
            timeoutSeconds: 2
          livenessProbe:
            httpGet:
              path: /livez
              port: client
              scheme: HTTPS
            failureThreshold: 3
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet:
              path: /readyz
              port: client
              scheme: HTTPS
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
            - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
        - name: tls
          secret:
            defaultMode: 288
            secretName: rollcall-certificate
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
    release: monitoring
spec:
  groups:
    - name: rollcall
      rules:
        - alert: RollcallNodeDown
          annotations:
            description: The node does not answer, or the network to it is cut. The others
              go on; its leases have one more TTL.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallnodedown
            summary: Node {{ $labels.instance }} cannot be scraped
          expr: up{namespace="ns",job="rc-rollcall"} == 0
          for: 1m
          labels:
            severity: warning
            team: edge
        - alert: RollcallDown
          annotations:
            description: Balancers keep what they have, and nothing new comes in. Hosts come
              back with their heartbeats.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcalldown
            summary: No registry node answers
          expr: sum(up{namespace="ns",job="rc-rollcall"}) == 0 or absent(up{namespace="ns",job="rc-rollcall"})
          for: 1m
          labels:
            severity: critical
            team: edge
        - alert: RollcallNodeNotReady
          annotations:
            description: A readiness check has failed for two minutes; /readyz?verbose says
              what is missing.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallnodenotready
            summary: Node {{ $labels.instance }} is not ready
          expr: rollcall_ready{namespace="ns",job="rc-rollcall"} == 0 or on (namespace, job,
            instance) increase(rollcall_http_requests_total{namespace="ns",job="rc-rollcall",route="/readyz",code="503"}[1m])
            > 0
          for: 2m
          labels:
            severity: warning
            team: edge
        - alert: RollcallDiskFailing
          annotations:
            description: The disk is full or fails, or the directory was deleted. Writes without
              a TTL, such as drains, are refused; heartbeats continue.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcalldiskfailing
            summary: Node {{ $labels.instance }} cannot write to its data directory
          expr: rollcall_disk_healthy{namespace="ns",job="rc-rollcall"} == 0
          for: 1m
          labels:
            severity: critical
            team: edge
        - alert: RollcallMembersMissing
          annotations:
            description: A node is down or the network between nodes is cut. TCP and UDP must
              pass between all of them.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallmembersmissing
            summary: Node {{ $labels.instance }} sees only {{ $value }} nodes
          expr: sum by (namespace, job, instance) (rollcall_gossip_members{namespace="ns",job="rc-rollcall",status=~"alive|suspect"})
            < 5
          for: 2m
          labels:
            severity: warning
            team: edge
        - alert: RollcallNodesDiffer
          annotations:
            description: They differ by {{ $value }} entries at least. Replication is stalled,
              or the cluster is split.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallnodesdiffer
            summary: The nodes have not held the same for five minutes
          expr: min_over_time((max by (namespace, job) (rollcall_entries{namespace="ns",job="rc-rollcall"})
            - min by (namespace, job) (rollcall_entries{namespace="ns",job="rc-rollcall"}))[5m:30s])
            > 0
          for: 1m
          labels:
            severity: critical
            team: edge
        - alert: RollcallReplicationSilent
          annotations:
            description: Nodes that are well hear of each other every few seconds.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallreplicationsilent
            summary: Node {{ $labels.instance }} has not heard of another one for {{ $value
              | humanizeDuration }}
          expr: time() - rollcall_gossip_last_contact_timestamp_seconds{namespace="ns",job="rc-rollcall"}
            > 60 and rollcall_gossip_last_contact_timestamp_seconds{namespace="ns",job="rc-rollcall"}
            > 0
          for: 1m
          labels:
            severity: warning
            team: edge
        - alert: RollcallReplicationLags
          annotations:
            description: 'The other node counts as alive, yet what it is asked for comes late
              or not at all: TCP between the two is cut, large packets are lost, or one of
              them is overloaded.'
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallreplicationlags
            summary: Node {{ $labels.instance }} gets what {{ $labels.peer }} has only after
              {{ $value | humanizeDuration }}
          expr: rollcall_gossip_peer_round_trip_seconds{namespace="ns",job="rc-rollcall"}
            > 2 or rollcall_gossip_peer_exchange_age_seconds{namespace="ns",job="rc-rollcall"}
            > 300 or rollcall_gossip_peer_stalled_seconds{namespace="ns",job="rc-rollcall"}
            > 15
          for: 2m
          labels:
            severity: warning
            team: edge
        - alert: RollcallForwardedHeartbeatsPending
          annotations:
            description: '{{ $value }} heartbeats are not answered by the nodes that keep
              the leases. They take part slowly or not at all.'
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallforwardedheartbeatspending
            summary: Node {{ $labels.instance }} waits for answers to heartbeats that it passed
              on
          expr: min_over_time(rollcall_renewals_pending{namespace="ns",job="rc-rollcall"}[2m])
            > 10
          for: 2m
          labels:
            severity: warning
            team: edge
        - alert: RollcallReplicationFaults
          annotations:
            description: A clock that is wrong by more than a day, programs that do not fit
              together, or a bug. The log names the records.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallreplicationfaults
            summary: Node {{ $labels.instance }} refuses what another node sends
          expr: increase(rollcall_replication_records_refused_total{namespace="ns",job="rc-rollcall"}[10m])
            > 0 or increase(rollcall_gossip_malformed_total{namespace="ns",job="rc-rollcall"}[10m])
            > 0 or increase(rollcall_gossip_apply_errors_total{namespace="ns",job="rc-rollcall"}[10m])
            > 0 or increase(rollcall_replication_mismatches_total{namespace="ns",job="rc-rollcall"}[10m])
            > 0
          labels:
            severity: warning
            team: edge
        - alert: RollcallStrangers
          annotations:
            description: 'During a change of keys: a node was left out. Else a stranger, or
              another cluster''s address in --join.'
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallstrangers
            summary: Somebody with another key or cluster name talks to node {{ $labels.instance
              }}
          expr: increase(rollcall_gossip_rejected_total{namespace="ns",job="rc-rollcall"}[5m])
            > 0
          for: 5m
          labels:
            severity: warning
            team: edge
        - alert: RollcallGossipKeysUnusable
          annotations:
            description: The old keys are still in use. The node would not start again with
              this file.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallgossipkeysunusable
            summary: Node {{ $labels.instance }} cannot use its gossip key file
          expr: rollcall_gossip_keys_last_reload_success{namespace="ns",job="rc-rollcall"}
            == 0 or increase(rollcall_gossip_key_failures_total{namespace="ns",job="rc-rollcall"}[5m])
            > 0
          labels:
            severity: warning
            team: edge
        - alert: RollcallClockAhead
          annotations:
            description: Writes of the node whose clock is ahead win against newer ones. Set
              the clocks.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallclockahead
            summary: A node's clock is {{ $value | humanizeDuration }} ahead of that of {{
              $labels.instance }}
          expr: rollcall_clock_ahead_seconds{namespace="ns",job="rc-rollcall"} > 0.5
          for: 2m
          labels:
            severity: warning
            team: edge
        - alert: RollcallEntriesDropped
          annotations:
            description: '{{ $value }} are left, and the leases of the others have run out:
              hosts do not reach the registry, or have died. lbsync holds hosts that are still
              alive.'
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallentriesdropped
            summary: Node {{ $labels.instance }} has lost more than three tenths of its entries
              within ten minutes
          expr: rollcall_entries{namespace="ns",job="rc-rollcall"} < 0.7 * max_over_time(rollcall_entries{namespace="ns",job="rc-rollcall"}[10m])
            and max_over_time(rollcall_entries{namespace="ns",job="rc-rollcall"}[10m]) >=
            10 and on (namespace, job) sum by (namespace, job) (increase(rollcall_expirations_total{namespace="ns",job="rc-rollcall"}[10m]))
            > 0.3 * max by (namespace, job) (max_over_time(rollcall_entries{namespace="ns",job="rc-rollcall"}[10m]))
          for: 30s
          labels:
            severity: critical
            team: edge
        - alert: RollcallBalancerSilent
          annotations:
            description: They may send requests to any host, so drains and deploys exit with
              code 7. registry balancers names them.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallbalancersilent
            summary: '{{ $value }} load balancers do not report'
          expr: max by (namespace, job) (rollcall_silent_balancers{namespace="ns",job="rc-rollcall"})
            > 0
          for: 5m
          labels:
            severity: warning
            team: edge
        - alert: RollcallLeasesOrphaned
          annotations:
            description: Their node is gone for longer than usual TTLs, and their hosts heartbeat
              nowhere else.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallleasesorphaned
            summary: '{{ $value }} leases on node {{ $labels.instance }} have no node that
              keeps them'
          expr: min_over_time(rollcall_leases_orphaned{namespace="ns",job="rc-rollcall"}[5m])
            > 0
          for: 15m
          labels:
            severity: warning
            team: edge
        - alert: RollcallCredentialsRefused
          annotations:
            description: A host, lbsync or script has a token or certificate that is unknown,
              has expired, or lacks a rule. The node's log names its address.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallcredentialsrefused
            summary: Node {{ $labels.instance }} keeps refusing a client's credentials
          expr: increase(rollcall_access_refused_requests_total{namespace="ns",job="rc-rollcall"}[3m])
            > 0
          for: 10m
          labels:
            severity: warning
            team: edge
        - alert: RollcallLimitReached
          annotations:
            description: It refuses requests, or closes idle connections to make room for
              new ones.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcalllimitreached
            summary: 'Node {{ $labels.instance }} keeps reaching a limit: {{ or $labels.limit
              "connections" }}'
          expr: increase(rollcall_limit_refusals_total{namespace="ns",job="rc-rollcall"}[3m])
            > 0 or increase(rollcall_http_connections_evicted_total{namespace="ns",job="rc-rollcall"}[3m])
            > 0
          for: 10m
          labels:
            severity: warning
            team: edge
        - alert: RollcallAuditLinesLost
          annotations:
            description: The disk of the audit log is full or slow. Changes are made all the
              same.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallauditlineslost
            summary: Node {{ $labels.instance }} loses lines of its audit log
          expr: increase(rollcall_audit_lost_lines_total{namespace="ns",job="rc-rollcall"}[15m])
            > 0
          labels:
            severity: warning
            team: edge
        - alert: RollcallQueueUnreachable
          annotations:
            description: If no other process reads it, machines end without a drain when their
              lifecycle hooks time out.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallqueueunreachable
            summary: Node {{ $labels.instance }} cannot read its SQS queue
          expr: rollcall_faults{namespace="ns",job="rc-rollcall",kind="source"} > 0
          for: 5m
          labels:
            severity: warning
            team: edge
        - alert: RollcallWatchersLost
          annotations:
            description: They are read too slowly and have to list anew.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallwatcherslost
            summary: Watches of node {{ $labels.instance }} lose their place again and again
          expr: increase(rollcall_watches_lost_total{namespace="ns",job="rc-rollcall"}[10m])
            > 5
          for: 10m
          labels:
            severity: warning
            team: edge
        - alert: RollcallNodeSlow
          annotations:
            description: It gets no processor for seconds at a time, or its packets get lost.
              Its peers take it for dead then.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallnodeslow
            summary: Node {{ $labels.instance }} is too slow for its peers
          expr: increase(rollcall_process_pauses_total{namespace="ns",job="rc-rollcall"}[10m])
            > 2 or (min_over_time(rollcall_gossip_health_score{namespace="ns",job="rc-rollcall"}[5m])
            > 0 and on (namespace, job, instance) rollcall_gossip_members{namespace="ns",job="rc-rollcall",status="alive"}
            > 1)
          for: 5m
          labels:
            severity: warning
            team: edge
        - alert: RollcallRemovalsPileUp
          annotations:
            description: Keys are made under ever new names. Each removal is remembered for
              24 hours and costs memory.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallremovalspileup
            summary: Node {{ $labels.instance }} remembers {{ $value }} removals
          expr: rollcall_replication_removals{namespace="ns",job="rc-rollcall"} > 500000
          for: 30m
          labels:
            severity: warning
            team: edge
        - alert: RollcallMemoryNearLimit
          annotations:
            description: All nodes hold everything, so the others are near their limits, too.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallmemorynearlimit
            summary: Node {{ $labels.instance }} uses {{ $value | humanize1024 }}B, nearly
              all memory that it may
          expr: process_resident_memory_bytes{namespace="ns",job="rc-rollcall"} > 0.9 * go_gc_gomemlimit_bytes{namespace="ns",job="rc-rollcall"}
            and go_gc_gomemlimit_bytes{namespace="ns",job="rc-rollcall"} < 1e15
          for: 10m
          labels:
            severity: warning
            team: edge
        - alert: RollcallFilesNearLimit
          annotations:
            description: At the limit it accepts no more connections.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallfilesnearlimit
            summary: Node {{ $labels.instance }} has {{ $value }} files open, nearly all that
              it may
          expr: process_open_fds{namespace="ns",job="rc-rollcall"} > 0.8 * process_max_fds{namespace="ns",job="rc-rollcall"}
          for: 5m
          labels:
            severity: warning
            team: edge
        - alert: RollcallGoroutinesLeak
          annotations:
            description: A bug. Memory will follow; a restart helps for a while.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallgoroutinesleak
            summary: Node {{ $labels.instance }} runs {{ $value }} goroutines, more than its
              connections explain
          expr: go_goroutines{namespace="ns",job="rc-rollcall"} > 1000 + 5 * process_open_fds{namespace="ns",job="rc-rollcall"}
          for: 15m
          labels:
            severity: warning
            team: edge
        - alert: RollcallPacketsLost
          annotations:
            description: UDP does not pass between the two. Nodes find out late that others
              are gone, and suspect some that are well.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallpacketslost
            summary: Node {{ $labels.instance }} reaches another one by TCP alone
          expr: increase(rollcall_memberlist_probe_fallbacks_total{namespace="ns",job="rc-rollcall"}[10m])
            > 5
          for: 5m
          labels:
            severity: warning
            team: edge
        - alert: RollcallCertificateExpires
          annotations:
            description: Less than 14 days and less than a fifth of its life are left, so
              whatever should have renewed it has not.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallcertificateexpires
            summary: The certificate of node {{ $labels.instance }} expires in {{ $value |
              humanizeDuration }}
          expr: (rollcall_tls_certificate_expiry_timestamp_seconds{namespace="ns",job="rc-rollcall"}
            - time()) < 14 * 86400 and (rollcall_tls_certificate_expiry_timestamp_seconds{namespace="ns",job="rc-rollcall"}
            - time()) < 0.2 * (rollcall_tls_certificate_expiry_timestamp_seconds{namespace="ns",job="rc-rollcall"}
            - rollcall_tls_certificate_start_timestamp_seconds{namespace="ns",job="rc-rollcall"})
          for: 5m
          labels:
            severity: warning
            team: edge
        - alert: RollcallCertificateExpired
          annotations:
            description: 'Clients refuse it: no heartbeat arrives there. The nodes still replicate.'
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallcertificateexpired
            summary: The certificate of node {{ $labels.instance }} has expired
          expr: rollcall_tls_certificate_expiry_timestamp_seconds{namespace="ns",job="rc-rollcall"}
            - time() <= 0
          labels:
            severity: critical
            team: edge
        - alert: RollcallTLSFilesUnusable
          annotations:
            description: The former ones are still in use, until they expire. A restart would
              fail.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcalltlsfilesunusable
            summary: Node {{ $labels.instance }} cannot use its TLS files
          expr: rollcall_tls_last_reload_success{namespace="ns",job="rc-rollcall"} == 0
          for: 1m
          labels:
            severity: warning
            team: edge
        - alert: RollcallIssuerKeysExpire
          annotations:
            description: Its public keys are good for a week after the last fetch. Then the
              node refuses all tokens of this issuer.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallissuerkeysexpire
            summary: Node {{ $labels.instance }} has not reached the issuer {{ $labels.issuer
              }} for a day
          expr: rollcall_access_issuer_keys_expiry_timestamp_seconds{namespace="ns",job="rc-rollcall"}
            - time() < 6 * 86400
          for: 5m
          labels:
            severity: warning
            team: edge
        - alert: RollcallRulesUnusable
          annotations:
            description: The former rules are still in use. A restart would fail.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallrulesunusable
            summary: Node {{ $labels.instance }} cannot use its rules file
          expr: rollcall_access_last_reload_success{namespace="ns",job="rc-rollcall"} == 0
          for: 1m
          labels:
            severity: warning
            team: edge
    - name: rollcall-agent
      rules:
        - alert: RollcallAgentCannotRegister
          annotations:
            description: Its credentials are refused, no node answers, or a key is taken.
              Its entries expire. Its /status names the cause.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallagentcannotregister
            summary: Agent {{ $labels.instance }} cannot write to the registry
          expr: rollcall_faults{namespace="ns",job="rc-rollcall-agent",kind="register"} >
            0
          for: 3m
          labels:
            severity: warning
            team: edge
        - alert: RollcallAgentSourceUnreachable
          annotations:
            description: Docker, Kubernetes, AWS or its command fails. Entries stay as they
              are, and new hosts get no traffic. Its /status names the cause.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallagentsourceunreachable
            summary: Agent {{ $labels.instance }} cannot find out which hosts there are
          expr: rollcall_faults{namespace="ns",job="rc-rollcall-agent",kind="source"} > 0
          for: 5m
          labels:
            severity: warning
            team: edge
        - alert: RollcallAgentMisconfigured
          annotations:
            description: The service concerned stays as it was, or is not registered. Its
              /status names the cause.
            runbook_url: https://git.example.com/rollcall/blob/main/docs/alerts.md#rollcallagentmisconfigured
            summary: Agent {{ $labels.instance }} cannot use a file, a label or a health check
          expr: rollcall_faults{namespace="ns",job="rc-rollcall-agent",kind=~"config|check"}
            > 0
          for: 5m
          labels:
            severity: warning
            team: edge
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
    release: monitoring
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
      interval: 30s
      scrapeTimeout: 10s
      scheme: https
      tlsConfig:
        insecureSkipVerify: true
      # The alerts ask for this job.
      relabelings:
        - {action: replace, targetLabel: job, replacement: rc-rollcall}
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
        - --endpoints=https://rc-rollcall:4001
        - --cacert=/tls/ca.crt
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
      volumeMounts:
        - {name: tls, mountPath: /tls, readOnly: true}
    - name: read
      image: rollcall:0.1.0
      imagePullPolicy: IfNotPresent
      args:
        - get
        - /_helm-test/host
        - --endpoints=https://rc-rollcall:4001
        - --cacert=/tls/ca.crt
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
      volumeMounts:
        - {name: tls, mountPath: /tls, readOnly: true}
    - name: list
      image: rollcall:0.1.0
      imagePullPolicy: IfNotPresent
      args:
        - ls
        - /_helm-test
        - --endpoints=https://rc-rollcall:4001
        - --cacert=/tls/ca.crt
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
      volumeMounts:
        - {name: tls, mountPath: /tls, readOnly: true}
    - name: watch-its-end
      image: rollcall:0.1.0
      imagePullPolicy: IfNotPresent
      args:
        - watch
        - /_helm-test/host
        - --endpoints=https://rc-rollcall:4001
        - --cacert=/tls/ca.crt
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
      volumeMounts:
        - {name: tls, mountPath: /tls, readOnly: true}
    - name: register-again
      image: rollcall:0.1.0
      imagePullPolicy: IfNotPresent
      args:
        - set
        - /_helm-test/host
        - 10.0.1.2
        - --endpoints=https://rc-rollcall:4001
        - --cacert=/tls/ca.crt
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
      volumeMounts:
        - {name: tls, mountPath: /tls, readOnly: true}
  containers:
    - name: deregister
      image: rollcall:0.1.0
      imagePullPolicy: IfNotPresent
      args:
        - rm
        - /_helm-test/host
        - --endpoints=https://rc-rollcall:4001
        - --cacert=/tls/ca.crt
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
      volumeMounts:
        - {name: tls, mountPath: /tls, readOnly: true}
  volumes:
    - name: tls
      projected:
        defaultMode: 288
        sources:
          - secret:
              name: rollcall-certificate
              items: [{key: ca.crt, path: ca.crt}]
