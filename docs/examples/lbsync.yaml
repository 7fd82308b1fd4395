# yaml-language-server: $schema=../lbsync.schema.json
#
# An example of lbsync.yaml with all keys. What is commented out shows its default, or is not for everyone;
# docs/lbsync.md explains the keys. "registry lbsync --print-schema" prints a JSON schema for editors.
#
#   registry lbsync --config lbsync.yaml --dry-run     shows what would change
#   registry lbsync --config lbsync.yaml               keeps the files; SIGHUP reads this file again

# Registry nodes, in order of preference: one is asked at a time. With "registry serve --lbsync" that node is the default.
endpoints:
  - http://127.0.0.1:4001

# For endpoints that are https.
# tls:
#   cacert: /etc/rollcall/ca.pem          # whom to trust; default: the system's authorities
#   cert: /etc/rollcall/lb.pem            # what nodes get that ask for a certificate
#   key: /etc/rollcall/lb.key

# For endpoints that ask who calls.
# token_file: /etc/rollcall/token

# This instance's name in what it reports.
# name: lb-1                              # default: the host's name

# Where /status, /metrics, /livez, /readyz and the feeds are served. Without it they are not.
listen: 127.0.0.1:4002

# With these, clients of listen use https.
# listen_tls:
#   cert: /etc/rollcall/lb.pem
#   key: /etc/rollcall/lb.key
#   client_ca: /etc/rollcall/ca.pem       # whose certificates clients need, but for probes and metrics; default: none

# Where the last good pools and files are kept. Without it the pools lie beside each load balancer's file.
state_dir: /var/lib/rollcall/lbsync

# The directory of the registry under which lbsync reports what is served; none is off.
# report: /_lbsync

# timing:
#   quiet: 200ms                          # a burst is over when nothing more has changed for so long
#   max_delay: 2s                         # and is applied after this at the latest
#   relist: 60s                           # how often everything is listed although nothing seems to have changed
#   drift: 5s                             # how often the running load balancers are compared with what they should be

# Pools. The port is for values that are a bare address.
services:
  frontends:
    prefix: /frontends
    port: 8080
    # remote:                             # a second site with a registry of its own, whose hosts are backups
    #   endpoints: [http://10.8.0.1:4001]
    #   prefix: /frontends                # default: the service's
    #   below: 1                          # ordinary hosts while fewer own hosts than this are alive
    # host_names: false                   # whether values may be host names, which lbsync resolves
    # registry_nodes: false               # whether hosts may be nodes of the registry, to balance them
    # mode: http                          # or tcp
    # balance: roundrobin                 # or leastconn, or source: a client's address always gets the same host
    # http_check: {path: /healthz, host: shop.example, status: 200}   # HAProxy; default: TCP connections
    # tls: {name: shop.example}           # HAProxy speaks TLS with the hosts; ca: FILE, verify: false
    # cookie: SRV                         # HAProxy: a client gets the same host again
    # upstream: shop.example              # name of the upstream in nginx; default: the service's
    # extra: {haproxy: "timeout server 2m"}   # lines of your own for the service's section
    # verbatim: true                      # lbsync adds no settings of its own; excludes balance, http_check, tls and cookie
    # from: web                           # with verbatim: the defaults section of HAProxy's backend; default: the last one
    max_loss: 15%                         # hosts whose leases run out are held when more than this share goes
    loss_window: 30s                      # within this time,
    max_hold: 10m                         # for this long without an answer at most; 0 is for ever
    # probe: tcp                          # held hosts that refuse connections go after all; none does not ask them
    # fail_open: true                     # when no host passes its checks, use those that still answer; default: false with mode tcp
    # max_unavailable: 40%                # fail open as soon as more than this share is out; default: only when all are
    # min_servers: 0                      # so many stay whatever expires, unless they are dead
    # max_servers: 10000                  # the pool takes no more
    on_empty: keep                        # keep the last ones, use the fallback hosts, or really be empty
    # fallback: [10.0.9.1, "10.0.9.2:8081"]   # for on_empty: fallback
    # bad_grace: 60s                      # how long an entry's last good value stands in for a bad one
    # damping: true                       # keep hosts out for a while that come and go all the time

# A file with the services' backends, which HAProxy loads after your haproxy.cfg: haproxy -f haproxy.cfg -f pools.cfg
haproxy:
  - config: /etc/haproxy/pools.cfg
    services: [frontends]
    # bind: ":80"                         # with it, the file is HAProxy's whole configuration, with a frontend here
    # template: /etc/rollcall/haproxy.cfg.tmpl
    runtime_socket: /run/haproxy/admin.sock   # with it, changes of hosts need no reload
    master_socket: /run/haproxy-master.sock   # reloads go through it, so that "reload" may be missing
    # zone: eu-1a                         # hosts of other zones become backups
    # reloads: {min_gap: 1s, per_minute: 60, jitter: 100ms}
    check: [haproxy, -c, -f, /etc/haproxy/haproxy.cfg, -f, "{file}"]
    # reload: [systemctl, reload, haproxy]

# A file of upstream blocks for nginx; a server block of your own says "proxy_pass http://frontends;".
nginx:
  - config: /etc/nginx/conf.d/frontends.conf
    services: [frontends]
    # template: /etc/rollcall/nginx.conf.tmpl
    verify: 127.0.0.1:8999                # where nginx tells which generation it serves
    # zone: eu-1a
    # reloads: {min_gap: 400ms, per_minute: 100, jitter: 100ms}
    check: [nginx, -t]
    reload: [nginx, -s, reload]
