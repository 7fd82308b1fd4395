# Rollcall. The two commands to start with:
#
#   make run     build the registry and see it work on this machine
#   make test    everything that continuous integration runs
#
# Both need Go, make and git, nothing else: what else they use they install, from Debian packages and from pinned
# Go modules. `make help` lists the rest.

GO ?= go
export GO

# Time per fuzz target in `make fuzz`.
FUZZTIME ?= 10m

# How many runs `make sim` makes, and the seed of the first.
SIM_SEEDS ?= 5000
SIM_FIRST ?= 1

# How many times each test of `make kills` kills.
KILLS ?= 200

# How long `make soak` goes on.
SOAK ?= 10m

# How long `make page-load` looks.
PAGE_LOAD ?= 1m

# How many times `make flaky` runs the tests, and of which packages.
FLAKY    ?= 20
PACKAGES ?= ./...

# How long each of the two parts of `make trouble` takes.
TROUBLE ?= 20m

# How many hosts end at each balancer of `make fleet`.
FLEET ?= 500

# The suites of `make test-balancers`; none is all that it knows.
SUITES ?=

# The commit of the release that `make compat` and `make try-kubernetes` look at.
RELEASED ?= df47d83

# The haproxy.cfg and nginx.conf files for `make try-init`.
FOLDER ?=

# Flags of the benchmarks, for example: make bench BENCHFLAGS='-only put -rounds 3' CLUSTERBENCHFLAGS='-only latency'.
BENCHFLAGS        ?=
CLUSTERBENCHFLAGS ?=
LBSYNCBENCHFLAGS  ?=
DASHBOARDSFLAGS   ?=
COMPAREFLAGS      ?=

GOLANGCI_VERSION := v2.15.0
GOLANGCI := .cache/golangci-lint-$(GOLANGCI_VERSION)/golangci-lint
DEADCODE := $(GO) run golang.org/x/tools/cmd/deadcode@v0.52.0
VULNCHECK := $(GO) run golang.org/x/vuln/cmd/govulncheck@v1.9.0

# Tests under the race detector run with this toolchain where it can be had: Go 1.26's dies now and then, or at once, when two
# threads run timers of one synctest bubble (golang/go#78156).
RACE_TOOLCHAIN := go1.27.4
RACE_ENV = $(if $(shell GOTOOLCHAIN=$(RACE_TOOLCHAIN) $(GO) version 2>/dev/null),GOTOOLCHAIN=$(RACE_TOOLCHAIN)) CGO_ENABLED=1
RACE_GO = $(RACE_ENV) $(GO)

# For the chart: helm is built when it is first used, into .cache; the schemas of Kubernetes come from a module.
HELM_VERSION := v3.22.0
KUBE_SCHEMAS_VERSION := v0.0.4
KUBE_SCHEMAS_SUM := h1:tGKuv0awYHn11Cb6KPsZKxUmHgavF46K3NvVH0Nse9U=
CHARTFLAGS ?=

# Programs that the tests start or that the race detector needs; .ci/install-tools knows the package of each.
TEST_TOOLS  := haproxy nginx ngx_stream_module.so keepalived redis-server etcd etcdctl promtool ip nft cc systemd-analyze systemd-nspawn curl openssl jq chromium ansible-playbook
BENCH_TOOLS := etcd wrk ip
LBSYNC_TOOLS := haproxy nginx

# Debian keeps haproxy, nginx, ip and nft where only root looks.
export PATH := $(PATH):/usr/local/sbin:/usr/sbin:/sbin

# Tests and benchmarks must not read the client settings of this machine.
export ROLLCALL_CLIENT_CONFIG :=

.DEFAULT_GOAL := help
.PHONY: help run build test flaky check audit bench bench-cluster bench-lbsync compare dashboards screenshots page-load sim kills soak trouble fleet compat try-arm try-docker try-kubernetes test-balancers try-init test-sqs mutants fuzz release try-deb try-rpm install-tools clean

help: ## Show this list.
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-14s %s\n", $$1, $$2 }' Makefile

run: build ## Build, and show it at work: a node, lbsync, HAProxy, three frontends. Ctrl-C stops all.
	@.ci/install-tools haproxy || echo "==> going on without HAProxy"
	@exec bin/registry demo

build: ## Build bin/registry.
	@echo "==> build bin/registry"
	@CGO_ENABLED=0 $(GO) build -trimpath -o bin/registry ./cmd/registry

# The tests come last, so that the last lines are theirs.
test: ## Install what the tests need, check the code, run all tests.
	@.ci/install-tools $(TEST_TOOLS)
	@$(MAKE) --no-print-directory check
	@$(MAKE) --no-print-directory chart-tools
	@$(RACE_ENV) $(MAKE) --no-print-directory build # Tests of the documents run it too, and then find all in Go's cache.
	@echo "==> go test -race"
	@$(RACE_GO) test -race -shuffle=on -timeout=25m -vet=off -ldflags=-w ./... # The linters include vet; nobody debugs these programs.

