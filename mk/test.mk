# Long tests of single subjects.

# With this flag, go test runs the tests in a network namespace that has only loopback.
IN_NAMESPACE = -exec "unshare -n sh -c 'ip link set lo up && exec \"\$$@\"' -"

test-long: build ### run every package in its long form (PACKAGES, TESTFLAGS)
	$(GOTEST) -timeout 30m $(NOT_MANUAL_OR_RECORDED) $(TESTFLAGS) $(PACKAGES)

test-docs: build ### run the commands of the README and the manual in namespaces, and check all links (root)
	$(GOTEST) -count=1 -parallel 6 ./test/docs

test-kubernetes: ### run the tests of consul-kubernetes that need no cluster
	$(GO) test -C cmd/consul-kubernetes $(TESTFLAGS) .

test-identity: ### renew certificates for a year of fake time, under outages and rotations, and for hours without a quorum
	$(GO) test -count=1 -v -timeout 30m -run '^TestYear$$' ./mesh/authority -args -ca.days=365
	$(GO) test -count=1 -v -run '^TestLeavesOutliveServers$$' ./test/scenario/cluster -args -identity.full

test-registrations: ### check the rules for changed registrations on 5,000 random sequences in fake time (SEED=n is the first)
	$(GO) test -count=1 -timeout 30m -run '^TestRegistrationModel$$' ./agent -args -model.seeds=5000 -model.seed=$(or $(SEED),1)

conformance: build ### run the recorded cases against real agents (ARGS=-only=regexp for some files)
	$(WITH_BINARY) $(GO) test -count=1 -v -run '^TestRecordedBehaviour$$' ./test/conformance $(if $(ARGS),-args $(ARGS))

test-paths: build ### run two sites on far and narrow paths, and measure idle branches (root; 40 minutes; RUN, FULL=1, FORMER=binary compares a wide path)
	@$(WITH_BINARY) GO=$(GO) SEED=$(SEED) RUN='$(or $(RUN),^TestWAN(Far|Narrow|Wide|Cost)$$)' PATHS=1 FORMER=$(abspath $(FORMER)) \
		scripts/test-cluster.sh $(FULL)

# Twice that long: three servers, then five. make test-cluster has a short form of it.
torture: build ### work on keys, locks and the catalog under random faults for DURATION (default 10m), judged by porcupine (root; FAULT='paused leader' for one kind)
	@$(WITH_BINARY) GO=$(GO) SEED=$(SEED) RUN='^TestTorture$$' TORTURE=$(or $(DURATION),10m) scripts/test-cluster.sh

test-old-disks: build ### put each of three and of five real servers back to four images, with and without a power loss (root; a quarter of an hour; RUN=regexp for some cases)
	@RUN='$(RUN)' JOBS=$(JOBS) scripts/test-old-disks.sh $(BINARY)

test-hostile: ### besiege a real agent with slow and idle clients, floods, large requests and random names (10,000 connections; some minutes)
	$(GO) test -count=1 -v -timeout 30m -run '^Test(Hostile|NameFlood)$$' ./test/scenario/process -args -hostile.full

# The former release is built out of the history.
test-upgrade: ### upgrade a cluster of the release FROM (default 7b9dedf) under writes, by the random plans of two SEEDS (SEED=n for one), a hub with two linked sites, and an enrolled federation
	@mkdir -p $(BUILD)/upgrade && rm -rf $(BUILD)/upgrade/*
	git archive $(or $(FROM),7b9dedf) | tar -x -C $(BUILD)/upgrade
	cd $(BUILD)/upgrade && $(GO) build -trimpath -o ../consul-former ./cmd/consul
	$(GO) test -count=1 -v -timeout 4h -run '^TestRollingUpgrade' ./test/upgrade -args -upgrade.from=$(CURDIR)/$(BUILD)/consul-former \
		-upgrade.seed=$(or $(SEED),0) -upgrade.seeds=$(or $(SEEDS),$(if $(SEED),1,2))

test-backup: ### save and restore SIZE (default 500) MB of keys at a leader, a follower and a client, under writes (some GiB)
	$(GO) test -count=1 -v -timeout 30m -run '^TestBackup$$' ./test/scenario/api -args -backup.size=$(or $(SIZE),500)

# test/README.md describes the parts that RUN selects. A BINARY from the command line is tested as it is.
ROW ?= 1000
SIZES_BINARY = $(if $(DIVISOR),$(BUILD)/consul-divided,$(BINARY))
test-sizes: ### run every route and command, watches and an outage at a ROW of the sizing table: 1000, 30000 or 300000 (root; RUN, BINARY, DIVISOR)
	$(if $(filter file,$(origin BINARY)),$(GO) build -o $(SIZES_BINARY) \
		-ldflags '$(LDFLAGS) $(if $(DIVISOR),-X consul.internal/rpc/codec.divisor=$(DIVISOR))' ./cmd/consul)
	$(if $(RUN),,$(GO) test -count=1 -run '^TestSizes' ./gossip ./rpc/push)
	CONSUL_BINARY=$(abspath $(SIZES_BINARY)) $(GO) test -count=1 -v -vet=off -timeout 2h $(IN_NAMESPACE) \
		-run '^Test(EverythingHasACase|Row|Growth)$$/($(RUN))' ./test/sizes -args -sizes.row=$(ROW) -sizes.divisor=$(or $(DIVISOR),0) \
		-sizes.costs=$(abspath $(BUILD))/sizes

test-migrate: ### copy KEYS (default 100000) keys, a token for each hundred and all other kinds between two clusters, with two interruptions
	$(GO) test -count=1 -v -timeout 30m -run '^TestMigrate$$' ./cmd/consul -args -migrate.keys=$(or $(KEYS),100000)

test-follow: ### follow a mock of Consul under changes and outages for DURATION (default 1h) of fake time
	$(GO) test -count=1 -v -timeout 60m -run '^TestFollowed' ./test/scenario/federation -args -follow.for=$(or $(DURATION),1h)

test-discover: ### run consul-discover against mocks of EC2 and Kubernetes, in a network namespace (root)
	$(GO) test -C cmd/consul-discover -count=1 -v $(IN_NAMESPACE) .

# Fake time: it takes as long as the processor needs.
test-large: ### put MEMBERS (default 1000) agents into one pool that loses packets for ten virtual minutes (hours, some GiB)
	$(GO) test -count=1 -v -run '^TestExchangeInterval$$' ./gossip -args -gossip.large
	$(GO) test -count=1 -v -timeout 24h -run '^TestLargePool$$' ./test/scenario/cluster -args -cluster.large=$(or $(MEMBERS),1000)

race-all: ### run the long form and the recorded cases with the race detector, the latter in the agents too (an hour)
	CGO_ENABLED=1 $(MAKE) --no-print-directory test-long TESTFLAGS='-race -timeout 90m'
	CGO_ENABLED=1 GOFLAGS='$(GOFLAGS) -race' $(MAKE) --no-print-directory conformance BINARY=$(BUILD)/consul-race

cover: ### write build/cover.html and print the coverage of each package
	@mkdir -p $(BUILD)
	$(GO) test -timeout 30m $(NOT_MANUAL_OR_RECORDED) -coverpkg=./... -coverprofile=$(BUILD)/cover.out ./...
	$(GO) tool cover -html=$(BUILD)/cover.out -o $(BUILD)/cover.html
	$(GO) tool cover -func=$(BUILD)/cover.out | tail -1
