# Values of the chart. A line that begins with "# --" describes the value below it; README.md is made from these lines
# (make chart CHARTFLAGS=-update), and values.schema.json refuses every other name.

global:
  # -- Registry that replaces the one of every image, for mirrors
  imageRegistry: ""
  # -- Names of pull secrets for every image
  imagePullSecrets: []

# -- Replaces the chart's name in the names of objects
nameOverride: ""
# -- Replaces the whole name of objects, which is else made from the release's name
fullnameOverride: ""
# -- Labels for every object
commonLabels: {}
# -- Annotations for every object
commonAnnotations: {}
# -- More objects, each a manifest; strings in them are templates
extraObjects: []

image:
  # -- Registry of the node's image, and by default of the balancer's
  registry: ""
  # -- Name of the node's image. It is built by the Dockerfile of the repository
  repository: rollcall
  # -- Tag; empty is the chart's appVersion
  tag: ""
  # -- Digest, sha256:...; wins over the tag
  digest: ""
  # -- When the kubelet pulls it
  pullPolicy: IfNotPresent

# -- Number of nodes. Each holds everything, so any one may go
replicaCount: 3
# -- Name of the cluster. Nodes of another are kept out
clusterName: rollcall
# -- Family of the addresses that nodes listen on and tell each other: IPv4 or IPv6
ipFamily: IPv4

node:
  # -- Make each heartbeat an event, to the letter as etcd
  renewalEvents: false
  # -- Largest request body in bytes, up to 8388608
  maxBody: 1048576
  # -- Least level to log: debug, info, warn or error
  logLevel: info
  # -- Form of the log: json, text or auto
  logFormat: json
  # -- Memory at which Go's collector works harder (GOMEMLIMIT); some nine tenths of resources.limits.memory. Empty is none
  goMemLimit: 460MiB
  # -- More arguments of "registry serve"
  extraArgs: []
  # -- More environment variables
  extraEnv: []
  # -- More volumes of the pod
  extraVolumes: []
  # -- More mounts of the container
  extraVolumeMounts: []

# The names are those of docs/limits.md, the numbers the node's own. They are the same for all nodes. 512Mi of memory are full
# long before: count 400 bytes for an entry beside its key and value.
limits:
  # -- Largest value in bytes; 0 is what node.maxBody permits
  value: 0
  # -- Longest new key in bytes
  key: 4096
  # -- Most segments of a new key
  depth: 64
  # -- Most keys and directories; 0 for no limit
  entries: 2000000
  # -- Entries in a directory at which a client that holds many leases adds no more; 0 for no limit
  pool: 50000
  # -- Most bytes of all keys and values; 0 for no limit
  bytes: 2147483648
  # -- Removed keys remembered at which no new keys are made; 0 for no limit
  removals: 5000000
  # -- Most watches that wait; 0 for no limit
  watches: 50000
  # -- Most watches of one client address that wait; 0 for no limit
  watchesPerClient: 0
  # -- Requests for keys a second and client address; heartbeats and removals go on above it; 0 for no limit
  rate: 0
  # -- Open connections of clients at which idle ones are closed for new ones; 0 for no limit
  connections: 65536
  # -- Most bytes of large answers that are being sent; 0 is a quarter of node.goMemLimit
  answers: 0

ports:
  # -- Port of the container for clients, probes and metrics
  client: 4001
  # -- Port of the container for other nodes, TCP and UDP
  gossip: 7946

gossip:
  # -- Name of a secret with the keys for gossip. Without one gossip is not encrypted. The file is read again when it changes
  existingSecret: ""
  # -- Key in that secret that holds the key file
  secretKey: gossip.keys

# Who may do what, see docs/access.md. The chart's own pods get what they need.
access:
  # -- The issuer of the cluster's service account tokens, as "kubectl get --raw /.well-known/openid-configuration" shows it. It switches rules on; empty lets everybody do everything
  issuer: ""
  # -- Its public keys, as "kubectl get --raw /openid/v1/jwks" shows them. Empty has the nodes ask the issuer; one outside of the cluster needs networkPolicy.extraEgress
  keys: ""
  # -- SHA-256 of tokens by name, for clients outside of the cluster
  tokens: {}
  # -- Rules for your clients. The issuer's name in them is kubernetes
  rules: []

tls:
  # -- Serve clients by TLS
  enabled: false
  # -- Name of the secret with the certificate. With certManager it is made; empty is FULLNAME-tls
  existingSecret: ""
  # -- Key in that secret that holds the certificate
  certKey: tls.crt
  # -- Key in that secret that holds its private key
  keyKey: tls.key
  # -- Ask clients for a certificate of this authority: a key in the secret, such as ca.crt. Empty asks for none
  clientCAKey: ""
  # -- Key in the secret with the authority of the nodes' certificate, which the chart's clients trust. Empty trusts the image's
  caKey: ca.crt
  # -- Name of a secret with the certificate that these show to nodes with a clientCAKey. With certManager it is made; empty is FULLNAME-client
  clientSecret: ""
  certManager:
    # -- Have cert-manager make the certificate
    enabled: false
    # -- The issuer, as in a Certificate: name, kind, group
    issuerRef: {}
    # -- How long a certificate is good
    duration: 2160h
    # -- How long before its end it is renewed
    renewBefore: 720h
    # -- More DNS names for it
    extraDnsNames: []

