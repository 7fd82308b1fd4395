# Traefik uses all hosts that run when none is healthy. Like HAProxy, it tries another host if it cannot connect.
http:
  services:
    web:
      failover: {service: healthy@consulcatalog, fallback: any@consulcatalog}
  middlewares:
    retry:
      retry: {attempts: 4}
