# As broken-traefik.yaml, with what else helps Traefik 3.7. It checks as often as Rollcall's agent, repeats idempotent requests after any
# 5xx, prefers hosts with fewer open requests, leaves a host out after two errors, and uses all hosts when none is left.
http:
  routers:
    web: {rule: "PathPrefix(`/`)", service: web, middlewares: [retry]}
  middlewares:
    retry:
      retry: {attempts: 4, status: ["500-599"]}
  services:
    web:
      failover: {service: healthy, fallback: any}
    healthy:
      loadBalancer:
        strategy: p2c
        healthCheck: {path: /healthz, interval: 500ms, timeout: 2s, headers: {X-Side: "NET"}}
        passiveHealthCheck: {failureWindow: 5s, maxFailedAttempts: 2}
        servers: &hosts
          - url: http://127.0.0.1:8081
          - url: http://127.0.0.1:8082
          - url: http://127.0.0.1:8083
          - url: http://127.0.0.1:8084
    any:
      loadBalancer: {servers: *hosts}
