# Rollcall. The two commands to start with:
#
#   make run     build the registry and run a demo on this machine
#   make test    run the quick tests; continuous integration adds `make test-slow` and the linters of `make check`
#
# Both need only Go, make and git. They install other dependencies from Debian packages and pinned
# Go modules. `make help` lists the rest.

GO ?= go
export GO

# Flags of `make test` and `make test-slow`. Most tests wait, so more of them run side by side than there are cores.
TESTFLAGS ?= -parallel 8

# The end-to-end tests of `make test`: the quick start, and its cluster with the real HAProxy and nginx. `make test-slow` has the others.
QUICK := TestQuickstart TestReadme TestRestoreKeepsSiteUp

# Time per fuzz target in `make fuzz`.
FUZZTIME ?= 10m

# How many runs `make sim` makes of a cluster and of a whole site, and the seed of the first; default: a new one.
SIM_SEEDS  ?= 5000
SITE_SEEDS ?= 2000
SIM_FIRST  ?= $(shell date +%s)

# Rounds in each cluster of `make kills`, and their seed; 0 is a new one.
KILLS      ?= 200
KILLS_SEED ?= 0

# Duration of `make soak`.
SOAK ?= 10m

# Duration of `make page-load`.
PAGE_LOAD ?= 1m

# How many times `make flaky` runs the tests.
FLAKY ?= 10

# The packages of `make flaky` and `make test-race`; empty means all.
PACKAGES ?=

# How long each test of `make trouble` takes on the quick start's set-up, and on the set-up by hand.
TROUBLE         ?= 20m
TROUBLE_BY_HAND ?= 2m

# How many hosts end at each balancer of `make fleet`.
FLEET ?= 500

# The suites of `make test-balancers`; empty means all. `make try-apps` takes its nginx from them, or from the oldest and sid.
SUITES ?=

# The test of `make try-kubernetes`: Upgrade, Secure or Joined; empty means all.
KUBERNETES ?=

# The versions that `make test-traefik` runs: the oldest that has routers from the feed, and the latest.
TRAEFIKS ?= 3.0 3

# The release whose manual `make compat` runs.
LAST_RELEASE := f5ba96bf

# The released commit that `make compat`, `make try-kubernetes` and the benchmarks test against, and that `make record-release` records.
RELEASED ?= $(LAST_RELEASE)
RELEASED_PROGRAM := .cache/registry-released

# `make check-changes` leaves the code of this commit alone.
STYLE_BASE := bad6be09

# The targets that `make test-long` runs, in this order.
LONG ?= compat test-race test-random sim soak page-load try-apps try-arm test-sqs test-traefik try-deb try-rpm try-docker try-kubernetes test-balancers mutants trouble flaky

# The haproxy.cfg and nginx.conf files for `make try-init`.
FOLDER ?=

# Flags of the benchmarks, for example: make bench BENCHFLAGS='-only put -rounds 3' CLUSTERBENCHFLAGS='-only latency'.
BENCHFLAGS        ?=
CLUSTERBENCHFLAGS ?=
LBSYNCBENCHFLAGS  ?=
DASHBOARDSFLAGS   ?=
COMPAREFLAGS      ?=
HEARTBEATFLAGS    ?=
STORMFLAGS        ?=

