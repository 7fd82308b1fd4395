# Traefik checks every two seconds and retries failed connections. The header lets the hosts count its checks.
http:
  routers:
    web: {rule: "PathPrefix(`/`)", service: healthy, middlewares: [retry]}
  middlewares:
    retry:
      retry: {attempts: 3}
  services:
    healthy:
      loadBalancer:
        healthCheck: {path: /healthz, interval: 2s, timeout: 2s, headers: {X-Side: "NET"}}
        servers:
          - url: http://127.0.0.1:8081
          - url: http://127.0.0.1:8082
          - url: http://127.0.0.1:8083
          - url: http://127.0.0.1:8084
