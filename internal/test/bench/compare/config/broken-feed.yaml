# The operator's router for a service of Rollcall's feed. Traefik neither checks nor retries.
http:
  routers:
    web: {rule: "PathPrefix(`/`)", service: web@http}
