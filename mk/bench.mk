# Benchmarks. docs/internals/performance.md has their results and methods.

BENCH     ?= .
BENCHTIME ?= 1s
BENCHCOUNT ?= 6
REF       ?= HEAD

bench: ## run the benchmarks (BENCH=regexp, BENCHTIME, BENCHCOUNT)
	@mkdir -p $(BUILD)
	$(GO) test -run '^$$' -bench '$(BENCH)' -benchmem -benchtime $(BENCHTIME) ./... | tee $(BUILD)/bench.txt

bench-table: build ### measure the table of docs/internals/performance.md again (root; half an hour; ONLY='dns mesh')
	@GO=$(GO) scripts/bench-table.sh $(BINARY) $(BUILD)/bench-table

bench-operations: build ### measure 240 operations beside the binary FORMER, or else the release FROM (root; half an hour; RUN=regexp, ROUNDS, IDLE, PROFILES)
	$(if $(FORMER),,rm -rf $(BUILD)/former && mkdir $(BUILD)/former && git archive $(or $(FROM),7b9dedf) | tar -x -C $(BUILD)/former && \
		$(MAKE) -s -C $(BUILD)/former build && mv $(BUILD)/former/$(BINARY) $(BINARY)-former && rm -rf $(BUILD)/former)
	$(WITH_BINARY) $(GO) test -count=1 -v -vet=off -timeout 3h $(IN_NAMESPACE) -run '^TestOperations$$' ./test/bench/operations -args \
		-former=$(abspath $(or $(FORMER),$(BINARY)-former)) -only='$(value RUN)' -rounds=$(or $(ROUNDS),5) -idle=$(or $(IDLE),20s) \
		-profiles=$(abspath $(PROFILES))

bench-dns: build ### measure DNS beside NSD, gdnsd, unbound, dnsmasq and a bare echo: CPU, latency, floods (root for installing them; ROUNDS, NAMES, PARTS, FORMER, SETTINGS, LOADS)
	GO=$(GO) scripts/bench-dns.sh $(BINARY)

bench-proxies: build ### measure what proxies cost on port 8500 and on the steered port, and DNS meanwhile (root for installing NSD; SERVICES, SECONDS_EACH)
	GO=$(GO) PARTS=proxies scripts/bench-dns.sh $(BINARY)

bench-mesh: build ### measure the built-in proxy beside HAProxy, and how fast denials and checks reach it (root; ROUNDS)
	@GO=$(GO) scripts/interop-mesh.sh $(BINARY) 'Speed|Push|HundredServices'

bench-scale: build ### measure what AGENTS (default 10000) cost SERVERS (default 3) in CPU and memory, beside 1,000 (root)
	GO=$(GO) AGENTS=$(AGENTS) SERVERS=$(SERVERS) scripts/bench-scale.sh $(BINARY)

bench-enrol: build ### enrol and start AGENTS (default 200) client agents with one invitation (root; 6 GB)
	scripts/bench-enrol.sh $(BINARY) $(AGENTS)

bench-federation: build ### measure a hub and SITES (default 40) datacenters with links, and check the limits for idle links (root)
	GO=$(GO) SITES=$(SITES) IDLE=$(IDLE) PROFILES=$(PROFILES) scripts/bench-federation.sh $(BINARY)

bench-compare: ### compare the benchmarks of REF (default HEAD) with the working tree
	GO=$(GO) PACKAGES='$(PACKAGES)' BENCH='$(BENCH)' BENCHTIME=$(BENCHTIME) BENCHCOUNT=$(BENCHCOUNT) scripts/bench-compare.sh $(REF)
