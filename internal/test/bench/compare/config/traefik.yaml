# Traefik polls Consul's catalog through the agent of its machine. The tags in consul.go add its own health checks.
global: {checkNewVersion: false, sendAnonymousUsage: false}
entryPoints:
  web: {address: "NET.0.9:8000"}
  traefik: {address: "NET.0.9:8001"}
api: {insecure: true}
providers:
  providersThrottleDuration: 100ms # The default is 2s.
  file: {filename: DIR/traefik-routes.yaml}
  consulCatalog:
    endpoint: {address: "NET.0.9:8500"}
    exposedByDefault: false
    stale: true # Any server may answer, also without a leader.
    refreshInterval: 500ms # The default is 15s.