flaky: ## Run the tests many times, and count those that ever fail: make flaky FLAKY=20 PACKAGES=./internal/hooks.
	@.ci/install-tools $(TEST_TOOLS)
	@$(MAKE) --no-print-directory chart-tools
	@$(RACE_ENV) .ci/flaky $(FLAKY) $(PACKAGES)

# The linters look at the code as the race detector needs it, so that the tests need not compile all packages once more.
check: $(GOLANGCI) ## Look at the code without running it: vet, linters, formatting, go.mod.
	@echo "==> go mod tidy -diff"
	@$(GO) mod tidy -diff
	@echo "==> golangci-lint $(GOLANGCI_VERSION)"
	@GOFLAGS=-race $(RACE_ENV) $(GOLANGCI) run ./...

$(GOLANGCI):
	@echo "==> build golangci-lint $(GOLANGCI_VERSION) (the first time it takes minutes)"
	@$(RACE_ENV) GOFLAGS= GOBIN=$(CURDIR)/$(@D) $(GO) install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(GOLANGCI_VERSION)

audit: ## Look for code that nothing uses and for known vulnerabilities; needs vuln.go.dev.
	@echo "==> deadcode"
	@$(DEADCODE) -test ./...
	@echo "==> govulncheck"
	@$(VULNCHECK) ./...

bench: bin/bench ## Compare speed and memory with etcd and a bare handler; prints a table. Then bench-cluster.
	@.ci/install-tools $(BENCH_TOOLS)
	@bin/bench node -dir .cache $(BENCHFLAGS)
	@$(MAKE) --no-print-directory bench-cluster

bench-cluster: bin/bench ## Measure replication between three nodes, beside three of etcd; prints a table.
	@.ci/install-tools $(BENCH_TOOLS)
	@bin/bench cluster -dir .cache $(CLUSTERBENCHFLAGS)

bench-lbsync: bin/bench ## Measure lbsync with real balancers under load, beside confd's way of working; prints a table.
	@.ci/install-tools $(LBSYNC_TOOLS)
	@bin/bench lbsync $(LBSYNCBENCHFLAGS)

compare: bin/bench .cache/others/bin/consul ## Give Rollcall, Consul, Traefik and etcd the same bad days; prints a table. Needs root and micromamba.
	@.ci/install-tools haproxy etcd curl jq ip
	@PATH=$$PATH:$(CURDIR)/.cache/others/bin unshare --net sh -c 'ip link set lo up && exec bin/bench compare $(COMPAREFLAGS)'

.cache/others/bin/consul: .ci/install-rivals
	@.ci/install-rivals $(CURDIR)/.cache/others

dashboards: bin/bench ## Run a cluster with a Prometheus, see that every panel has data, and draw docs/dashboards.svg.
	@.ci/install-tools promtool haproxy openssl
	@bin/bench dashboards $(DASHBOARDSFLAGS)

.PHONY: bin/bench
bin/bench: build
	@mkdir -p .cache
	@$(GO) build -trimpath -o bin/bench ./internal/bench

screenshots: ## Take the README's picture of the page.
	@.ci/install-tools chromium
	@$(GO) test -run '^TestScreenshot$$' -count=1 ./internal/page -page.screenshot=$(CURDIR)/docs/page.webp

page-load: ## Look at the page with 5,000 hosts that change all the time, and measure it: make page-load PAGE_LOAD=10m.
	@.ci/install-tools chromium
	@$(GO) test -run 'UnderLoad|BesideViewers' -count=1 -v -timeout=2h ./internal/page -page.load=$(PAGE_LOAD) -page.hosts=5000

sim: ## Simulate many clusters under faults, with the race detector: make sim SIM_SEEDS=5000 SIM_FIRST=1.
	@$(RACE_GO) test -race -run '^TestSimulation$$' -count=1 -failfast -timeout=24h ./internal/node \
		-sim.seeds=$(SIM_SEEDS) -sim.first=$(SIM_FIRST)

kills: ## Kill nodes under load, alone and of three, and see that nothing acknowledged is lost: make kills KILLS=200.
	@$(RACE_GO) test -race -run '^TestKill(One|OfThree)$$' -count=1 -v -timeout=2h ./internal/e2e -kill.rounds=$(KILLS)

soak: ## Run one node and three under mixed load with kills for long: make soak SOAK=10m.
	@$(GO) test -run '^TestSoak$$' -count=1 -v -timeout=48h ./internal/e2e -soak.for=$(SOAK)

