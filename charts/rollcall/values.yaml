# Default values. A line that begins with "# --" documents the value below it. README.md is generated from these lines
# (make chart CHARTFLAGS=-update). values.schema.json rejects unknown values.

global:
  # -- Image registry for all images, such as a mirror. Overrides the per-image setting
  imageRegistry: ""
  # -- Names of image pull Secrets for all images
  imagePullSecrets: []

# -- For a parent chart's condition. This chart ignores it
enabled: true
# -- Overrides the chart name in object names
nameOverride: ""
# -- Overrides the full object name, which by default is derived from the release name
fullnameOverride: ""
# -- Labels for all objects
commonLabels: {}
# -- Annotations for all objects
commonAnnotations: {}
# -- Extra manifests to deploy. Strings in them are rendered as templates
extraObjects: []

image:
  # -- Image registry for nodes, and by default for load balancers
  registry: ""
  # -- Node image, built from the repository's Dockerfile
  repository: rollcall
  # -- Image tag for nodes, and by default for load balancers. Defaults to the chart's appVersion
  tag: ""
  # -- Image digest (sha256:...). Overrides the tag
  digest: ""
  # -- Image pull policy
  pullPolicy: IfNotPresent

cluster:
  # -- Name of the Secret from "registry init --print-secret", or with cluster.join of the Secret with the join tokens. Without it, the registry is open unless you set tls and access
  existingSecret: ""
  # -- DNS name or IP address at which machines outside Kubernetes reach the nodes' Service, with :PORT if that is not service.port. In a list, the first is for new joins
  address: ""
  # -- Lifetime of the certificates of nodes and joined machines. They renew after a third of it
  certLifetime: 2160h
  # -- Addresses of the nodes of a cluster elsewhere. The chart then installs no nodes, and its pods join with sync-token and balancer-token from the Secret
  join: []

# -- Number of nodes. Every node holds all data, so any node can fail
replicaCount: 3
# -- Cluster name. Nodes with a different name cannot join
clusterName: rollcall
# -- IP family that nodes listen on and advertise: IPv4 or IPv6
ipFamily: IPv4

node:
  # -- Emit a watch event for every heartbeat, as etcd does
  renewalEvents: false
  # -- Maximum request body size in bytes, up to 8388608
  maxBody: 1048576
  # -- Log level: debug, info, warn or error
  logLevel: info
  # -- Log format: json, text or auto
  logFormat: json
  # -- Soft memory limit of the Go runtime (GOMEMLIMIT). auto is 90% of resources.limits.memory. Empty disables it
  goMemLimit: auto
  # -- Extra arguments for "registry serve"
  extraArgs: []
  # -- Extra environment variables
  extraEnv: []
  # -- Extra pod volumes
  extraVolumes: []
  # -- Extra volume mounts
  extraVolumeMounts: []

# The defaults are those of the node, and apply to all nodes. A node with 512Mi runs out of memory
# long before it reaches them: see docs/reference/limits.md.
limits:
  # -- Maximum value size in bytes; 0 allows up to node.maxBody
  value: 0
  # -- Maximum length of a new key in bytes
  key: 4096
  # -- Maximum number of path segments in a new key
  depth: 64
  # -- Maximum number of keys and directories; 0 for no limit
  entries: 2000000
  # -- Directory size at which a client that holds many leases can add no more entries; 0 for no limit
  pool: 50000
  # -- Maximum total size of keys and values in bytes; 0 for no limit
  bytes: 2147483648
  # -- Number of tombstones (removed keys) at which new keys are rejected; 0 for no limit
  removals: 5000000
  # -- Maximum number of open watches; 0 for no limit
  watches: 50000
  # -- Maximum number of open watches per client address; 0 for no limit
  watchesPerClient: 0
  # -- Rate limit in key requests per second per client address. Heartbeats and removals are exempt; 0 for no limit
  rate: 0
  # -- Number of client connections at which idle ones are closed to accept new ones; 0 for no limit
  connections: 65536
  # -- Maximum total size of large responses in flight, in bytes; 0 is a quarter of node.goMemLimit
  answers: 0

ports:
  # -- Container port for clients, probes and metrics
  client: 4001
  # -- Container port for gossip between nodes, TCP and UDP
  gossip: 7946

gossip:
  # -- Name of a Secret with the gossip keys, which are reloaded on change. Overrides the key in cluster.existingSecret. Without either, gossip is not encrypted
  existingSecret: ""
  # -- Key of the key file in that Secret
  secretKey: gossip.keys

