# make run and make test are all that is needed to start with; both want Go and
# make, and no C compiler. make help lists the everyday targets, and make help-all the rest.

GO      ?= go
PREFIX  ?= /usr
BINDIR  ?= $(PREFIX)/bin

BUILD   := build
BINARY  := $(BUILD)/consul

# The date is that of the commit, so that one commit gives one binary.
REVISION   := $(shell git rev-parse HEAD 2>/dev/null)
BUILDDATE  := $(shell TZ=UTC git log -1 --date=format-local:%Y-%m-%dT%H:%M:%SZ --format=%cd 2>/dev/null)
VERSIONPKG := consul.internal/internal/version
LDFLAGS := -s -w $(if $(REVISION),-X $(VERSIONPKG).Revision=$(REVISION) -X $(VERSIONPKG).BuildDate=$(BUILDDATE))

# Everything but make race works without cgo.
export CGO_ENABLED ?= 0
# Paths of this machine have no place in the binary. Builds, tests and linters all get the
# flag, so that each package is compiled once, in whatever folder the repository is.
export GOFLAGS := $(sort -trimpath $(shell $(GO) env GOFLAGS 2>/dev/null))

# Tests that start the program use this binary; see test/harness.
WITH_BINARY = CONSUL_BINARY=$(abspath $(BINARY))
# GOTEST is go test that also names the skipped tests. Many tests mostly wait, so more
# of them run at once than a small machine has cores.
GOTEST = $(WITH_BINARY) $(GO) run ./test/summary $(GO) test -json -p $(JOBS) -parallel $(JOBS)
JOBS     ?= 4
PACKAGES ?= ./...
# These two have targets of their own, which print their counts.
NOT_MANUAL_OR_RECORDED := -skip '^Test(RecordedBehaviour|Pages)$$'

FUZZTIME  ?= 30s
BENCH     ?= .
BENCHTIME ?= 1s
BENCHCOUNT ?= 6
REF       ?= HEAD

# No target is a file. make help shows the descriptions after ##, and make help-all also those after ###.
TARGETS := $(sort $(shell sed -n 's/^\([a-z][a-z0-9-]*\):.*/\1/p' $(MAKEFILE_LIST)))
.PHONY: $(TARGETS)

help: ### list the everyday targets
	@awk -F':.* ## ' '/^[a-z0-9-]+:.* ## /{printf "  %-13s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

help-all: ## list all targets: more tests, benchmarks and binaries, and each NAME of make interop
	@awk -F':.*## ' '/^[a-z0-9-]+:.*## /{sub(/^interop-/, "interop NAME=", $$1); printf "  %-26s %s\n", $$1, $$2}' \
		$(MAKEFILE_LIST) | LC_ALL=C sort

build: ## build the stripped, static binary build/consul
	$(GO) build -ldflags '$(LDFLAGS)' -o $(BINARY) ./cmd/consul

discover: ### build build/consul-discover for retry_join = ["provider=..."] (a module of its own; some minutes)
	$(GO) build -C cmd/consul-discover -ldflags '-s -w' -o $(abspath $(BINARY))-discover .

kubernetes: ### build build/consul-kubernetes, which registers the services of a cluster (a module of its own)
	$(GO) build -C cmd/consul-kubernetes -ldflags '-s -w' -o $(abspath $(BINARY))-kubernetes .

cross: ### build build/consul-OS-ARCH for darwin/arm64, freebsd/amd64 and linux/arm (minutes with a cold cache)
	for target in darwin/arm64 freebsd/amd64 linux/arm; do \
		GOOS=$${target%/*} GOARCH=$${target#*/} $(GO) build -ldflags '$(LDFLAGS)' -o $(BINARY)-$${target%/*}-$${target#*/} ./cmd/consul || exit; \
	done