trouble: ## Have checks, agents, hosts, lbsync and the registry fail at random, and see that no request does; then compare with a static HAProxy: make trouble TROUBLE=20m.
	@.ci/install-tools haproxy redis-server
	@$(GO) test -run '^TestTrouble$$/^at_random$$' -count=1 -v -timeout=48h ./internal/e2e -trouble.for=$(TROUBLE) -trouble.seed=0
	@$(GO) test -run '^TestAnswersAtRandom$$' -count=1 -v -timeout=48h ./internal/e2e -answers.for=$(TROUBLE)
	@$(GO) test -run '^TestNeverWorse' -count=1 -v -timeout=48h ./internal/e2e -neverworse.for=$(TROUBLE)

fleet: ## Have hosts come and go under load, behind HAProxy and nginx; no request may fail, but POSTs at nginx's reloads: make fleet FLEET=500.
	@.ci/install-tools $(LBSYNC_TOOLS)
	@$(GO) test -run '^TestFleet$$' -count=1 -v -timeout=2h ./internal/e2e -fleet.hosts=$(FLEET)

compat: ## Build a release, and see that this tree offers all that it did and that they read each other's data: make compat RELEASED=COMMIT.
	@$(GO) test -run '^TestReleased$$' -count=1 ./internal/e2e -released=$(RELEASED)

try-arm: ## Run the programs for ARM in an emulator, beside that of this machine.
	@.ci/install-tools qemu-arm qemu-aarch64
	@$(GO) test -run '^TestReleased$$' -count=1 ./internal/e2e -released.for=arm
	@$(GO) test -run '^TestReleased$$' -count=1 ./internal/e2e -released.for=arm64

try-docker: build ## Run the examples of docs/docker.md on two engines under load, and see that no request fails; needs root.
	@.ci/install-tools haproxy ip iptables dockerd docker-compose
	@$(GO) test -exec 'unshare --net' -run '^TestDocker$$' -count=1 -timeout 20m -v ./internal/e2e -docker

try-kubernetes: build chart-tools ## Upgrade the released chart in a real cluster, and have trouble under load; needs root and micromamba.
	@.ci/install-tools haproxy
	@PATH=$(CURDIR)/.cache/helm-$(HELM_VERSION):$$PATH .ci/kubernetes/try .cache/kubernetes $(RELEASED)

test-balancers: ## Run lbsync's tests with the HAProxy and nginx of each Debian suite: make test-balancers SUITES="trixie sid".
	@.ci/test-balancers $(SUITES)

try-init: ## Run lbsync init on files of other people, and compare: make try-init FOLDER=/path. No balancer starts.
	@.ci/install-tools haproxy nginx ngx_stream_module.so ip
	@$(GO) test -c -o .cache/setup.test ./lbsync/setup
	@cd lbsync/setup && unshare --net sh -c 'ip link set lo up && exec ../../.cache/setup.test -test.run "^TestFolder$$" -test.v -setup.folder "$(abspath $(FOLDER))"'

test-sqs: ## Test `registry hooks` with another SQS than that of make test; its first build takes minutes.
	@cd internal/hooks/sqstest && $(GO) mod tidy -diff && $(RACE_GO) test -race -count=1 ./...

mutants: ## Break replication, lbsync, waits and more in many ways, one at a time, and see that the tests notice.
	@$(GO) run .ci/mutants*.go

fuzz: ## Fuzz each target for long: make fuzz FUZZTIME=10m.
	@.ci/fuzz $(FUZZTIME)

release: ## Make binaries, Debian and RPM packages and checksums in dist: make release VERSION=v1.2.3.
	@.ci/release $(VERSION)

try-deb: ## Install, start, upgrade, remove and purge the Debian package in a booted Debian of its own; needs root.
	@.ci/try-package deb

try-rpm: ## The same with the RPM package and Debian's rpm.
	@.ci/try-package rpm

install-tools: $(GOLANGCI) ## Install all that test, run and bench use.
	@.ci/install-tools $(TEST_TOOLS) $(BENCH_TOOLS)

.PHONY: chart chart-tools
chart: chart-tools ## Check the Helm chart, its alerts and dashboards: make chart CHARTFLAGS=-update after a change.
	@.ci/install-tools promtool haproxy cc
	@$(RACE_GO) test -race -count=1 ./charts $(CHARTFLAGS)

chart-tools: .cache/helm-$(HELM_VERSION)/helm

.cache/helm-$(HELM_VERSION)/helm:
	@echo "==> build helm $(HELM_VERSION) (the first time it takes minutes)"
	@$(RACE_ENV) GOFLAGS= GOBIN=$(CURDIR)/$(@D) $(GO) install -ldflags="-s -w" helm.sh/helm/v3/cmd/helm@$(HELM_VERSION)

clean: ## Remove what these targets have built.
	rm -rf bin dist .cache
