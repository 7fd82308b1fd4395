# Rules who may do what, by the cluster's service account tokens. HAProxy, lbsync and backups as clients.
access:
  issuer: https://kubernetes.default.svc.cluster.local
  tokens: {ops: 9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08}
  rules:
    - {role: admin, token: ops}
    - role: host
      issuer: kubernetes
      claims: {kubernetes.io: {namespace: web, serviceaccount: {name: frontend}}}
      keys: ["/frontends/{instance}"]
      own_address: true
balancer: {enabled: true}
backup: {enabled: true}
endpointSync: {enabled: true, group: east}
metrics: {serviceMonitor: {enabled: true}}
