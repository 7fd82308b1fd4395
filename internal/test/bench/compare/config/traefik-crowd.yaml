# As traefik.yaml, but Traefik watches Consul's leader: polling 5,000 hosts would keep it busy all the time.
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
    watch: true # Not with stale: then it may ask a server that has not got the change yet, and does not ask again.
