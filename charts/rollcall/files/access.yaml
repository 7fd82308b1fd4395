# Who may do what. What no rule allows is refused. Each node has its own copy, and reloads it when it changes. See docs/access-yaml.md.
# "enrolled" matches the machines that joined with a token of that role, and the API tokens of that role.
# Only administrators can read /creds. To give the hosts of a service a part of it, add such a rule on every node:
#   - {enrolled: host, service: web, role: reader, read_secrets: [/creds/web]}
rules:
  - {enrolled: node, role: admin}
  - {enrolled: host, role: host, keys: ["/services/{service}/{instance}"], own_address: true, routes: true}
  - {enrolled: host, role: host, keys: ["/_drain/services/{service}/~*"]} # to ask the load balancers for a new report
  - {enrolled: balancer, role: balancer}
  - {enrolled: admin, role: admin}
  - {enrolled: reader, role: reader}