test-portable: ### run the quick start on Linux with the code for macOS and FreeBSD, which the build tag portable selects (root)
	$(GO) build -tags portable -ldflags '$(LDFLAGS)' -o $(BINARY)-portable ./cmd/consul
	CONSUL_BINARY=$(abspath $(BINARY))-portable $(GO) run ./test/summary $(GO) test -json -count=1 -tags portable \
		-run '^TestPortable|^TestPages$$/^docs$$/^tutorials$$/^quickstart' ./test/docs

test-kubernetes: ### run the tests of consul-kubernetes that need no cluster
	$(GO) test -C cmd/consul-kubernetes $(TESTFLAGS) .

run: build ## start an agent with the sample services until Ctrl-C
	@scripts/run.sh $(BINARY) $(BUILD)/run

demo: build ## run two datacenters on loopback until Ctrl-C, and ask a name across (SERVERS in each, default 3)
	@scripts/demo.sh $(BINARY) $(BUILD)/demo

packages: build discover kubernetes ## make a .deb, an .rpm and an archive for this machine in build/packages (VERSION)
	GO=$(GO) scripts/packages.sh $(BINARY) $(BUILD)

release: build ## make the files of a release for all platforms in build/release (needs zip; SIGNING_KEY)
	@GO=$(GO) scripts/release.sh $(BINARY) $(BUILD)

test-release: ### build the release twice, compare the two, and run its arm64 and arm binaries under qemu (root)
	@scripts/test-release.sh

test-arm: ### run the short tests of the state, the DNS server and the views on 32-bit ARM (needs qemu-arm-static)
	GOARCH=arm GOARM=7 $(GO) test -short -timeout 30m -exec qemu-arm-static ./store/state ./dnsserver ./view

test-packages: build discover kubernetes ### install, run, upgrade from the release FROM, and purge the package in Debian roots (root; debootstrap fetches some 100 MB)
	GO=$(GO) scripts/test-packages.sh $(BINARY) $(BUILD)

test-restarts: build discover kubernetes ### restart, upgrade, kill and freeze agents under systemd, and count lost queries (root; 2 minutes)
	GO=$(GO) scripts/test-restarts.sh $(BINARY)

test-machines: build ### enrol, reboot, upgrade and purge throw-away machines with many kinds of resolver and network (root; RUN=regexp for some kinds)
	@GO=$(GO) scripts/test-machines.sh $(BINARY) -test.parallel $(JOBS) -test.run 'TestMachines/$(if $(RUN),($(value RUN)))'

machine: build ### keep a throw-away server and a client of KIND (default networkd) running until Ctrl-C (root)
	@rm -rf $(BUILD)/machine && mkdir $(BUILD)/machine && trap 'rm -rf $(BUILD)/machine' EXIT INT TERM && \
		GO=$(GO) scripts/test-machines.sh $(BINARY) -test.run TestByHand -kind $(or $(KIND),networkd) -entrances $(BUILD)/machine

man: build ### write manual pages and completions for shells into build/manual
	$(BINARY) manual $(BUILD)/manual

docs: ## write the pages in docs/reference out of the code
	$(GO) test -count=1 -run '^TestReference$$' ./cmd/consul ./internal/metrics -args -write

test: build ## run every package in its short form and name what was skipped (no root; PACKAGES=./store, TESTFLAGS)
	$(GOTEST) -short -timeout 30m $(TESTFLAGS) $(PACKAGES)

test-all: ## run test-long, conformance, test-docs and test-cluster (root; half an hour)
	@$(MAKE) --no-print-directory -j1 test-long conformance test-docs test-cluster

test-long: build ### run every package in its long form (PACKAGES, TESTFLAGS)
	$(GOTEST) -timeout 30m $(NOT_MANUAL_OR_RECORDED) $(TESTFLAGS) $(PACKAGES)

test-docs: build ### run the commands of the README and the manual in namespaces, and check all links (root)
	$(GOTEST) -count=1 -parallel 6 ./test/docs