persistence:
  # -- Give each node a volume for --data-dir. Without it an emptyDir is used, which ends with the pod
  enabled: true
  # -- Size of the volume. docs/kubernetes.md says how to change it later
  size: 1Gi
  # -- Storage class; empty is the cluster's default
  storageClass: ""
  # -- Access modes
  accessModes: [ReadWriteOnce]
  # -- Annotations of the claims
  annotations: {}
  # -- What becomes of the claims when the chart goes: Retain or Delete
  whenDeleted: Retain
  # -- What becomes of the claims of nodes that are scaled away: Retain or Delete
  whenScaled: Retain

# -- Requests and limits of a node
resources:
  requests: {cpu: 100m, memory: 256Mi}
  limits: {cpu: "2", memory: 512Mi}

service:
  # -- Type of the service for clients
  type: ClusterIP
  # -- Its port
  port: 4001
  # -- Its annotations
  annotations: {}
  # -- Cluster or Local: whether clients inside the cluster reach nodes on other machines
  internalTrafficPolicy: Cluster
  # -- Cluster or Local, for the types NodePort and LoadBalancer
  externalTrafficPolicy: Cluster
  # -- Where a LoadBalancer may be reached from, as CIDRs
  loadBalancerSourceRanges: []

serviceAccount:
  # -- Make a service account. It needs no rights
  create: true
  # -- Its name; empty is the full name
  name: ""
  # -- Its annotations
  annotations: {}

# -- Labels of the nodes' pods
podLabels: {}
# -- Annotations of the nodes' pods
podAnnotations: {}
# -- Security of the nodes' pods
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
# -- Security of every container
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
# -- Priority class of the nodes' pods
priorityClassName: ""
# -- Labels that a machine must have for nodes
nodeSelector: {}
# -- Taints that nodes bear
tolerations: []
# -- Affinity of the nodes' pods
affinity: {}

spread:
  # -- Spread nodes over zones: ScheduleAnyway, DoNotSchedule or "" for not at all
  zone: ScheduleAnyway
  # -- Spread nodes over machines: ScheduleAnyway, DoNotSchedule or "" for not at all
  host: ScheduleAnyway

podDisruptionBudget:
  # -- Let only so many nodes be evicted at a time. Without effect for one node
  enabled: true
  # -- How many
  maxUnavailable: 1

probes:
  # -- Timing of the startup probe, which asks /livez
  startup: {periodSeconds: 1, timeoutSeconds: 2, failureThreshold: 60}
  # -- Timing of the liveness probe, which asks /livez; that never depends on other nodes
  liveness: {periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 3}
  # -- Timing of the readiness probe, which asks /readyz
  readiness: {periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 2}

# -- Seconds between the moment a node leaves its service and SIGTERM, in which clients go elsewhere
preStopSeconds: 5
# -- Seconds for preStop and the node's own stop, which takes up to 10
terminationGracePeriodSeconds: 30

networkPolicy:
  # -- Let in only what is listed here. Gossip comes from the chart's own nodes alone
  enabled: true
  # -- Who may reach the client port, as peers of a NetworkPolicy. Without access.issuer the client port has no authentication. For hosts outside of the cluster add an ipBlock
  clients:
    - podSelector: {}
  # -- Who may read metrics, as peers of a NetworkPolicy. It is the same port as that of clients
  monitoring: []
  # -- More rules for what nodes may reach. Without more they reach DNS and each other
  extraEgress: []

metrics:
  serviceMonitor:
    # -- Make a ServiceMonitor for Prometheus' operator
    enabled: false
    # -- Its labels, by which Prometheus selects it
    labels: {}
    # -- How often to scrape
    interval: 15s
    # -- Time-out of a scrape
    scrapeTimeout: 10s
    # -- TLS settings of a scrape, for tls.enabled
    tlsConfig: {insecureSkipVerify: true}
  prometheusRule:
    # -- Make a PrometheusRule with the alerts of files/alerts.yaml, bound to this release
    enabled: false
    # -- Its labels, by which Prometheus selects it
    labels: {}
    # -- What to put in front of a runbook's link, which is docs/alerts.md#NAME: the URL of a copy of the repository
    runbookBase: ""
    # -- Labels for every alert
    alertLabels: {}
    # -- Names of alerts to leave out
    disabled: []
  dashboards:
    # -- Make a ConfigMap for each file in dashboards/
    enabled: false
    # -- Its labels, by which Grafana's sidecar finds it
    labels: {grafana_dashboard: "1"}
    # -- Its annotations, such as the folder
    annotations: {}