# Access control; see docs/reference/access-yaml.md. The chart's own pods get the permissions that they need.
access:
  # -- Issuer of the cluster's service account tokens, from "kubectl get --raw /.well-known/openid-configuration". With cluster.existingSecret, nodes find it themselves. Otherwise it enables access control
  issuer: ""
  # -- The issuer's public keys, from "kubectl get --raw /openid/v1/jwks". If empty, nodes fetch them; an issuer outside the cluster then needs networkPolicy.extraEgress
  keys: ""
  # -- SHA-256 hashes of tokens by name, for clients outside the cluster
  tokens: {}
  # -- Access rules for your clients. In them, the issuer is named kubernetes
  rules: []

# For a release without cluster.existingSecret.
tls:
  # -- Enable TLS on the client port
  enabled: false
  # -- Name of the Secret with the server certificate. With certManager it is created. Defaults to FULLNAME-tls
  existingSecret: ""
  # -- Key of the certificate in that Secret
  certKey: tls.crt
  # -- Key of the private key in that Secret
  keyKey: tls.key
  # -- Key of the client CA in that Secret, such as ca.crt. Enables client certificates (mTLS); empty disables them
  clientCAKey: ""
  # -- Key of the CA in that Secret that the chart's clients use to verify nodes. Empty uses the image's CA bundle
  caKey: ca.crt
  # -- Name of the Secret with the certificate of the chart's clients, for clientCAKey. With certManager it is created. Defaults to FULLNAME-client
  clientSecret: ""
  certManager:
    # -- Issue the certificates with cert-manager
    enabled: false
    # -- issuerRef of the Certificate: name, kind, group
    issuerRef: {}
    # -- Certificate lifetime
    duration: 2160h
    # -- How long before expiry to renew the certificate
    renewBefore: 720h
    # -- Extra DNS names for the certificate
    extraDnsNames: []

persistence:
  # -- Give each node a persistent volume for --data-dir. Otherwise it uses an emptyDir, which is deleted with the pod
  enabled: true
  # -- Volume size. See docs/guides/kubernetes.md to resize it later
  size: 1Gi
  # -- Storage class. Empty uses the cluster's default
  storageClass: ""
  # -- Access modes
  accessModes: [ReadWriteOnce]
  # -- PVC annotations
  annotations: {}
  # -- PVC retention policy when the chart is uninstalled: Retain or Delete
  whenDeleted: Retain
  # -- PVC retention policy on scale-down: Retain or Delete
  whenScaled: Retain

# -- Resource requests and limits of a node. The requests carry 1,000 hosts through a restart of all nodes
resources:
  requests: {cpu: 100m, memory: 256Mi}
  limits: {cpu: "2", memory: 512Mi}

service:
  # -- Type of the client Service
  type: ClusterIP
  # -- Service port
  port: 4001
  # -- Port on each machine, for the types NodePort and LoadBalancer. With 0, Kubernetes chooses another at each installation
  nodePort: 0
  # -- Service annotations
  annotations: {}
  # -- Cluster or Local. Local routes in-cluster clients only to nodes on the same machine
  internalTrafficPolicy: Cluster
  # -- Cluster or Local, for the types NodePort and LoadBalancer
  externalTrafficPolicy: Cluster
  # -- CIDRs that may reach a Service of type LoadBalancer
  loadBalancerSourceRanges: []

serviceAccount:
  # -- Create a service account. It needs no RBAC permissions
  create: true
  # -- Service account name. Defaults to the full name
  name: ""
  # -- Service account annotations
  annotations: {}

# -- Labels for node pods
podLabels: {}
# -- Annotations for node pods
podAnnotations: {}
# -- Security context of node pods
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
# -- Security context of all containers
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
# -- Priority class of node pods
priorityClassName: ""
# -- Node selector of node pods
nodeSelector: {}
# -- Tolerations of node pods
tolerations: []
# -- Affinity of node pods
affinity: {}

spread:
  # -- Topology spread across zones: ScheduleAnyway, DoNotSchedule, or "" to disable it
  zone: ScheduleAnyway
  # -- Topology spread across machines: ScheduleAnyway, DoNotSchedule, or "" to disable it
  host: ScheduleAnyway

podDisruptionBudget:
  # -- Create a PodDisruptionBudget for nodes. Has no effect with one replica
  enabled: true
  # -- Maximum number of nodes evicted at a time
  maxUnavailable: 1