# make interop NAME=x runs the target interop-x. Without NAME it runs these, which leaves out the long build of Traefik.
INTEROP_DEFAULT := api mesh prometheus metrics keys dns ui identity nomad vault haproxy \
	migration steering federation records resolver containers updates external kubernetes address terraform ansible
INTEROP_NAMES := $(patsubst interop-%,%,$(filter interop-%,$(TARGETS)))
# Only the command line counts, because some systems have the host's name in the environment variable NAME.
INTEROP_CHOSEN := $(or $(if $(filter command line,$(origin NAME)),$(NAME)),$(INTEROP_DEFAULT))
INTEROP_UNKNOWN := $(filter-out $(INTEROP_NAMES),$(INTEROP_CHOSEN))

interop: $(if $(INTEROP_UNKNOWN),,$(INTEROP_CHOSEN:%=interop-%)) ## run other people's programs against the agent (root; minutes; NAME=dns for one)
	$(if $(INTEROP_UNKNOWN),$(error unknown NAME "$(INTEROP_UNKNOWN)"; the names are: $(INTEROP_NAMES)))

interop-prometheus: build ### run the service discovery of the real Prometheus against the agent (a module of its own)
	cd test/interop/prometheus && $(WITH_BINARY) $(GO) test -count=1 ./...

interop-metrics: build ### have Debian's promtool judge alerts and metrics, and its Prometheus scrape and discover (root; installs it on Debian; RUN=regexp)
	@$(WITH_BINARY) GO=$(GO) scripts/interop-metrics.sh '$(RUN)'

interop-keys: build ### run Patroni, python-consul, npm's consul and libkv's election against the agent (root for installing them)
	@$(WITH_BINARY) GO=$(GO) scripts/interop-keys.sh

interop-api: build ### run the official Go client's own tests against the agent (RUN=regexp)
	@GO=$(GO) scripts/interop-api.sh $(BINARY) '$(or $(RUN),.)'

interop-dns: build ### run dig, drill, kdig, getent, dnsmasq, unbound, BIND, NSD and Knot against the agent (root; installs them on Debian; RUN=regexp)
	@$(WITH_BINARY) GO=$(GO) scripts/interop-dns.sh '$(RUN)'

interop-mesh: build ### run PostgreSQL, Redis, HTTP/2, HAProxy and other users through the built-in proxy, with kills (root; installs them on Debian; RUN=regexp)
	@GO=$(GO) scripts/interop-mesh.sh $(BINARY) '$(or $(RUN),.)' 'Speed|Traefik'

interop-mesh-traefik: build ### have Traefik with connectAware connect into the built-in proxy (root; builds Traefik once, which takes long)
	@TRAEFIK=$$(GO=$(GO) scripts/traefik.sh) GO=$(GO) scripts/interop-mesh.sh $(BINARY) Traefik

interop-ui: build ### open the web UI in headless Chromium against two datacenters (root; installs it on Debian); screenshots in build/ui
	@$(WITH_BINARY) GO=$(GO) scripts/interop-ui.sh

interop-identity: build ### have OpenSSL, go-spiffe and HAProxy judge the mesh's certificates through a rotation (needs haproxy)
	@GO=$(GO) scripts/interop-identity.sh rotation $(BINARY)

interop-traefik: build ### have Traefik reach a native service (TRAEFIK=binary; otherwise one long build, which is cached)
	@GO=$(GO) scripts/interop-identity.sh traefik $(BINARY)

PROGRAMS = $(WITH_BINARY) GO=$(GO) scripts/interop-programs.sh

interop-nomad: build ### have Nomad register, check, deploy, render and run sidecars, also with workload identities (root; NOMAD=binary, RUN=regexp)
	@$(PROGRAMS) nomad '$(RUN)'

interop-vault: build ### have Vault store its data and fail over, and use it as the mesh's authority (root; VAULT=binary, RUN=regexp)
	@$(PROGRAMS) vault '$(RUN)'