balancer:
  # -- Run HAProxy with lbsync beside it
  enabled: false
  image:
    # -- Registry of the balancer's image. Empty is image.registry, unless the repository has another path than image.repository, such as acme/balancer
    registry: ""
    # -- Name of the balancer's image, which holds HAProxy and the command: the stage "balancer" of the Dockerfile
    repository: rollcall-balancer
    # -- Tag; empty is the chart's appVersion
    tag: ""
    # -- Digest, sha256:...; wins over the tag
    digest: ""
    # -- When the kubelet pulls it
    pullPolicy: IfNotPresent
  # -- Number of balancers
  replicaCount: 2
  # -- The services that are balanced, as in lbsync.yaml
  services:
    frontends: {prefix: /frontends, port: 8080}
  # -- The service that requests without a Host of another one go to
  defaultService: frontends
  # -- Your haproxy.cfg, a template with the stats socket /run/rollcall/admin.sock, level admin. Empty sends requests to the service of their Host
  haproxyConfig: ""
  # -- Connections that a HAProxy takes at most. It needs some more than two open files for each, and does not start without
  maxConnections: 8000
  # -- Seconds for running requests at the end of a balancer
  drainSeconds: 30
  # -- Run a pod that forgets the balancers of deleted pods, so that no drain waits for them. It may get pods in the namespace, and has the resources of lbsync
  forgetDeletedPods: true
  ports:
    # -- Port of the container that HAProxy listens on
    http: 8080
    # -- Port of the container with lbsync's metrics, probes, status and feeds
    status: 4002
  service:
    # -- Type of the service in front of the balancers
    type: ClusterIP
    # -- Its port
    port: 80
    # -- Its annotations
    annotations: {}
    # -- Cluster or Local, for the types NodePort and LoadBalancer; Local keeps the address of the client
    externalTrafficPolicy: Cluster
    # -- Where a LoadBalancer may be reached from, as CIDRs
    loadBalancerSourceRanges: []
  # -- Requests and limits of HAProxy
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {cpu: "2", memory: 512Mi}
  lbsync:
    # -- Requests and limits of lbsync
    resources:
      requests: {cpu: 50m, memory: 64Mi}
      limits: {cpu: "1", memory: 256Mi}
    # -- More top-level keys of lbsync.yaml, such as timing
    extraConfig: {}
  podDisruptionBudget:
    # -- Let only so many balancers be evicted at a time. Without effect for one balancer
    enabled: true
    # -- How many
    maxUnavailable: 1
  networkPolicy:
    # -- Who may reach HAProxy, as peers of a NetworkPolicy
    clients:
      - ipBlock: {cidr: 0.0.0.0/0}
      - ipBlock: {cidr: "::/0"}
  # -- Labels of the balancers' pods
  podLabels: {}
  # -- Annotations of the balancers' pods
  podAnnotations: {}
  # -- Priority class of the balancers' pods
  priorityClassName: ""
  # -- Labels that a machine must have for balancers
  nodeSelector: {}
  # -- Taints that balancers bear
  tolerations: []
  # -- Affinity of the balancers' pods
  affinity: {}

endpointSync:
  # -- Keep the pods of each Service with the label rollcall.service in the registry. It runs on the machines that nodes may use
  enabled: false
  # -- Namespace of these Services; empty is that of the release, * is all
  namespace: ""
  # -- A name for this cluster, if several write to one registry. Keys become GROUP.POD.NAMESPACE
  group: ""
  # -- Number of its pods. One of them writes
  replicaCount: 2
  # -- Requests and limits of each
  resources:
    requests: {cpu: 10m, memory: 48Mi}
    limits: {cpu: "1", memory: 256Mi}

backup:
  # -- Make a backup regularly, by a CronJob that writes to a volume
  enabled: false
  # -- When, as cron has it, in the time zone of the cluster
  schedule: "17 3 * * *"
  # -- How many backups the volume keeps
  keep: 7
  # -- Seconds that one may take
  timeoutSeconds: 600
  # -- Name of a claim for the backups. Empty makes one, which stays when the chart goes
  existingClaim: ""
  # -- Size of the claim that is made
  size: 1Gi
  # -- Its storage class; empty is the cluster's default
  storageClass: ""
  # -- Its access modes
  accessModes: [ReadWriteOnce]
  # -- Its annotations
  annotations: {}
  # -- Requests and limits of a backup
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {cpu: "1", memory: 128Mi}
  # -- Labels of its pods
  podLabels: {}
  # -- Annotations of its pods
  podAnnotations: {}
  # -- Labels that a machine must have for it
  nodeSelector: {}
  # -- Taints that it bears
  tolerations: []

tests:
  # -- Make the pod of "helm test", which registers a key, reads it, and waits until its lease ends
  enabled: true
