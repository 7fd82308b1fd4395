# The cluster of "registry init", which machines outside can join, with all of the chart's pods.
cluster: {existingSecret: rollcall, address: registry.example.com}
service: {type: LoadBalancer, nodePort: 30401}
balancer: {enabled: true}
endpointSync: {enabled: true}
backup: {enabled: true}
metrics: {serviceMonitor: {enabled: true}}
