# The simulation, and the faults that measure it. CONTRIBUTING.md explains both.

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