probes:
  # -- Timing of the startup probe (/livez)
  startup: {periodSeconds: 1, timeoutSeconds: 2, failureThreshold: 60}
  # -- Timing of the liveness probe (/livez), which never depends on other nodes
  liveness: {periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 3}
  # -- Timing of the readiness probe (/readyz)
  readiness: {periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 2}

# -- Seconds between a node's removal from the Service and SIGTERM, so that clients can fail over
preStopSeconds: 5
# -- Grace period for preStop and the node's shutdown, which takes up to 10 seconds
terminationGracePeriodSeconds: 30

networkPolicy:
  # -- Create NetworkPolicies that allow only the traffic listed here, and gossip only between this release's nodes
  enabled: true
  # -- NetworkPolicy peers that may reach the client port. By default, everybody may with cluster.existingSecret, and otherwise the pods of the namespace
  clients: null
  # -- NetworkPolicy peers that may scrape metrics. This is also the client port
  monitoring: []
  # -- Extra egress rules for nodes. By default they reach only DNS, each other and, where they need them, the ports of the Kubernetes API and of HTTPS
  extraEgress: []

metrics:
  serviceMonitor:
    # -- Create a ServiceMonitor for the Prometheus Operator
    enabled: false
    # -- Labels that Prometheus selects the ServiceMonitor by
    labels: {}
    # -- Scrape interval
    interval: 15s
    # -- Scrape timeout
    scrapeTimeout: 10s
    # -- TLS settings for scrapes, used with cluster.existingSecret or tls.enabled
    tlsConfig: {insecureSkipVerify: true}
  prometheusRule:
    # -- Create a PrometheusRule with the alerts in files/alerts.yaml, scoped to this release
    enabled: false
    # -- Labels that Prometheus selects the PrometheusRule by
    labels: {}
    # -- Base URL for runbook links (docs/alerts.md#NAME): the URL of a copy of the repository
    runbookBase: ""
    # -- Labels for all alerts
    alertLabels: {}
    # -- Names of alerts to disable
    disabled: []
  dashboards:
    # -- Create a ConfigMap for each Grafana dashboard in dashboards/
    enabled: false
    # -- Labels that the Grafana sidecar selects the ConfigMaps by
    labels: {grafana_dashboard: "1"}
    # -- ConfigMap annotations, such as the Grafana folder
    annotations: {}

