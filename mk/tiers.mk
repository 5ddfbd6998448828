# What make test leaves to make test-thorough: the scenarios, and the exhaustive tests. Both targets use these lists, so that each
# test is in exactly one of them. make race and plain go test run all tests of a package.

SCENARIOS := ./test/scenario

# These tests try many inputs, or take seconds of CPU time. A name counts in every package that has such a test.
EXHAUSTIVE := \
	AcceptCluster BitFlips DeadDomainBlocksNoConnection DifferentRightsAreLimited EqualRightsShareTheirList ErrorsQuoteNoSecret \
	FirstServerPutBack FlowOfAnySize HostileNames Install LeaseExcludesOtherLeaders Matrix MemoryOfRemovedZoneNames \
	MillionDeregistrations PathsAgreeFollowing Releases RestorePartOfReleases StuckTransferRestartsRaft Timers \
	TombstonesInOneTransaction UndoZones
# This one checks more as root, and CI runs make test without root.
EXHAUSTIVE += RaftRecover

SPACE := $(subst ,, )
EXHAUSTIVE_NAMES    = Test($(subst $(SPACE),|,$(strip $(EXHAUSTIVE))))
EXHAUSTIVE_PATTERN  = ^$(EXHAUSTIVE_NAMES)$$
QUICK_PACKAGES      = $(filter-out $(SCENARIOS) $(SCENARIOS)/%,$(patsubst consul.internal/%,./%,$(shell $(GO) list -e -find ./...)))
EXHAUSTIVE_PACKAGES = $(sort $(dir $(shell grep -lE '^func $(EXHAUSTIVE_NAMES)\b' $(wildcard $(QUICK_PACKAGES:=/*_test.go)))))

# QUICK is set unless the user has chosen packages.
QUICK = $(filter file,$(origin PACKAGES))
test: SUMMARYFLAGS = $(if $(QUICK),-rest='make test-thorough runs the scenarios and the exhaustive tests')
