apiVersion: v2
name: rollcall
description: Service discovery for load balancers, with the etcd v2 keys API, gossip replication and an optional HAProxy that stays in sync
type: application
# The chart's own version. It changes with each release that changes the chart.
version: 0.3.0
# The release of Rollcall that image.tag stands for when it is empty. It changes with each release, so that an upgrade replaces the pods.
appVersion: "0.3.0"
# The preStop hook is a sleep of the kubelet's own, since the image has no shell.
kubeVersion: ">=1.30.0-0"
keywords: [service-discovery, registry, load-balancer, haproxy, etcd, gossip]
annotations:
  artifacthub.io/category: networking
  artifacthub.io/prerelease: "true"
  artifacthub.io/changes: |
    - kind: fixed
      description: WebSockets and downloads outlast a reload of HAProxy by up to 12 hours