balancer:
  # -- Run HAProxy with an lbsync sidecar
  enabled: false
  image:
    # -- Image registry for load balancers. Defaults to image.registry, unless the repository has a different path than image.repository, such as acme/balancer
    registry: ""
    # -- Load balancer image with HAProxy and the registry binary: the "balancer" stage of the Dockerfile
    repository: rollcall-balancer
    # -- Image tag. Defaults to image.tag
    tag: ""
    # -- Image digest (sha256:...). Overrides the tag
    digest: ""
    # -- Image pull policy
    pullPolicy: IfNotPresent
  # -- Number of load balancers
  replicaCount: 2
  # -- Services to load-balance, as in lbsync.yaml. With cluster.existingSecret, they add to /services/*, and this default is ignored unless it is the defaultService
  services:
    frontends: {prefix: /frontends, port: 8080}
  # -- Service for requests whose Host header matches no route and no other service. Empty is web with cluster.existingSecret, and otherwise frontends
  defaultService: ""
  # -- Repeat GET, HEAD and OPTIONS at another host if one closes the connection or answers 502 to 504. With cluster.existingSecret, only as retryOn: unavailable does
  retry: true
  # -- Replaces retry, and repeats no request that may have harmed a host: unavailable (recommended) or connect, as retry_on in lbsync.yaml
  retryOn: ""
  # -- Lower the weight of a host that fails far more requests than the others (recommended), as outlier_detection in lbsync.yaml. By default it is on only with cluster.existingSecret
  outlierDetection: null
  # -- CIDRs of a CDN or ingress in front. Hosts get its X-Forwarded-For, and no other client's. Empty trusts nobody with cluster.existingSecret, and otherwise everybody
  trustedProxies: []
  # -- Which proxies pass on the visitor's address, as `registry join --real-ip`: proxy-protocol=NETWORKS, HEADER=NETWORKS or none. Hosts get only that address
  realIP: ""
  # -- Which domains and services routes may publish, as in lbsync.yaml. A rule with from_hosts lets annotated Services create routes. Empty turns routes off
  routes:
    - {domains: ["*"], services: ["*"]}
  # -- Custom haproxy.cfg, rendered as a template. It needs the stats socket /run/rollcall/admin.sock, level admin. Empty routes by Host header
  haproxyConfig: ""
  # -- Maximum connections per HAProxy. HAProxy needs slightly more than two file descriptors for each, and does not start without them
  maxConnections: 8000
  # -- Seconds for in-flight requests to finish when a load balancer shuts down
  drainSeconds: 30
  # -- Run a pod that deregisters the load balancers of deleted pods, so that drains do not wait for them. It may get pods in the namespace, and uses balancer.lbsync.resources
  forgetDeletedPods: true
  ports:
    # -- Container port of HAProxy
    http: 8080
    # -- Container port for lbsync's metrics, probes, status and feeds. With cluster.existingSecret it is on loopback, and 4004 has the metrics
    status: 4002
  service:
    # -- Type of the Service in front of the load balancers
    type: ClusterIP
    # -- Service port for HTTP. With cluster.existingSecret, 443 serves HTTPS
    port: 80
    # -- Service annotations
    annotations: {}
    # -- Cluster or Local, for the types NodePort and LoadBalancer. Local preserves the client IP
    externalTrafficPolicy: Cluster
    # -- CIDRs that may reach a Service of type LoadBalancer
    loadBalancerSourceRanges: []
  # -- Resource requests and limits of HAProxy
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {cpu: "2", memory: 512Mi}
  lbsync:
    # -- Resource requests and limits of lbsync
    resources:
      requests: {cpu: 50m, memory: 64Mi}
      limits: {cpu: "1", memory: 256Mi}
    # -- Extra top-level keys for lbsync.yaml, such as timing
    extraConfig: {}
  podDisruptionBudget:
    # -- Create a PodDisruptionBudget for load balancers. Has no effect with one replica
    enabled: true
    # -- Maximum number of load balancers evicted at a time
    maxUnavailable: 1
  networkPolicy:
    # -- NetworkPolicy peers that may reach HAProxy. Empty admits everybody
    clients: []
  # -- Labels for load balancer pods
  podLabels: {}
  # -- Annotations for load balancer pods
  podAnnotations: {}
  # -- Priority class of load balancer pods
  priorityClassName: ""
  # -- Node selector of load balancer pods
  nodeSelector: {}
  # -- Tolerations of load balancer pods
  tolerations: []
  # -- Affinity of load balancer pods
  affinity: {}

endpointSync:
  # -- Register the pods of every Service that has the label rollcall.service. Scheduled on the same machines as node pods may use
  enabled: false
  # -- Namespace of those Services. Empty is the release's namespace, * is all namespaces
  namespace: ""
  # -- With cluster.existingSecret, the services that the access rules let it register pods in. Empty is all. With cluster.join, its token names them instead
  services: []
  # -- Name of this Kubernetes cluster, if several write to one registry. Keys become GROUP.POD.NAMESPACE
  group: ""
  # -- Number of replicas. Only one writes at a time
  replicaCount: 2
  # -- Resource requests and limits of each replica
  resources:
    requests: {cpu: 10m, memory: 48Mi}
    limits: {cpu: "1", memory: 256Mi}

backup:
  # -- Create a CronJob that writes backups to a volume
  enabled: false
  # -- Cron schedule, in the cluster's time zone
  schedule: "17 3 * * *"
  # -- Number of backups to keep
  keep: 7
  # -- Timeout of a backup in seconds
  timeoutSeconds: 600
  # -- Name of an existing PVC for backups. Empty creates one, which is kept on uninstall
  existingClaim: ""
  # -- Size of the created PVC
  size: 1Gi
  # -- Storage class of the created PVC. Empty uses the cluster's default
  storageClass: ""
  # -- Access modes of the created PVC
  accessModes: [ReadWriteOnce]
  # -- Annotations of the created PVC
  annotations: {}
  # -- Resource requests and limits of a backup pod
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {cpu: "1", memory: 128Mi}
  # -- Labels for backup pods
  podLabels: {}
  # -- Annotations for backup pods
  podAnnotations: {}
  # -- Node selector of backup pods
  nodeSelector: {}
  # -- Tolerations of backup pods
  tolerations: []

tests:
  # -- Create the "helm test" pod, which registers a key, reads it, and waits for it to expire
  enabled: true
