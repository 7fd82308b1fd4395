version: "2"

run:
  timeout: 10m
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
          files: ["${config-path}/lbsync/{pool,guard,config,configfile,follow,internal/live,lint,refused,reports,serving,timing}/*.go", "!$test"]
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
        # What the command is put together from: cmd -> internal/cli/demo -> internal/server/node -> internal/lbsyncd -> the parts.
        parts:
          files: ["!${config-path}/cmd/**", "!${config-path}/internal/**", "!$test"]
          deny:
            - {pkg: rollcall/internal/cli/demo, desc: the parts do not know what they are put together to}
            - {pkg: rollcall/internal/server/node, desc: the parts do not know what they are put together to}
            - {pkg: rollcall/internal/lbsyncd, desc: the parts do not know what they are put together to}
            - {pkg: rollcall/internal/cli/explain, desc: only the command prints}
            - {pkg: rollcall/internal/server/page, desc: only the node serves the page}
            - {pkg: rollcall/internal/cli/settings, desc: only the command reads flags}
            - {pkg: rollcall/internal/register/cloud, desc: only the command talks to clouds}
            - {pkg: github.com/aws, desc: only the command talks to clouds}
        node:
          files: ["${config-path}/internal/server/node/**", "${config-path}/internal/lbsyncd/**", "!$test"]
          deny:
            - {pkg: rollcall/cmd, desc: imports go downwards}
            - {pkg: rollcall/internal/cli/demo, desc: imports go downwards}
        lbsyncd:
          files: ["${config-path}/internal/lbsyncd/**", "!$test"]
          deny:
            - {pkg: rollcall/gossip, desc: lbsync runs without a node}
            - {pkg: rollcall/internal/server/node, desc: lbsync runs without a node}
        plumbing:
          files: ["${config-path}/internal/base/atomicfile/**", "${config-path}/internal/base/child/**", "${config-path}/internal/server/direct/**", "${config-path}/internal/base/logqueue/**", "${config-path}/internal/base/reread/**", "${config-path}/internal/base/sleep/**", "${config-path}/internal/base/stall/**", "${config-path}/internal/base/systemd/**", "${config-path}/internal/base/text/**", "${config-path}/internal/security/tlsfiles/**", "${config-path}/internal/base/yamlfile/**", "!$test"]
          list-mode: lax
          allow: [rollcall/internal/base/reread, rollcall/internal/base/smallfile, rollcall/internal/base/text]
          deny:
            - {pkg: rollcall/, desc: shared plumbing knows none of the parts}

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
