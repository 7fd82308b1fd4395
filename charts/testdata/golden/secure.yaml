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
        - {port: 4001, protocol: TCP}
    # The CA for HTTPS, and the cluster's API at the ports of the usual distributions. A chart does not know their addresses.
    - ports:
        - {port: 443, protocol: TCP}
        - {port: 6443, protocol: TCP}
        - {port: 8443, protocol: TCP}
        - {port: 16443, protocol: TCP}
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
# Source: rollcall/templates/access.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: rc-rollcall-access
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
  access.yaml: |
    issuers:
      kubernetes:
        audience: rollcall
        ca: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt
        keys: https://kubernetes.default.svc/openid/v1/jwks
        token_file: /var/run/secrets/kubernetes.io/serviceaccount/token
        type: kubernetes
    rules:
    - enrolled: node
      role: admin
    - enrolled: host
      keys:
      - /services/{service}/{instance}
      own_address: true
      role: host
      routes: true
    - enrolled: host
      keys:
      - /_drain/services/{service}/~*
      role: host
    - enrolled: balancer
      role: balancer
    - enrolled: admin
      role: admin
    - enrolled: reader
      role: reader
    - claims:
        kubernetes.io:
          namespace: ns
          pod:
            name: rc-rollcall-balancer-*
          serviceaccount:
            name: rc-rollcall
      https_keys: true
      issuer: kubernetes
      role: balancer
    - claims:
        kubernetes.io:
          namespace: ns
          pod:
            name: rc-rollcall-backup-*
          serviceaccount:
            name: rc-rollcall
      issuer: kubernetes
      role: reader
      secrets: true
    - claims:
        kubernetes.io:
          namespace: ns
          pod:
            name: rc-rollcall-test
          serviceaccount:
            name: rc-rollcall
      issuer: kubernetes
      keys:
      - /_helm-test/host
      role: host
    - claims:
        kubernetes.io:
          namespace: ns
          serviceaccount:
            name: rc-rollcall-sync
      issuer: kubernetes
      keys:
      - /_hooks/[^@]*
      - /services/[^_]*/*.ns
      - /_drain/services/[^_]*/*.ns
      role: host
      routes: true
    - claims:
        kubernetes.io:
          namespace: ns
          serviceaccount:
            name: rc-rollcall-forget
      issuer: kubernetes
      keys:
      - /_lbsync/*/rc-rollcall-balancer-*
      role: balancer
    tokens: {}
  # Commands in a node's pod use its certificate.
  client.yaml: |
    endpoints: ["https://localhost:4001"]
    cacert: /cluster/ca.pem
    cert: /data/tls/cert.pem
    key: /data/tls/key.pem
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
    endpoints:
    - https://rc-rollcall:4001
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
    token_file: /token/token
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
# Source: rollcall/templates/backup.yaml
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: rc-rollcall-backup
  namespace: "ns"
  labels:
    app.kubernetes.io/component: backup
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes:
    - ReadWriteOnce
  resources:
    requests:
      storage: 1Gi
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
  type: LoadBalancer
  internalTrafficPolicy: Cluster
  externalTrafficPolicy: Cluster
  selector:
    app.kubernetes.io/name: "rollcall"
    app.kubernetes.io/instance: "rc"
    app.kubernetes.io/component: node
  ports:
    - {name: client, port: 4001, targetPort: client, protocol: TCP, nodePort: 30401}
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
        checksum/config: f214a13e194f00772c74a2c570d80b81b24837f32377957b7b1590f9db2eb2bb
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
              true >/var/lib/rollcall/starting
              ln -sf /tls/ca.crt /run/rollcall/ca.pem
              mkdir -p /run/rollcall/https/certs
              true >>/run/rollcall/https/challenges.map
              true >>/run/rollcall/https/redirects.map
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
          command: [registry, lbsync, --config=/config/lbsync.yaml, --adopt, --log-format=json, "--monitoring-listen=0.0.0.0:4004"]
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
            - {name: tls, mountPath: /tls, readOnly: true}
            - {name: token, mountPath: /token, readOnly: true}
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
        - name: tls
          projected:
            defaultMode: 288
            sources:
              - secret:
                  name: "rollcall"
                  items: [{key: ca.pem, path: ca.crt}]
        - name: token
          projected:
            defaultMode: 288
            sources:
              - serviceAccountToken: {audience: rollcall, path: token, expirationSeconds: 3600}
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
      containers:
        - name: sync
          image: rollcall:0.3.0
          imagePullPolicy: IfNotPresent
          args:
            - hooks
            - --kubernetes=ns
            - --metrics-listen=0.0.0.0:4003
            - --metrics-only
            - --endpoints=https://rc-rollcall:4001
            - --cacert=/tls/ca.crt
            - --token-file=/token/token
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
            - {name: tls, mountPath: /tls, readOnly: true}
            - {name: token, mountPath: /token, readOnly: true}
      volumes:
        - {"name":"kubernetes","projected":{"sources":[{"serviceAccountToken":{"expirationSeconds":3600,"path":"token"}},{"configMap":{"name":"kube-root-ca.crt"}}]}}
        - name: tls
          projected:
            defaultMode: 288
            sources:
              - secret:
                  name: "rollcall"
                  items: [{key: ca.pem, path: ca.crt}]
        - name: token
          projected:
            defaultMode: 288
            sources:
              - serviceAccountToken: {audience: rollcall, path: token, expirationSeconds: 3600}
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
            - --metrics-only
            - --endpoints=https://rc-rollcall:4001
            - --cacert=/tls/ca.crt
            - --token-file=/token/token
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
            - {name: tls, mountPath: /tls, readOnly: true}
            - {name: token, mountPath: /token, readOnly: true}
      volumes:
        - {"name":"kubernetes","projected":{"sources":[{"serviceAccountToken":{"expirationSeconds":3600,"path":"token"}},{"configMap":{"name":"kube-root-ca.crt"}},{"downwardAPI":{"items":[{"fieldRef":{"fieldPath":"metadata.namespace"},"path":"namespace"}]}}]}}
        - name: tls
          projected:
            defaultMode: 288
            sources:
              - secret:
                  name: "rollcall"
                  items: [{key: ca.pem, path: ca.crt}]
        - name: token
          projected:
            defaultMode: 288
            sources:
              - serviceAccountToken: {audience: rollcall, path: token, expirationSeconds: 3600}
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
      # A selector cannot change, so no tool can restart these nodes as open ones on the same volumes.
      rollcall-secure: "true"
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  template:
    metadata:
      labels:
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: rc
        app.kubernetes.io/name: rollcall
        rollcall-secure: "true"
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
            - --advertise=https://$(POD_NAME).rc-rollcall-headless.ns.svc:4001
            - --gossip-listen=0.0.0.0:7946
            - --gossip-advertise=$(POD_IP):7946
            - --join=$(JOIN)
            - --shared-url=https://registry.example.com:4001,https://rc-rollcall.ns.svc:4001,https://rc-rollcall.ns.svc.cluster.local:4001,https://rc-rollcall.ns:4001,https://rc-rollcall:4001
            - --tls-client-ca=/cluster/ca.pem
            - --ca-key=/cluster/ca.key
            - --cert-lifetime=2160h
            - --secret-prefix=/creds
            - --default-service=web
            - --gossip-key-file=/cluster/gossip.keys
            - --access=/access/access.yaml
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
            - {name: ROLLCALL_CLIENT_CONFIG, value: /access/client.yaml}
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
            - {name: cluster, mountPath: /cluster, readOnly: true}
            # The node's own key stays off the volume and its snapshots.
            - {name: identity, mountPath: /data/tls}
            - {name: access, mountPath: /access, readOnly: true}
            - {name: kubernetes, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      volumes:
        - name: cluster
          secret:
            defaultMode: 288
            items:
            - key: ca.pem
              path: ca.pem
            - key: ca.key
              path: ca.key
            - key: gossip.keys
              path: gossip.keys
            secretName: rollcall
        - emptyDir:
            medium: Memory
            sizeLimit: 4Mi
          name: identity
        - configMap:
            name: rc-rollcall-access
          name: access
        - name: kubernetes
          projected:
            sources:
            - serviceAccountToken:
                expirationSeconds: 3600
                path: token
            - configMap:
                name: kube-root-ca.crt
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
# Source: rollcall/templates/backup.yaml
# Many clusters make a volume only for its first pod, and "helm install --wait" waits for that. This pod only mounts it.
apiVersion: batch/v1
kind: Job
metadata:
  name: rc-rollcall-backup-906e8e3f
  namespace: "ns"
  labels:
    app.kubernetes.io/component: backup-volume
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
spec:
  template:
    metadata:
      annotations: {}
      labels:
        app.kubernetes.io/component: backup-volume
        app.kubernetes.io/instance: rc
        app.kubernetes.io/name: rollcall
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - version
        env:
        - name: ROLLCALL_ROUNDS
          value: "15"
        image: rollcall:0.3.0
        imagePullPolicy: IfNotPresent
        name: backup
        resources:
          limits:
            cpu: "1"
            memory: 128Mi
          requests:
            cpu: 50m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /backups
          name: backups
        - mountPath: /tls
          name: tls
          readOnly: true
        - mountPath: /token
          name: token
          readOnly: true
      enableServiceLinks: false
      restartPolicy: Never
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: rc-rollcall
      volumes:
      - name: backups
        persistentVolumeClaim:
          claimName: rc-rollcall-backup
      - name: tls
        projected:
          defaultMode: 288
          sources:
          - secret:
              items:
              - key: ca.pem
                path: ca.crt
              name: rollcall
      - name: token
        projected:
          defaultMode: 288
          sources:
          - serviceAccountToken:
              audience: rollcall
              expirationSeconds: 3600
              path: token
---
# Source: rollcall/templates/backup.yaml
apiVersion: batch/v1
kind: CronJob
metadata:
  name: rc-rollcall-backup
  namespace: "ns"
  labels:
    app.kubernetes.io/component: backup
    app.kubernetes.io/instance: rc
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/part-of: rollcall
    app.kubernetes.io/version: 0.3.0
    helm.sh/chart: rollcall-0.3.0
spec:
  schedule: "17 3 * * *"
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 3600
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 3
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 600
      template:
        metadata:
          labels:
            app.kubernetes.io/component: backup
            app.kubernetes.io/instance: rc
            app.kubernetes.io/name: rollcall
        spec:
          restartPolicy: Never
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
          containers:
            - name: backup
              image: rollcall:0.3.0
              imagePullPolicy: IfNotPresent
              args:
                - backup
                - --keep=7
                - /backups
                - --endpoints=https://rc-rollcall:4001
                - --cacert=/tls/ca.crt
                - --token-file=/token/token
              env: [{name: ROLLCALL_ROUNDS, value: "15"}]
              securityContext:
                allowPrivilegeEscalation: false
                capabilities:
                  drop:
                  - ALL
                readOnlyRootFilesystem: true
              resources:
                limits:
                  cpu: "1"
                  memory: 128Mi
                requests:
                  cpu: 50m
                  memory: 64Mi
              volumeMounts:
                - {name: backups, mountPath: /backups}
                - {name: tls, mountPath: /tls, readOnly: true}
                - {name: token, mountPath: /token, readOnly: true}
          volumes:
            - name: backups
              persistentVolumeClaim: {claimName: rc-rollcall-backup}
            - name: tls
              projected:
                defaultMode: 288
                sources:
                  - secret:
                      name: "rollcall"
                      items: [{key: ca.pem, path: ca.crt}]
            - name: token
              projected:
                defaultMode: 288
                sources:
                  - serviceAccountToken: {audience: rollcall, path: token, expirationSeconds: 3600}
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
      scheme: https
      tlsConfig:
        insecureSkipVerify: true
      # The alerts expect this job name.
      relabelings:
        - {action: replace, targetLabel: job, replacement: rc-rollcall}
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
        - --endpoints=https://rc-rollcall:4001
        - --cacert=/tls/ca.crt
        - --token-file=/token/token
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
        - {name: token, mountPath: /token, readOnly: true}
    - name: read
      image: rollcall:0.3.0
      imagePullPolicy: IfNotPresent
      args:
        - get
        - /_helm-test/host
        - --endpoints=https://rc-rollcall:4001
        - --cacert=/tls/ca.crt
        - --token-file=/token/token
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
        - {name: token, mountPath: /token, readOnly: true}
    - name: list
      image: rollcall:0.3.0
      imagePullPolicy: IfNotPresent
      args:
        - ls
        - /_helm-test
        - --endpoints=https://rc-rollcall:4001
        - --cacert=/tls/ca.crt
        - --token-file=/token/token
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
        - {name: token, mountPath: /token, readOnly: true}
    - name: watch-its-end
      image: rollcall:0.3.0
      imagePullPolicy: IfNotPresent
      args:
        - watch
        - /_helm-test/host
        - --endpoints=https://rc-rollcall:4001
        - --cacert=/tls/ca.crt
        - --token-file=/token/token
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
        - {name: token, mountPath: /token, readOnly: true}
    - name: register-again
      image: rollcall:0.3.0
      imagePullPolicy: IfNotPresent
      args:
        - set
        - /_helm-test/host
        - 10.0.1.2
        - --endpoints=https://rc-rollcall:4001
        - --cacert=/tls/ca.crt
        - --token-file=/token/token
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
        - {name: token, mountPath: /token, readOnly: true}
  containers:
    - name: deregister
      image: rollcall:0.3.0
      imagePullPolicy: IfNotPresent
      args:
        - rm
        - /_helm-test/host
        - --endpoints=https://rc-rollcall:4001
        - --cacert=/tls/ca.crt
        - --token-file=/token/token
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
        - {name: token, mountPath: /token, readOnly: true}
  volumes:
    - name: tls
      projected:
        defaultMode: 288
        sources:
          - secret:
              name: "rollcall"
              items: [{key: ca.pem, path: ca.crt}]
    - name: token
      projected:
        defaultMode: 288
        sources:
          - serviceAccountToken: {audience: rollcall, path: token, expirationSeconds: 3600}