interop-terraform: build ### apply, change and destroy docs/guides/terraform.md with OpenTofu and the providers consul and dns (root; TOFU=binary, TOFU_PLUGINS=directory)
	@$(PROGRAMS) terraform '$(RUN)'

interop-ansible: build ### run the playbook and the cloud-init file of docs/guides/unattended.md on throw-away machines (root; RUN=regexp)
	@GO=$(GO) scripts/interop-ansible.sh $(BINARY) '$(RUN)'

interop-haproxy: build ### have HAProxy find 120 instances by DNS (root; RUN=regexp)
	@$(PROGRAMS) haproxy '$(RUN)'

interop-address: build ### share one address between two agents with BIRD and with keepalived, through stops, kills and cuts (root; RUN=regexp)
	@$(PROGRAMS) address '$(RUN)'

interop-steering: build ### count how glibc, Go, Node, dnsmasq and unbound follow weights and splits; zones, Sticky, drains (root; RUN=regexp)
	@$(PROGRAMS) steering '$(RUN)'

interop-records: build ### ask BIND and the product 100,000 random questions about the same DNS zones; an ALIAS through outages (root; RUN=regexp)
	@$(PROGRAMS) records '$(RUN)'

interop-resolver: build ### be a site's only resolver: 20,000 random questions beside BIND; Samba, glibc, DNSSEC, systemd-resolved, a flood (root; RUN=regexp)
	@$(PROGRAMS) resolver '$(RUN)'

interop-containers: build ### register the containers of a real Podman and Docker, and run the image and compose.yaml (root; COMPOSE=binary, RUN=regexp)
	@$(PROGRAMS) containers '$(RUN)'

interop-updates: build ### send DNS updates with nsupdate, knsupdate, certbot and Kea, compare random ones with BIND, and copy zones from BIND and Knot (root; RUN=regexp)
	@$(PROGRAMS) updates '$(RUN)'

interop-external: build ### have three checkers run 10,000 external checks beside a PostgreSQL that stops, with kills and cuts (root; RUN=regexp)
	@$(PROGRAMS) external '$(RUN)'

interop-kubernetes: build ### run consul-kubernetes against real API servers: 10,000 endpoints, takeovers, outages (root; RUN=regexp)
	@$(PROGRAMS) kubernetes '$(RUN)'

interop-federation: build ### join datacenters over real networks with faults, such as a path that drops large packets (root; RUN=regexp)
	@$(PROGRAMS) federation '$(RUN)'

interop-migration: build ### follow docs/guides/migration.md from a real Consul, with Patroni moving over (root; OLD_CONSUL=binary, RUN=regexp)
	@$(PROGRAMS) migration '$(RUN)'

test-identity: ### renew certificates for a year of fake time, under outages and rotations, and for hours without a quorum
	$(GO) test -count=1 -v -timeout 30m -run '^TestYear$$' ./mesh/authority -args -ca.days=365
	$(GO) test -count=1 -v -run '^TestLeavesOutliveServers$$' ./daemon -args -identity.full

test-registrations: ### check the rules for changed registrations on 5,000 random sequences in fake time (SEED=n is the first)
	$(GO) test -count=1 -timeout 30m -run '^TestRegistrationModel$$' ./agent -args -model.seeds=5000 -model.seed=$(or $(SEED),1)

conformance: build ### run the recorded cases against real agents (ARGS=-only=regexp for some files)
	$(WITH_BINARY) $(GO) test -count=1 -v -run '^TestRecordedBehaviour$$' ./test/conformance $(if $(ARGS),-args $(ARGS))

test-cluster: build ## run a cluster of real processes under faults (root; FULL=1 runs longer; RUN, SEED, FORMER=binary)
	@$(WITH_BINARY) GO=$(GO) SEED=$(SEED) RUN='$(RUN)' FORMER=$(abspath $(FORMER)) scripts/test-cluster.sh $(FULL)

