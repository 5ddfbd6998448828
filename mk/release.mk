# The other binaries, the files of a release, and their tests.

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

release: build ## make the files of a release for all platforms in build/release (needs zip; SIGNING_KEY)
	@GO=$(GO) scripts/release.sh $(BINARY) $(BUILD)

site: ## build the manual as a static site in build/site (needs mdBook)
	@scripts/site.sh $(BUILD)/site

RELEASES ?= $(BUILD)/release
repository: $(if $(wildcard $(BUILD)/site),site,$(filter site,$(MAKECMDGOALS))) ## make a signed repository for apt and dnf in build/repository (REPOSITORY_KEY, RELEASES)
	@scripts/repository.sh $(BUILD)/repository "$$REPOSITORY_KEY" $(RELEASES)
	@if [ -d $(BUILD)/site ]; then cp -a $(BUILD)/site $(BUILD)/repository/manual; fi

test-repository: build ### upgrade throw-away machines from a repository with apt and dnf, and run the RPM's scripts (root)
	@bash -ec '. scripts/debian.sh; debian apt-utils createrepo-c gnupg rpm dnf'
	@GO=$(GO) FORMATS='deb rpm' scripts/test-machines.sh $(BINARY) -test.run '$(or $(RUN),TestRepository|TestRPM)'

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

install-discover: $(if $(wildcard $(BINARY)-discover),,discover) ### put consul-discover beside the binary (DESTDIR, PREFIX)
	install -D -m 0755 $(BINARY)-discover $(DESTDIR)$(BINDIR)/consul-discover
