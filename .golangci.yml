version: "2"

run:
  timeout: 30m
  build-tags: [docker, kubernetes, pebblegozstd, traefik]

formatters:
  enable: [gofumpt, goimports]
  settings:
    gofumpt:
      module-path: rollcall
      extra:
        group-params: true
    goimports:
      local-prefixes: [rollcall]
  exclusions:
    paths: [internal/test/mutants] # gofumpt would add two lines to each row of its tables.

linters:
  default: standard
  enable:
    - bodyclose
    - containedctx
    - contextcheck
    - depguard
    - durationcheck
    - errname
    - errorlint
    - exhaustive
    - fatcontext
    - gocritic
    - godot
    - intrange
    - misspell
    - modernize
    - nilerr
    - nilnesserr
    - noctx
    - nolintlint
    - perfsprint
    - promlinter
    - reassign
    - revive
    - sloglint
    - thelper
    - unconvert
    - unparam
    - usestdlibvars
    - usetesting
  settings:
    exhaustive:
      default-signifies-exhaustive: true
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: exported
        - name: package-comments
        - name: context-as-argument
    sloglint:
      no-global: all
      static-msg: true
      key-naming-case: snake
    depguard:
      rules:
        everywhere:
          deny:
            - pkg: math/rand$
              desc: use math/rand/v2
            - pkg: github.com/pkg/errors
              desc: use fmt.Errorf with %w
        # The core knows no network and no disk: the standard library and one ordered map.
        registry:
          list-mode: strict
          files: ["${config-path}/registry/*.go", "!$test"]
          allow: [$gostd, github.com/tidwall/btree]
          deny:
            - pkg: net
              desc: the core knows no network
        # Imports go downwards: cmd -> metrics -> lbsync -> registry/client; registry/httpapi -> registry.
        httpapi:
          files: ["${config-path}/registry/httpapi/*.go", "!$test"]
          deny:
            - {pkg: rollcall/cmd, desc: imports go downwards}
            - {pkg: rollcall/gossip, desc: registry and gossip do not know each other}
            - {pkg: rollcall/lbsync, desc: imports go downwards}
            - {pkg: rollcall/metrics, desc: imports go downwards}
            - {pkg: rollcall/registry/client, desc: the server does not know its client}
        client:
          files: ["${config-path}/registry/client/**", "!$test"]
          deny:
            - {pkg: rollcall/, desc: the client speaks HTTP and imports none of ours}
        lbsync:
          files: ["${config-path}/lbsync/**", "!$test"]
          deny:
            - {pkg: rollcall/cmd, desc: imports go downwards}
            - {pkg: rollcall/gossip, desc: imports go downwards}
            - {pkg: rollcall/metrics, desc: imports go downwards}
            - {pkg: rollcall/registry$, desc: lbsync sees the registry through its client}
            - {pkg: rollcall/registry/httpapi, desc: lbsync sees the registry through its client}
        # Inside lbsync: setup -> balancers -> haproxy, nginx, feed -> lbsync -> live -> follow, configfile -> config -> guard -> pool.
        lbsync-parts:
          files: ["${config-path}/lbsync/{pool,guard,config,configfile,follow,internal/certs,internal/live,lint,refused,reports,serving,timing}/*.go", "!$test"]
          deny:
            - {pkg: rollcall/lbsync$, desc: imports go downwards}
            - {pkg: rollcall/lbsync/balancers, desc: imports go downwards}
            - {pkg: rollcall/lbsync/haproxy, desc: imports go downwards}
            - {pkg: rollcall/lbsync/nginx, desc: imports go downwards}
        gossip:
          files: ["${config-path}/gossip/**"]
          deny:
            - {pkg: rollcall/registry, desc: registry and gossip do not know each other}
            - {pkg: rollcall/lbsync, desc: imports go downwards}
            - {pkg: rollcall/metrics, desc: imports go downwards}
            - {pkg: rollcall/cmd, desc: imports go downwards}
        metrics:
          files: ["${config-path}/metrics/**"]
          deny:
            - {pkg: rollcall/cmd, desc: imports go downwards}
        # The benchmark may import everything below cmd, and nobody imports it.
        bench:
          files: ["${config-path}/internal/test/bench/**"]
          deny:
            - {pkg: rollcall/cmd, desc: imports go downwards}
        not-bench:
          files: ["!${config-path}/internal/test/bench/**"]
          deny:
            - {pkg: rollcall/internal/test/bench, desc: the benchmark is a program of its own}
        # The groups of internal: cmd -> cli -> server -> lbsyncd; cli -> register; all of those -> security, fleet -> base.
        parts:
          files: ["!${config-path}/cmd/**", "!${config-path}/internal/**", "!$test"]
          deny:
            - {pkg: rollcall/internal/server, desc: the parts do not know what they are put together to}
            - {pkg: rollcall/internal/lbsyncd, desc: the parts do not know what they are put together to}
            - {pkg: rollcall/internal/register, desc: the parts do not know what they are put together to}
            - {pkg: github.com/aws, desc: only internal/register talks to clouds}
        not-cli:
          files: ["!${config-path}/cmd/**", "!${config-path}/internal/{cli,test}/**", "!$test"]
          deny:
            - {pkg: rollcall/internal/cli, desc: only the command uses it}
        not-test: # Packages whose names end in "test" help tests.
          files: ["!${config-path}/internal/test/**", "!**/*test/*.go", "!$test"]
          deny:
            - {pkg: rollcall/internal/test, desc: only tests and benchmarks use it}
        server:
          files: ["${config-path}/internal/server/**", "!$test"]
          deny:
            - {pkg: rollcall/internal/register, desc: a node registers no hosts}
        lbsyncd:
          files: ["${config-path}/internal/{lbsyncd,register}/**", "!**/*test/*.go", "!$test"]
          deny:
            - {pkg: rollcall/gossip, desc: lbsync and the agents run without a node}
            - {pkg: rollcall/internal/server, desc: lbsync and the agents run without a node}
        register:
          files: ["${config-path}/internal/{register,security,fleet}/**", "!**/*test/*.go", "!$test"]
          deny:
            - {pkg: rollcall/internal/lbsyncd, desc: imports go downwards}
        fleet:
          files: ["${config-path}/internal/{security,fleet}/**", "!**/*test/*.go", "!$test"]
          deny:
            - {pkg: rollcall/internal/server, desc: imports go downwards}
            - {pkg: rollcall/internal/register, desc: imports go downwards}
        # Inside fleet: maintenance, machines, routing, tuning, certifying -> wait -> status -> snapshot -> https -> hoststate, route, traffic.
        fleet-reading:
          files: ["${config-path}/internal/{security,fleet/snapshot,fleet/status,fleet/wait}/**", "!$test"]
          deny:
            - {pkg: rollcall/internal/fleet/maintenance, desc: what reads the fleet does not change it}
            - {pkg: rollcall/internal/fleet/machines, desc: what reads the fleet does not change it}
            - {pkg: rollcall/internal/fleet/routing, desc: what reads the fleet does not change it}
            - {pkg: rollcall/internal/fleet/tuning, desc: what reads the fleet does not change it}
            - {pkg: rollcall/internal/fleet/certifying, desc: what reads the fleet does not change it}
        fleet-snapshot:
          files: ["${config-path}/internal/fleet/snapshot/**", "!$test"]
          deny:
            - {pkg: rollcall/internal/fleet/status, desc: the reader does not judge}
            - {pkg: rollcall/internal/fleet/wait, desc: the reader does not wait}
        fleet-status:
          files: ["${config-path}/internal/fleet/status/**", "!$test"]
          deny:
            - {pkg: context, desc: the judge is pure}
            - {pkg: rollcall/internal/fleet/wait, desc: the judge is pure}
        fleet-pure:
          files: ["${config-path}/internal/fleet/{healthcheck,hoststate,https,route,traffic}/*.go", "!$test"]
          list-mode: strict
          allow: [$gostd, golang.org/x/net/idna, rollcall/internal/base/text, rollcall/internal/fleet/healthcheck, rollcall/internal/fleet/route, rollcall/internal/fleet/traffic, rollcall/lbsync/drain, rollcall/lbsync/guard, rollcall/lbsync/pool, rollcall/lbsync/reports]
          deny:
            - {pkg: net/http, desc: these packages are pure}
        base:
          files: ["${config-path}/internal/base/**", "!$test"]
          list-mode: lax
          allow: [rollcall/internal/base, rollcall/lbsync/pool]
          deny:
            - {pkg: rollcall/, desc: base knows none of the parts}

  exclusions:
    warn-unused: true
    presets: [std-error-handling]
    rules:
      # A helper closes what a test opens; a request in memory needs no context.
      - path: (_test\.go|internal/server/node/nodetest/.*)$
        linters: [bodyclose, noctx]
      # There one comment is for many names.
      - path: /deprecated\.go$
        linters: [revive]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