# Twice that long: three servers, then five. make test-cluster has a short form of it.
torture: build ### work on keys, locks and the catalog under random faults for DURATION (default 10m), judged by porcupine (root; FAULT='paused leader' for one kind)
	@$(WITH_BINARY) GO=$(GO) SEED=$(SEED) RUN='^TestTorture$$' TORTURE=$(or $(DURATION),10m) scripts/test-cluster.sh

# Fake time: it takes as long as the processor needs. The agents' disks are in memory where Linux offers that.
# It takes SEEDS=50 or FOR=1h, from SEED; ROUNDS=10; PLAN=file; LOG=file; SHRINK=1; REPLAY=1 with TRACE=file.
simulate: ## run whole agents in fake time under random faults (SEEDS=50, ROUNDS=10; more in CONTRIBUTING.md)
	$(if $(TRACE),$(if $(REPLAY),,$(error TRACE needs REPLAY=1)))
	$(if $(filter-out 1,$(REPLAY) $(SHRINK)),$(error REPLAY and SHRINK take only 1: leave them out otherwise))
	$(if $(filter 0,$(ROUNDS)),$(error ROUNDS must be positive))
	@mkdir -p build
	$(if $(REPLAY),$(GO) run ./test/replay $(BUILD)/replay)
	$(if $(wildcard /dev/shm),TMPDIR=/dev/shm) GOGC=400 $(GO) test -count=1 -v -timeout 0 \
		$(if $(REPLAY),-overlay $(BUILD)/replay/overlay.json -tags replay -vet=off -run '^TestReplay$$',-run '^TestSimulation$$') ./daemon -args \
		-sim.seed=$(or $(SEED),1) -sim.seeds=$(or $(SEEDS),$(if $(SEED)$(PLAN)$(REPLAY),1,50)) -sim.for=$(or $(FOR),0) \
		-sim.rounds=$(or $(ROUNDS),$(if $(FAULTS),$$(($(FAULTS) / 4 + 1)),10)) -sim.out=$(abspath build/plans) \
		$(if $(PLAN),-sim.plan=$(abspath $(PLAN))) $(if $(LOG),-sim.log=$(abspath $(LOG))) $(if $(SHRINK),-sim.shrink) \
		$(if $(TRACE),-sim.trace=$(abspath $(TRACE)))

# It takes ONLY='name name', LIMIT=10m for each patch, SEED, ROUNDS, and JOBS, whose default here is the number of cores.
mutate: ## measure which deliberate faults the simulation finds (up to LIMIT=10m for each; ONLY=name)
	@$(if $(wildcard /dev/shm),TMPDIR=/dev/shm GOTMPDIR=$(or $(GOTMPDIR),$(TMPDIR),/tmp)) $(GO) run ./test/mutate -go=$(GO) \
		-out=$(BUILD)/mutate -only='$(ONLY)' $(if $(LIMIT),-limit=$(LIMIT)) $(if $(SEED),-seed=$(SEED)) \
		$(if $(ROUNDS),-rounds=$(ROUNDS)) $(if $(filter-out file,$(origin JOBS)),-jobs=$(JOBS))

torture-names: simulate ### another name for simulate

test-hostile: ### besiege a real agent with slow and idle clients, floods, large requests and random names (10,000 connections; some minutes)
	$(GO) test -count=1 -v -timeout 30m -run '^Test(Hostile|NameFlood)$$' ./daemon -args -hostile.full

