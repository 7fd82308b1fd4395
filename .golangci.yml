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
        # internal/test/layers has the order of the groups. These rules keep packages pure, and order those within a group.
        moved:
          deny:
            - {pkg: rollcall/lbsync/pool, desc: use rollcall/internal/model/pool}
            - {pkg: rollcall/lbsync/drain, desc: use rollcall/internal/model/drain}
            - {pkg: rollcall/lbsync/reports, desc: use rollcall/internal/model/reports}
        clouds:
          files: ["!${config-path}/cmd/**", "!${config-path}/internal/{register,test}/**", "!$test"]
          deny:
            - {pkg: github.com/aws, desc: only internal/register and its commands talk to clouds}
        # The core knows no network and no disk: the standard library and one ordered map.
        registry:
          list-mode: strict
          files: ["${config-path}/registry/*.go", "!$test"]
          allow: [$gostd, github.com/tidwall/btree]
          deny:
            - pkg: net
              desc: the core knows no network
        httpapi:
          files: ["${config-path}/registry/httpapi/*.go", "!$test"]
          deny:
            - {pkg: rollcall/registry/client, desc: the server does not know its client}
        client:
          files: ["${config-path}/registry/client/**", "!$test"]
          deny:
            - {pkg: rollcall/, desc: the client speaks HTTP and imports none of ours}
        model:
          files: ["${config-path}/internal/model/{healthcheck,hoststate,https,reports,route,setting,traffic}/*.go", "!$test"]
          list-mode: strict
          allow: [$gostd, golang.org/x/net/idna, rollcall/internal/base/text, rollcall/internal/model]
          deny:
            - {pkg: net/http, desc: these packages are pure}
        # Inside fleet: wait -> status -> snapshot.
        snapshot:
          files: ["${config-path}/internal/fleet/snapshot/**", "!$test"]
          deny:
            - {pkg: rollcall/internal/fleet/status, desc: the reader does not judge}
            - {pkg: rollcall/internal/fleet/wait, desc: the reader does not wait}
        status:
          files: ["${config-path}/internal/fleet/status/**", "!$test"]
          deny:
            - {pkg: context, desc: the judge is pure}
            - {pkg: rollcall/internal/fleet/wait, desc: the judge is pure}
        lbsync:
          files: ["${config-path}/lbsync/**", "!$test"]
          deny:
            - {pkg: rollcall/gossip, desc: lbsync sees the registry through its client}
            - {pkg: rollcall/registry$, desc: lbsync sees the registry through its client}
            - {pkg: rollcall/registry/httpapi, desc: lbsync sees the registry through its client}
        # Inside lbsync: setup -> balancers -> haproxy, nginx -> lbsync -> live -> follow -> configfile -> config -> guard.
        lbsync-parts:
          files: ["${config-path}/lbsync/{guard,config,configfile,follow,internal/*,lint,refused,serving,timing}/*.go", "!$test"]
          deny:
            - {pkg: rollcall/lbsync$, desc: imports go downwards}
            - {pkg: rollcall/lbsync/balancers, desc: imports go downwards}
            - {pkg: rollcall/lbsync/haproxy, desc: imports go downwards}
            - {pkg: rollcall/lbsync/nginx, desc: imports go downwards}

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
