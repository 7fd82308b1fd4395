# Access rules for "registry serve --access access.yaml"; see docs/reference/access-yaml.md. What no rule allows is refused.
# The node reloads the file when it changes. "registry serve --check-config" validates it.

# Tokens from "registry token create" need no entry here. List any others by the name of their holder.
# Give the SHA-256 of a token, never the token itself:
#   openssl rand -hex 32 >token; tr -d '\n' <token | sha256sum
tokens:
  ops: "0000000000000000000000000000000000000000000000000000000000000001"
  prometheus: "0000000000000000000000000000000000000000000000000000000000000002"

# Issuers whose JWTs are accepted.
issuers:
  aws:
    type: aws                       # aws, gcp, kubernetes or oidc
    url: https://00000000-0000-0000-0000-000000000000.tokens.sts.global.api.aws
    audience: rollcall              # the audience that a token must have

rules:
  # The rules from "registry init", for joined machines and API tokens. Those for deployer, sync and forget are built in.
  - {enrolled: node, role: admin}
  - {enrolled: host, role: host, keys: ["/services/{service}/{instance}"], own_address: true, routes: true}
  - {enrolled: host, role: host, keys: ["/_drain/services/{service}/~*"]} # to ask the load balancers for a new report
  - {enrolled: balancer, role: balancer}
  - {enrolled: admin, role: admin}
  - {enrolled: reader, role: reader}

  - role: reader
    enrolled: host
    service: web                    # only the hosts of this service
    read_secrets: [/creds/web]      # their part of the secrets

  # Callers that have not joined.
  - role: host                      # reads; writes its own entry
    issuer: aws
    claims: {sub: "arn:aws:iam::123456789012:role/frontend"}
    keys: ["/services/web/{instance}"]
    own_address: true               # the value must be the machine's own address

  - role: host
    certificate: "{instance}.web.example"
    keys: ["/services/web/{instance}"]
    routes: true                    # may create missing routes to web

  - role: balancer                  # reads; lbsync writes its own reports
    certificate: "lb*.example"

  - role: reader
    token: prometheus

  - role: admin
    token: ops
