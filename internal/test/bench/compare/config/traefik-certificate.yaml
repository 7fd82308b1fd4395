# With a default certificate, Traefik does not generate one for each change of its configuration.
tls:
  stores:
    default:
      defaultCertificate: {certFile: DIR/default.crt, keyFile: DIR/default.key}
