# No nodes: the pod sync and a load balancer for a cluster on VMs.
cluster: {existingSecret: rollcall, join: [10.0.0.1, 10.0.0.2]}
balancer: {enabled: true}
endpointSync: {enabled: true}
metrics: {serviceMonitor: {enabled: true}}