# The former release is built out of the history.
test-upgrade: ### upgrade a cluster of the release FROM (default 5a8391f) under writes, by the random plans of two SEEDS (SEED=n for one), a hub with two linked sites, and an enrolled federation
	@mkdir -p $(BUILD)/upgrade && rm -rf $(BUILD)/upgrade/*
	git archive $(or $(FROM),5a8391f) | tar -x -C $(BUILD)/upgrade
	cd $(BUILD)/upgrade && $(GO) build -trimpath -o ../consul-former ./cmd/consul
	$(GO) test -count=1 -v -timeout 4h -run '^TestRollingUpgrade' ./daemon -args -upgrade.from=$(CURDIR)/$(BUILD)/consul-former \
		-upgrade.seed=$(or $(SEED),0) -upgrade.seeds=$(or $(SEEDS),$(if $(SEED),1,2))

test-backup: ### save and restore SIZE (default 500) MB of keys at a leader, a follower and a client, under writes (some GiB)
	$(GO) test -count=1 -v -timeout 30m -run '^TestBackup$$' ./daemon -args -backup.size=$(or $(SIZE),500)

test-migrate: ### copy KEYS (default 100000) keys, a token for each hundred and all other kinds between two clusters, with two interruptions
	$(GO) test -count=1 -v -timeout 30m -run '^TestMigrate$$' ./cmd/consul -args -migrate.keys=$(or $(KEYS),100000)

test-follow: ### follow a mock of Consul under changes and outages for DURATION (default 1h) of fake time
	$(GO) test -count=1 -v -timeout 60m -run '^TestFollowed' ./daemon -args -follow.for=$(or $(DURATION),1h)

test-discover: ### run consul-discover against mocks of EC2 and Kubernetes, in a network namespace (root)
	$(GO) test -C cmd/consul-discover -count=1 -v -exec "unshare -n sh -c 'ip link set lo up && exec \"\$$@\"' -" .

# Fake time: it takes as long as the processor needs.
test-large: ### put MEMBERS (default 1000) agents into one pool that loses packets for ten virtual minutes (hours, some GiB)
	$(GO) test -count=1 -v -run '^TestExchangeInterval$$' ./gossip -args -gossip.large
	$(GO) test -count=1 -v -timeout 24h -run '^TestLargePool$$' ./daemon -args -cluster.large=$(or $(MEMBERS),1000)

# The race detector can crash when two threads run timers of one fake clock (golang.org/issue/78156), hence -cpu 1.
# It finds races by the order of events, so it needs no second thread.
race: build ## run the short form with the race detector (needs a C compiler; PACKAGES, TESTFLAGS)
	CGO_ENABLED=1 $(GOTEST) -race -cpu 1 -short -timeout 30m $(TESTFLAGS) $(PACKAGES)

race-all: ### run the long form and the recorded cases with the race detector, the latter in the agents too (an hour)
	CGO_ENABLED=1 $(MAKE) --no-print-directory test-long TESTFLAGS='-race -timeout 90m'
	CGO_ENABLED=1 GOFLAGS='$(GOFLAGS) -race' $(MAKE) --no-print-directory conformance BINARY=$(BUILD)/consul-race

cover: ### write build/cover.html and print the coverage of each package
	@mkdir -p $(BUILD)
	$(GO) test -timeout 30m $(NOT_MANUAL_OR_RECORDED) -coverpkg=./... -coverprofile=$(BUILD)/cover.out ./...
	$(GO) tool cover -html=$(BUILD)/cover.out -o $(BUILD)/cover.html
	$(GO) tool cover -func=$(BUILD)/cover.out | tail -1

fuzz: ## run every fuzz target for FUZZTIME (default 30s)
	GO=$(GO) scripts/fuzz.sh $(FUZZTIME)

bench: ## run the benchmarks (BENCH=regexp, BENCHTIME, BENCHCOUNT)
	@mkdir -p $(BUILD)
	$(GO) test -run '^$$' -bench '$(BENCH)' -benchmem -benchtime $(BENCHTIME) ./... | tee $(BUILD)/bench.txt

bench-table: build ### measure the table of docs/internals/performance.md again (root; half an hour; ONLY='dns mesh')
	@GO=$(GO) scripts/bench-table.sh $(BINARY) $(BUILD)/bench-table

bench-dns: build ### measure DNS beside NSD, gdnsd, unbound, dnsmasq and a bare echo: CPU, latency, floods (root for installing them; ROUNDS, NAMES, PARTS, FORMER)
	GO=$(GO) scripts/bench-dns.sh $(BINARY)

bench-mesh: build ### measure the built-in proxy beside HAProxy, and how fast denials and checks reach it (root; ROUNDS)
	@GO=$(GO) scripts/interop-mesh.sh $(BINARY) 'Speed|Push|HundredServices'

bench-scale: build ### measure what AGENTS (default 10000) cost SERVERS (default 3) in CPU and memory, beside 1,000 (root)
	GO=$(GO) AGENTS=$(AGENTS) SERVERS=$(SERVERS) scripts/bench-scale.sh $(BINARY)

bench-enrol: build ### enrol and start AGENTS (default 200) client agents with one invitation (root; 6 GB)
	scripts/bench-enrol.sh $(BINARY) $(AGENTS)

bench-federation: build ### measure a hub and SITES (default 100) datacenters with links, and check the limits for idle links (root)
	GO=$(GO) SITES=$(SITES) IDLE=$(IDLE) PROFILES=$(PROFILES) scripts/bench-federation.sh $(BINARY)

bench-compare: ### compare the benchmarks of REF (default HEAD) with the working tree
	GO=$(GO) BENCH='$(BENCH)' BENCHTIME=$(BENCHTIME) BENCHCOUNT=$(BENCHCOUNT) scripts/bench-compare.sh $(REF)

vulnerabilities: ### compare what the binary is made of with Go's database of vulnerabilities (network; VULNDB=url of a copy)
	@GO=$(GO) scripts/vulnerabilities.sh

lint: ### run gofmt, go vet and staticcheck on the main module
	@out="$$(gofmt -l $$(git ls-files -co --exclude-standard '*.go' 2>/dev/null || find . -name '*.go'))"; \
	if [ -n "$$out" ]; then echo "not formatted (make fix):"; echo "$$out"; exit 1; fi
	$(GO) vet -tags interop ./...
	$(GO) tool staticcheck -tags interop ./...

lint-all: lint ### also run go vet and staticcheck on the other modules (the first run compiles for many minutes)
	GO=$(GO) scripts/lint-modules.sh

fix: ## format and modernise the code
	$(GO) fix ./...
	gofmt -w $$(git ls-files -co --exclude-standard '*.go' 2>/dev/null || find . -name '*.go')

check: lint build ## lint, import rules, modules, the binary's promises
	$(GO) test -count=1 ./test/arch
	$(GO) mod verify
	GO=$(GO) scripts/check-modules.sh
	scripts/check-binary.sh $(BINARY)

# INSTALLER runs packaging/install.sh for the binary $(1). That script reads DESTDIR, PREFIX and the other directories.
INSTALLER = dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && scripts/stage.sh $(1) "$$dir" && bash "$$dir/install.sh"

# An existing binary is not built again, because sudo often has no Go in its PATH.
install: $(if $(wildcard $(BINARY)),$(filter build,$(MAKECMDGOALS)),build) ## install build/consul with all files of the package (DESTDIR, PREFIX)
	@$(call INSTALLER,$(BINARY))

install-discover: $(if $(wildcard $(BINARY)-discover),,discover) ### put consul-discover beside the binary (DESTDIR, PREFIX)
	install -D -m 0755 $(BINARY)-discover $(DESTDIR)$(BINDIR)/consul-discover

uninstall: ## remove what install put in place; data and configuration stay
	@if [ -e $(DESTDIR)$(BINDIR)/consul ]; then $(call INSTALLER,$(DESTDIR)$(BINDIR)/consul) --remove; \
	else echo "$(DESTDIR)$(BINDIR)/consul is not installed"; fi

clean: ## remove build/
	rm -rf $(BUILD)
