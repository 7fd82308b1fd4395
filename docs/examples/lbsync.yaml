# yaml-language-server: $schema=../lbsync.schema.json
#
# Example lbsync.yaml for a cluster that is set up by hand. "registry join" and "registry lbsync init" write their own.
# Keys that are commented out are optional or show their default.
# docs/reference/lbsync-yaml.md is the reference. "registry lbsync --print-schema" prints a JSON schema for editors.
#
#   registry lbsync --config lbsync.yaml --dry-run     shows what would change
#   registry lbsync --config lbsync.yaml               keeps the load balancers updated; SIGHUP reloads this file

# Registry nodes, tried in order. With "registry serve --lbsync", the default is that node.
endpoints:
  - http://127.0.0.1:4001

# TLS for https endpoints.
# tls:
#   cacert: /etc/rollcall/ca.pem          # CA to trust; default: the system's CAs
#   cert: /etc/rollcall/lb.pem            # client certificate for mTLS
#   key: /etc/rollcall/lb.key

# API token for endpoints that require authentication.
# token_file: /etc/rollcall/token

# Name of this lbsync in reports.
# name: lb-1                              # default: the machine's name

# Address for /status, /metrics, /livez, /readyz and the feeds. Default: not served.
listen: 127.0.0.1:4002

# TLS for listen.
# listen_tls:
#   cert: /etc/rollcall/lb.pem
#   key: /etc/rollcall/lb.key
#   client_ca: /etc/rollcall/ca.pem       # require client certificates from this CA, except for probes and metrics

# Directory for the last good pools and files. Default: pools are stored beside each load balancer's file.
state_dir: /var/lib/rollcall/lbsync

# Registry directory for lbsync's reports; none disables them.
# report: /_lbsync

# Whether to install the cluster's certificates for visitors. The default is true only for a joined load balancer.
# https: true

# timing:
#   quiet: 200ms                          # quiet period before a reload
#   max_delay: 2s                         # maximum delay of a reload
#   relist: 60s                           # interval for rereading all entries
#   drift: 5s                             # interval for checking the load balancers for drift

# Which services can be published at which domains; see docs/routes.md. Default: routes are ignored.
# routes:
#   - domains: ["*.example.com"]
#     services: [frontends]
#     from_hosts: false                   # let its hosts create missing routes

# One pool per service. The port applies to values without one.
# Set timeouts, gRPC or sticky sessions for all load balancers with "registry service set". A key here overrides that.
services:
  frontends:
    prefix: /frontends
    port: 8080
    # remote:                             # failover to a second site's registry; its hosts are backups
    #   endpoints: [http://10.8.0.1:4001]
    #   prefix: /frontends                # default: the service's
    #   below: 1                          # share traffic with them while fewer local hosts are alive
    # host_names: false                   # accept and resolve host names in values
    # registry_nodes: false               # accept registry nodes as hosts
    # mode: http                          # or tcp
    # balance: roundrobin                 # or leastconn, or source for sticky sessions by IP
    # protocol: http1                     # or h2c, as for gRPC
    # response_timeout: 5m                # how long a host may be silent before or during a response
    # idle_timeout: 1h                    # how long a WebSocket or an event stream may be quiet
    # retry_on: connect                   # or unavailable, or none; default: the load balancer's
    # http_check: {path: /healthz, host: shop.example, status: 200}   # HAProxy health check; default: TCP
    # tls: {name: shop.example}           # TLS from HAProxy to the hosts; also ca: FILE, verify: false
    # cookie: SRV                         # HAProxy: sticky sessions by cookie
    # upstream: shop.example              # nginx upstream name; default: the service name
    # extra: {haproxy: "timeout queue 30s"}   # your own backend or upstream lines
    # verbatim: true                      # lbsync adds no settings of its own; excludes the keys from balance to cookie
    # from: web                           # with verbatim: the defaults section of HAProxy's backend; default: the last one
    max_loss: 15%                         # hold expired hosts once more than this share is lost
    loss_window: 30s                      # period over which losses are counted
    max_hold: 10m                         # how long a host is held if no probe confirms it; 0s is unlimited
    # probe: tcp                          # remove held hosts that refuse connections; none disables probes
    # fail_open: true                     # when no host passes its checks, use those that still respond; default: false with mode tcp
    # outlier_detection: false            # default: the load balancer's
    # max_unavailable: 40%                # fail open as soon as more than this share is out; default: only when all are
    # min_servers: 0                      # hosts kept despite expiry, unless they are dead
    # max_servers: 10000                  # maximum pool size
    on_empty: keep                        # when no host is left: keep the last ones, fallback, or empty
    # fallback: [10.0.9.1, "10.0.9.2:8081"]   # for on_empty: fallback
    # bad_grace: 60s                      # how long the last valid value replaces an invalid one
    # damping: true                       # delay the return of flapping hosts

# A file with the services' backends, which HAProxy loads after your haproxy.cfg: haproxy -f haproxy.cfg -f pools.cfg
haproxy:
  - config: /etc/haproxy/pools.cfg
    services: [frontends]
    # bind: ":80"                         # write a complete configuration, with a frontend at this address
    # template: /etc/rollcall/haproxy.cfg.tmpl
    runtime_socket: /run/haproxy/admin.sock   # apply host changes without a reload
    master_socket: /run/haproxy-master.sock   # used for reloads; makes "reload" optional
    # routes_map: /etc/haproxy/routes.map # map file for routes
    # retry_on: unavailable               # repeat a refused request at another host
    # outlier_detection: true             # lower the weight of a host that fails far more than the others
    # strict_probation: true              # stop a rolling deploy at a host that has not proven itself
    # retry: false                        # instead, repeat also a GET that may have harmed its host
    # zone: eu-1a                         # hosts of other zones become backups
    # reloads: {min_gap: 1s, per_minute: 60, jitter: 100ms}
    check: [haproxy, -c, -f, /etc/haproxy/haproxy.cfg, -f, "{file}"]
    # reload: [systemctl, reload, haproxy]

# A file of upstream blocks for nginx; use one in your server block with "proxy_pass http://frontends;".
nginx:
  - config: /etc/nginx/conf.d/frontends.conf
    services: [frontends]
    # template: /etc/rollcall/nginx.conf.tmpl
    verify: 127.0.0.1:8999                # where nginx reports the loaded version of this file
    # routes: true                        # define $rollcall_route
    # locations: /etc/nginx/locations.conf  # write "location /" with the services' settings; needs routes
    # zone: eu-1a
    # reloads: {min_gap: 400ms, per_minute: 100, jitter: 100ms}
    check: [nginx, -t]
    reload: [nginx, -s, reload]
