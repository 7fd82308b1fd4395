# As broken-feed.yaml, with retries. With a default certificate, Traefik does not generate one before it applies each change of the feed.
http:
  routers:
    web: {rule: "PathPrefix(`/`)", service: web@http, middlewares: [retry]}
  middlewares:
    retry:
      retry: {attempts: 4, status: ["502-504"]}
tls:
  stores:
    default:
      defaultCertificate: {certFile: DIR/default.crt, keyFile: DIR/default.key}
