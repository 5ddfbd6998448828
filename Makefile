# Start with make run and make test. They need Go and make, but no C compiler.
# make help lists the everyday targets. make help-all adds the others, which the files in mk define by subject.

GO      ?= go
PREFIX  ?= /usr
BINDIR  ?= $(PREFIX)/bin

BUILD   := build
BINARY  := $(BUILD)/consul

# The date is that of the commit, so that one commit gives one binary.
REVISION   := $(shell git rev-parse HEAD 2>/dev/null)
BUILDDATE  := $(shell TZ=UTC git log -1 --date=format-local:%Y-%m-%dT%H:%M:%SZ --format=%cd 2>/dev/null)
VERSIONPKG := consul.internal/internal/version
LDFLAGS := -s -w $(if $(REVISION),-X $(VERSIONPKG).revision=$(REVISION) -X $(VERSIONPKG).buildDate=$(BUILDDATE))

# Everything but make race works without cgo.
export CGO_ENABLED ?= 0
# Paths of this machine have no place in the binary. Builds, tests and linters all get the
# flag, so that each package is compiled once, in whatever folder the repository is.
export GOFLAGS := $(sort -trimpath $(shell $(GO) env GOFLAGS 2>/dev/null))

# Tests that start the program use this binary; see test/harness.
WITH_BINARY = CONSUL_BINARY=$(abspath $(BINARY))
# GOTEST is go test that also reports the skipped tests. Many tests mostly wait, so more
# of them run at once than a small machine has cores. make check runs vet.
GOTEST = $(WITH_BINARY) $(GO) run ./test/summary $(if $(SKIPPED),-skipped) $(if $(LATER),-later=$(LATER)) $(SUMMARYFLAGS) \
	$(GO) test -json -vet=off -p $(JOBS) -parallel $(JOBS)
JOBS     ?= 4
PACKAGES ?= ./...
# These two have targets of their own, which print their counts.
NOT_MANUAL_OR_RECORDED := -skip '^Test(RecordedBehaviour|Pages)$$'
FUZZTIME ?= 30s

help: ### list the everyday targets
	@awk -F':.* ## ' '/^[a-z0-9-]+:.* ## /{printf "  %-13s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

help-all: ## list all targets: more tests, benchmarks and binaries, and each NAME of make interop
	@awk -F':.*## ' '/^[a-z0-9-]+:.*## /{sub(/^interop-/, "interop NAME=", $$1); printf "  %-26s %s\n", $$1, $$2}' \
		$(MAKEFILE_LIST) | LC_ALL=C sort

build: ## build the stripped, static binary build/consul
	$(GO) build -ldflags '$(LDFLAGS)' -o $(BINARY) ./cmd/consul

run: build ## start dc1 and dc2 from configs/samples until Ctrl-C, and look up a name across
	@scripts/run.sh $(BINARY) $(BUILD)/run

demo: build ## run two larger datacenters with steering and the mesh until Ctrl-C (SERVERS in each, default 3)
	@scripts/demo.sh $(BINARY) $(BUILD)/demo

# HELPERS are the programs beside consul in the packages: discover for cloud auto-join, and kubernetes. Each takes minutes to build.
HELPERS ?= discover kubernetes
packages: build $(HELPERS) ## make a .deb, an .rpm and an archive in build/packages (VERSION; HELPERS= packs only consul)
	GO=$(GO) HELPERS='$(HELPERS)' scripts/packages.sh $(BINARY) $(BUILD)

docs: ## write the pages in docs/reference out of the code
	$(GO) test -count=1 -run '^TestReference$$' ./cmd/consul ./internal/metrics ./model/condition -args -write

# Without PACKAGES, make test leaves out what make test-thorough runs; see mk/tiers.mk.
test: build ## test all packages, and the main job end to end (no root; PACKAGES=./store, TESTFLAGS, SKIPPED=1)
	@$(GOTEST) -short -timeout 30m $(if $(QUICK),-skip '$(EXHAUSTIVE_PATTERN)') $(TESTFLAGS) $(if $(QUICK),$(QUICK_PACKAGES),$(PACKAGES))

test-thorough: build ## run the scenarios and the exhaustive tests (no root; TESTFLAGS, SKIPPED=1)
	@$(GOTEST) -short -timeout 30m -run '$(EXHAUSTIVE_PATTERN)' $(TESTFLAGS) $(EXHAUSTIVE_PACKAGES)
	@$(GOTEST) -short -timeout 30m $(TESTFLAGS) $(SCENARIOS)/...

test-all: ## run test-long, conformance, test-docs and test-cluster (root; half an hour)
	@$(MAKE) --no-print-directory -j1 test-long conformance test-docs test-cluster

test-cluster: build ## run a cluster of real processes under faults (root; FULL=1 runs longer; RUN, SEED, FORMER=binary)
	@$(WITH_BINARY) GO=$(GO) SEED=$(SEED) RUN='$(RUN)' FORMER=$(abspath $(FORMER)) scripts/test-cluster.sh $(FULL)

# The race detector can crash when two threads run timers of one fake clock (golang.org/issue/78156), hence -cpu 1.
# It finds races by the order of events, so it needs no second thread.
race: build ## run the short form with the race detector (needs a C compiler; PACKAGES, TESTFLAGS)
	CGO_ENABLED=1 $(GOTEST) -race -cpu 1 -short -timeout 30m $(TESTFLAGS) $(PACKAGES)

fuzz: ## run every fuzz target for FUZZTIME (default 30s)
	GO=$(GO) scripts/fuzz.sh $(FUZZTIME)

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

uninstall: ## remove what install put in place; data and configuration stay
	@if [ -e $(DESTDIR)$(BINDIR)/consul ]; then $(call INSTALLER,$(DESTDIR)$(BINDIR)/consul) --remove; \
	else echo "$(DESTDIR)$(BINDIR)/consul is not installed"; fi

clean: ## remove build/
	rm -rf $(BUILD)

include $(sort $(wildcard mk/*.mk))

# No target is a file. make help shows the descriptions after ##, and make help-all also those after ###.
TARGETS := $(sort $(shell sed -n 's/^\([a-z][a-z0-9-]*\):.*/\1/p' $(MAKEFILE_LIST)))
.PHONY: $(TARGETS)
