# All else is the default.
endpoints: [http://NET.0.1:4001, http://NET.0.2:4001, http://NET.0.3:4001]
listen: NET.0.9:4002
state_dir: DIR/state
routes: [{domains: ["*"], services: ["*"]}]
services: {blue: {prefix: /blue}, green: {prefix: /green}}
haproxy:
  - config: DIR/pools.cfg
    services: [blue, green]
    routes_map: DIR/routes.map
    runtime_socket: DIR/admin.sock
    master_socket: DIR/master.sock
    check: [haproxy, -c, -f, DIR/haproxy.cfg, -f, "{file}"]