GOLANGCI_VERSION := v2.16.0
GOLANGCI := .cache/golangci-lint-$(GOLANGCI_VERSION)/golangci-lint
DEADCODE := $(GO) run golang.org/x/tools/cmd/deadcode@v0.54.0
VULNCHECK := $(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0

# Tests, linters and all that they build share these flags, and so Go's cache. Nobody debugs these programs, so they have no DWARF and no
# symbol table. In most packages, inlining costs the compiler more time than it saves the tests; in large ones that hardly run, so does
# all optimisation. The tag gives Pebble the zstd of a release also with cgo, in place of a C library that is slow to compile.
NO_INLINING := $(foreach packages,rollcall/... github.com/...,"-gcflags=$(packages)=-dwarf=false -l")
UNOPTIMISED := $(foreach owner,aws chromedp getsentry gogo miekg,"-gcflags=github.com/$(owner)/...=-dwarf=false -l -N")
TEST_GOFLAGS = $(shell $(GO) env GOFLAGS) -trimpath -gcflags=all=-dwarf=false $(NO_INLINING) $(UNOPTIMISED) -ldflags=-s -tags=pebblegozstd
TEST_ENV = CGO_ENABLED=0 GOFLAGS='$(TEST_GOFLAGS)'
TEST_GO = $(TEST_ENV) $(GO)
RACE_GO = $(TEST_ENV) CGO_ENABLED=1 $(GO)

# Compiler and linker are faster when they collect garbage less often. This does not reach the tests or the keys of Go's cache.
LESS_GC := -toolexec='env GOGC=off GOMEMLIMIT=1GiB'

INSTALL_TOOL = $(TEST_ENV) GOBIN=$(CURDIR)/$(@D) $(GO) install $(LESS_GC)

# For the chart: helm is installed into .cache when it is first used; the schemas of Kubernetes come from a module.
HELM_VERSION := v4.2
HELM_DIR := .cache/helm-$(HELM_VERSION)
KUBE_SCHEMAS_VERSION := v0.0.4
KUBE_SCHEMAS_SUM := h1:tGKuv0awYHn11Cb6KPsZKxUmHgavF46K3NvVH0Nse9U=
CHARTFLAGS ?=

# Programs that the tests start or that the race detector needs; .ci/install-tools knows the package of each.
DJANGO_TOOLS := /usr/bin/django-admin /usr/bin/gunicorn
QUICK_TOOLS := haproxy nginx ip nft systemd-nspawn curl openssl jq
TEST_TOOLS  := $(QUICK_TOOLS) ngx_stream_module.so keepalived redis-server etcd etcdctl prometheus promtool mkfs.ext4 cc systemd-analyze \
	chromium-headless-shell ansible-playbook pebble $(DJANGO_TOOLS)
BENCH_TOOLS := etcd wrk ip
LBSYNC_TOOLS := haproxy nginx
APP_TOOLS := haproxy nginx ip $(DJANGO_TOOLS) /usr/bin/rails /usr/bin/puma /usr/share/nodejs/express /usr/share/doc/php-fpm \
	javac /usr/share/java/tomcat10-embed-core.jar /usr/share/java/tomcat10-annotations-api.jar \
	/usr/share/doc/python3-grpcio /usr/share/doc/python3-socketio /usr/share/doc/python3-aiohttp

# Debian keeps haproxy, nginx, ip and nft where only root looks.
export PATH := $(PATH):/usr/local/sbin:/usr/sbin:/sbin

# Tests and benchmarks must not read the client settings of this machine.
export ROLLCALL_CLIENT_CONFIG :=

.DEFAULT_GOAL := help
.PHONY: help run build test flaky check audit bench bench-cluster bench-lbsync compare dashboards screenshots page-load sim kills soak trouble fleet compat try-apps try-arm try-docker try-kubernetes test-balancers test-traefik try-init test-sqs mutants fuzz release try-deb try-rpm install-tools clean

help: ## Show this list.
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-14s %s\n", $$1, $$2 }' Makefile

run: build ## Build and run a demo: a node, lbsync, HAProxy and four hosts. Ctrl-C stops it.
	@.ci/install-tools haproxy || echo "==> continuing without HAProxy"
	@exec bin/registry demo

build: ## Build bin/registry.
	@echo "==> build bin/registry"
	@CGO_ENABLED=0 $(GO) build -trimpath $(LESS_GC) -o bin/registry ./cmd/registry

RUN_TESTS = $(TEST_ENV) TEST_REGISTRY=$(CURDIR)/.cache/registry TESTFLAGS='$(TESTFLAGS)'

test: ## Install test dependencies, and run the short tests of all packages, the simulation and the quick start.
	@$(MAKE) --no-print-directory -j2 .cache/registry test-tools TEST_TOOLS='$(QUICK_TOOLS)'
	@echo "==> go test -short, and the quick start"
	@$(RUN_TESTS) .ci/test quick $(QUICK)

test-slow: test test-setup ## Run make test, and then all tests that it leaves out.
	@echo "==> go test, the slow tests"
	@$(RUN_TESTS) .ci/test slow $(QUICK)

test-race: test-setup ## Run all tests with the race detector: make test-race PACKAGES=./lbsync/....
	@echo "==> go test -race"
	@$(RUN_TESTS) .ci/test race $(or $(PACKAGES),./...)

flaky: test-setup ## Repeat the tests and count flaky ones: make flaky FLAKY=20 PACKAGES=./internal/register/hooks.
	@$(RUN_TESTS) .ci/flaky $(FLAKY) $(if $(PACKAGES),plain $(PACKAGES),all)

# The program compiles while the tools download.
.PHONY: test-slow test-race test-setup test-tools .cache/registry
test-setup:
	@$(MAKE) --no-print-directory -j3 .cache/registry test-tools chart-tools

.cache/registry:
	@$(TEST_GO) build $(LESS_GC) -o $@ ./cmd/registry

test-tools:
	@.ci/install-tools $(TEST_TOOLS)

check: check-changes $(GOLANGCI) ## Run static checks: vet, linters, formatting, go.mod, the released Go API, mutants.
	@echo "==> go mod tidy -diff"
	@$(GO) mod tidy -diff
	@$(GO) mod tidy -C internal/register/hooks/sqstest -diff
	@echo "==> golangci-lint $(GOLANGCI_VERSION)"
	@$(TEST_ENV) $(GOLANGCI) run ./...
	@$(MAKE) --no-print-directory check-api check-mutants check-macos

.PHONY: check-changes check-api check-mutants check-macos record-release test-long
check-changes: ## Hold new and changed lines of code to 140 columns, and run shellcheck on new scripts.
	@echo "==> line length and shellcheck"
	@.ci/check-changes $(STYLE_BASE)

check-api:
	@echo "==> Go API of the releases"
	@$(TEST_GO) test -C .ci/api -vet=off .
	@$(TEST_GO) run -C .ci/api .

check-mutants:
	@echo "==> mutants apply"
	@$(TEST_GO) run ./internal/test/mutants -check

check-macos:
	@echo "==> types for macOS"
	@$(TEST_GO) run ./internal/test/crosscheck

test-long: ## Run or resume all long suites, for hours, and print a table; needs root: make test-long LONG="compat flaky" FLAKY=3.
	@.ci/test-long $(LONG)

$(GOLANGCI):
	@echo "==> build golangci-lint $(GOLANGCI_VERSION) (the first time it takes minutes)"
	@$(INSTALL_TOOL) github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(GOLANGCI_VERSION)

audit: ## Check for dead code and known vulnerabilities; needs vuln.go.dev.
	@echo "==> deadcode"
	@$(DEADCODE) -test ./...
	@echo "==> govulncheck"
	@$(VULNCHECK) ./...

bench: bin/bench $(RELEASED_PROGRAM) ## Benchmark a node against the last release, etcd and a bare handler, then run bench-cluster.
	@.ci/install-tools $(BENCH_TOOLS)
	@bin/bench node -dir .cache -release $(RELEASED_PROGRAM) $(BENCHFLAGS)
	@$(MAKE) --no-print-directory bench-cluster

bench-cluster: bin/bench $(RELEASED_PROGRAM) ## Benchmark replication between three nodes against the last release and etcd.
	@.ci/install-tools $(BENCH_TOOLS)
	@bin/bench cluster -dir .cache -release $(RELEASED_PROGRAM) $(CLUSTERBENCHFLAGS)

bench-lbsync: bin/bench $(RELEASED_PROGRAM) ## Benchmark lbsync with HAProxy and nginx under load, against the last release and confd-style polling.
	@.ci/install-tools $(LBSYNC_TOOLS)
	@bin/bench lbsync -release $(RELEASED_PROGRAM) $(LBSYNCBENCHFLAGS)

.PHONY: bench-heartbeat bench-storm
bench-heartbeat: bin/bench ## Benchmark the heartbeats of joined hosts against a bare TLS server; needs root.
	@.ci/install-tools ip
	@unshare --net sh -c 'ip link set lo up && exec bin/bench heartbeat $(HEARTBEATFLAGS)'

bench-storm: bin/bench $(RELEASED_PROGRAM) ## Check that nodes with little spare CPU recover when all hosts reconnect; needs root.
	@.ci/install-tools haproxy ip nft
	@unshare --net sh -c 'ip link set lo up && exec bin/bench storm -release $(RELEASED_PROGRAM) "$$@"' - $(STORMFLAGS)

compare: bin/bench test-traefik .cache/others/bin/consul ## Compare Rollcall, Consul, Traefik, Caddy and etcd in failure scenarios; needs root and micromamba.
	@.ci/install-tools haproxy nginx etcd curl jq ip nft
	@PATH=$$PATH:$(CURDIR)/.cache/others/bin unshare --net sh -c 'ip link set lo up && exec bin/bench compare $(COMPAREFLAGS)'

test-traefik: $(TRAEFIKS:%=.cache/traefik-%/bin/traefik) ## Test the feed's routers with the real Traefik; needs micromamba.
	@for program in $(abspath $^); do \
		PATH=$${program%/*}:$$PATH $(GO) test -tags traefik -run '^TestTraefik' -count=1 ./lbsync || exit; \
	done

.cache/traefik-%/bin/traefik:
	@micromamba create -qy -p $(CURDIR)/.cache/traefik-$* -c conda-forge traefik=$*

.cache/others/bin/consul: .ci/install-rivals
	@.ci/install-rivals $(CURDIR)/.cache/others

dashboards: bin/bench ## Check against Prometheus that every panel has data.
	@.ci/install-tools promtool haproxy openssl
	@bin/bench dashboards $(DASHBOARDSFLAGS)

.PHONY: bin/bench
bin/bench: build
	@mkdir -p .cache
	@$(GO) build -trimpath -o bin/bench ./internal/test/bench

# The release is built each time, so that it has the same compiler and flags as bin/registry.
.PHONY: $(RELEASED_PROGRAM)
$(RELEASED_PROGRAM):
	@echo "==> build $@ from $(RELEASED)"
	@tree=$$(mktemp -d) && trap 'rm -rf "$$tree"' EXIT && git archive $(RELEASED) | tar -x -C "$$tree" && \
		CGO_ENABLED=0 $(GO) build -C "$$tree" -trimpath $(LESS_GC) -o $(CURDIR)/$@ ./cmd/registry

screenshots: ## Take pictures of the status page in .cache/screenshots, and update the README's.
	@.ci/install-tools chromium-headless-shell /usr/share/doc/fonts-inter
	@mkdir -p .cache/screenshots
	@$(GO) test -run '^TestScenes$$' -count=1 ./internal/server/page -page.pictures=$(CURDIR)/.cache/screenshots
	@cp .cache/screenshots/deploying-desktop.webp docs/page.webp

page-load: ## Load-test the status page with 5,000 changing hosts: make page-load PAGE_LOAD=10m.
	@.ci/install-tools chromium-headless-shell
	@$(GO) test -run 'UnderLoad|BesideViewers' -count=1 -v -timeout=2h ./internal/server/page -page.load=$(PAGE_LOAD) -page.hosts=5000

sim: ## Simulate whole sites, and clusters with packet loss: make sim SITE_SEEDS=2000 SIM_SEEDS=5000 SIM_FIRST=1.
	@$(GO) test -run '^TestSeeds$$' -count=1 -failfast -timeout=24h ./internal/test/sim -sim.seeds=$(SITE_SEEDS) -sim.first=$(SIM_FIRST)
	@$(RACE_GO) test -race -run '^TestSimulation$$' -count=1 -failfast -timeout=24h ./internal/server/node \
		-sim.seeds=$(SIM_SEEDS) -sim.first=$(SIM_FIRST)
	@$(TEST_GO) test -run '^TestManyNodes$$' -count=1 -timeout=1h ./gossip -gossip.nodes=200

.PHONY: test-random
test-random: ## Compare many random requests with etcd and with net/http, and check properties with new seeds.
	@.ci/install-tools etcd
	@$(GO) test -run '^TestRandom$$' -count=1 -timeout=1h ./registry/httpapi/difftest -difftest.sequences=1000 -difftest.seed=0
	@$(GO) test -run '^TestRequests$$' -count=1 ./internal/server/fastpath -fastpath.cases=2000000 -fastpath.seed=0
	@$(GO) test -short -count=1 $$(git grep -l pgregory.net/rapid -- '*_test.go' | xargs -n1 dirname | sort -u | sed 's|^|./|')

kills: ## Kill nodes under load and check that no acknowledged write is lost: make kills KILLS=200.
	@$(RACE_GO) test -race -run '^TestKills$$' -count=1 -v -timeout=2h ./internal/test/e2e -kill.rounds=$(KILLS) -seed=$(KILLS_SEED)

soak: ## Soak-test one and three nodes under mixed load, with kills: make soak SOAK=10m.
	@$(GO) test -run '^TestSoak$$' -count=1 -v -timeout=48h ./internal/test/e2e -soak.for=$(SOAK) -seed=0

trouble: ## Inject random failures under load, then compare with a static HAProxy: make trouble TROUBLE=20m.
	@.ci/install-tools haproxy nginx redis-server ip nft mkfs.ext4 promtool
	@$(GO) test -run '^TestTrouble$$/^at_random$$' -count=1 -v -timeout=48h ./internal/test/e2e -trouble.for=$(TROUBLE) -seed=0
	@$(GO) test -run '^TestTrouble$$/^at_random$$' -count=1 -v -timeout=48h ./internal/test/e2e -trouble.for=$(TROUBLE_BY_HAND) -trouble.byhand -seed=0
	@$(GO) test -run '^TestAnswersAtRandom$$' -count=1 -v -timeout=48h ./internal/test/e2e -answers.for=$(TROUBLE) -seed=0
	@$(GO) test -run '^TestAnswersAtRandom$$' -count=1 -v -timeout=48h ./internal/test/e2e -answers.for=$(TROUBLE_BY_HAND) -answers.byhand -seed=0
	@$(GO) test -run '^TestTruthAtRandom$$' -count=1 -v -timeout=48h ./internal/test/e2e -truth.all -truth.for=$(TROUBLE) -seed=0
	@$(GO) test -run '^TestHangsAtRandom$$' -count=1 -v -timeout=48h ./internal/test/e2e -hangs.for=$(TROUBLE) -seed=0
	@$(GO) test -run '^TestNeverWorse' -count=1 -v -timeout=48h ./internal/test/e2e -neverworse.all -neverworse.for=$(TROUBLE) -seed=0
	@$(GO) test -run '^TestRoutesUnderLoad$$' -count=1 -v ./internal/test/e2e -routes.rollouts=5

fleet: ## Replace hosts under load; only POSTs during nginx reloads may fail: make fleet FLEET=500.
	@.ci/install-tools $(LBSYNC_TOOLS)
	@$(GO) test -run '^TestFleet$$' -count=1 -v -timeout=2h ./internal/test/e2e -fleet.hosts=$(FLEET)

compat: ## Test interfaces and data against a release, and run the last one's manual; needs root: make compat RELEASED=COMMIT.
	@.ci/install-tools haproxy nginx etcd ip systemd-nspawn curl jq openssl lego pebble
	@$(GO) test -run '^TestReleased$$' -count=1 ./internal/test/e2e -released=$(RELEASED)
	@$(GO) test -run '^TestReleasedManual$$' -count=1 -timeout=30m ./internal/test/e2e -released=$(LAST_RELEASE)
	@$(GO) test -run '^TestReleased$$/^settings$$' -count=1 ./internal/test/e2e -released=e629514d
	@$(GO) test -run '^TestReleasedHTTPS$$' -count=1 -timeout=30m ./internal/test/e2e -released=e629514d

record-release: ## Record the interfaces and the Go API of a new release, which must then stay: make record-release RELEASED=COMMIT.
	@$(GO) test -run '^TestReleased$$/^offer$$' -count=1 ./internal/test/e2e -released=$(RELEASED) -released.record
	@tree=$$(mktemp -d) && trap 'rm -rf "$$tree"' EXIT && git archive $(RELEASED) | tar -x -C "$$tree" && \
		$(GO) run -C .ci/api . "$$tree" >"$$tree/api.txt" && mv "$$tree/api.txt" .ci/api/released/$(RELEASED).txt
	@echo "==> remove the names of this release from .ci/api/added.txt; make check lists them"

try-apps: ## Compare with a static HAProxy in front of Django, Rails, Express, PHP and Tomcat, and try gRPC and Socket.IO, also behind nginx; needs root.
	@.ci/install-tools $(APP_TOOLS)
	@$(GO) test -run '^TestApp(s|Settings)$$' -count=1 -v -timeout=30m ./internal/test/e2e -apps.all
	@E2E='-run ^TestApp(s|Settings)$$ -apps.all -apps.nginx' .ci/test-balancers $(or $(SUITES),bookworm sid)

try-arm: ## Test the ARM binaries in an emulator, together with the native one.
	@.ci/install-tools qemu-arm qemu-aarch64
	@$(GO) test -run '^TestReleased$$' -count=1 ./internal/test/e2e -released.for=arm
	@$(GO) test -run '^TestReleased$$' -count=1 ./internal/test/e2e -released.for=arm64

try-docker: build ## Run the examples of docs/guides/docker.md on two engines under load; needs root.
	@.ci/install-tools haproxy ip iptables dockerd docker-compose
	@$(GO) test -tags docker -exec 'unshare --net' -run '^TestDocker$$' -count=1 -timeout 1h -v ./internal/test/e2e

try-kubernetes: build chart-tools ## Follow the manual and upgrade the released chart in a real cluster, under load; needs root and micromamba.
	@.ci/install-tools haproxy
	@PATH=$(CURDIR)/$(HELM_DIR)/bin:$$PATH .ci/kubernetes/try .cache/kubernetes $(RELEASED) $(KUBERNETES)

test-balancers: ## Run lbsync's tests with the HAProxy and nginx of Debian suites; needs root: make test-balancers SUITES="trixie sid".
	@.ci/test-balancers $(SUITES)

try-init: ## Check lbsync init against a directory of configurations, without starting them: make try-init FOLDER=/path.
	@.ci/install-tools haproxy nginx ngx_stream_module.so ip
	@$(GO) test -c -o .cache/setup.test ./lbsync/setup
	@cd lbsync/setup && unshare --net sh -c 'ip link set lo up && exec ../../.cache/setup.test -test.run "^TestFolder$$" -test.v -setup.folder "$(abspath $(FOLDER))"'

test-sqs: ## Test `registry hooks` against a second SQS implementation; the first build takes minutes.
	@cd internal/register/hooks/sqstest && $(RACE_GO) test -race -count=1 ./...

mutants: test-tools ## Run mutation tests: inject one bug at a time and check that a test fails.
	@$(TEST_GO) run ./internal/test/mutants

fuzz: ## Run every fuzz target: make fuzz FUZZTIME=10m.
	@.ci/fuzz $(FUZZTIME)

release: ## Build binaries for Linux and macOS, Debian and RPM packages and checksums in dist: make release VERSION=v1.2.3.
	@.ci/release $(VERSION)

try-deb: ## Install, start, upgrade, remove and purge the Debian package in a booted container; needs root.
	@.ci/try-package deb

try-rpm: ## Run the same test on the RPM package, with Debian's rpm.
	@.ci/try-package rpm

install-tools: $(GOLANGCI) ## Install the dependencies of test, run and bench.
	@.ci/install-tools $(TEST_TOOLS) $(BENCH_TOOLS)

.PHONY: chart chart-tools
chart: chart-tools ## Check the Helm chart, its alerts and dashboards: make chart CHARTFLAGS=-update after a change.
	@.ci/install-tools promtool haproxy
	@$(TEST_GO) test -count=1 ./charts $(CHARTFLAGS)

chart-tools: $(HELM_DIR)/bin/helm
	@:

# Debian has no helm. Without micromamba it is built, but not optimised, which would take longer than all its runs.
$(HELM_DIR)/bin/helm:
	@echo "==> install helm $(HELM_VERSION)"
	@command -v micromamba >/dev/null && \
		micromamba create -qy -p $(CURDIR)/$(HELM_DIR) --override-channels -c conda-forge kubernetes-helm=$(HELM_VERSION:v%=%) || { \
		echo "==> build helm, which takes minutes; micromamba would install it in seconds"; \
		$(INSTALL_TOOL) -gcflags='all=-N -l -dwarf=false' -gcflags=std=-dwarf=false helm.sh/helm/v4/cmd/helm@$(HELM_VERSION); }

clean: ## Remove build output and caches.
	rm -rf bin dist .cache
