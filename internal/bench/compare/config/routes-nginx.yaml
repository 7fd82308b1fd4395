# All else is the default.
endpoints: [http://NET.0.1:4001, http://NET.0.2:4001, http://NET.0.3:4001]
listen: NET.0.9:4002
state_dir: DIR/state
routes: [{domains: ["*"], services: ["*"]}]
services: {blue: {prefix: /blue}, green: {prefix: /green}}
nginx:
  - config: DIR/conf.d/pools.conf
    services: [blue, green]
    routes: true
    check: [nginx, -t, -c, DIR/nginx.conf]
    reload: [nginx, -s, reload, -c, DIR/nginx.conf]
