# Who may do what. What no rule allows is refused. Each node has its own copy, and reloads it when it changes. See docs/access.md.
# "enrolled" matches the machines that joined with a token of that role, and the API tokens of that role.
rules:
  - {enrolled: node, role: admin}
  - {enrolled: host, role: host, keys: ["/services/{service}/{instance}"], own_address: true, routes: true}
  - {enrolled: balancer, role: balancer}
  - {enrolled: admin, role: admin}
  - {enrolled: reader, role: reader}
