package judge

import (
	"slices"
	"strings"
)

// class says how a step relates to the others of its round.
type class int

const (
	fault   class = iota // lasts for a time, and may overlap other steps
	command              // runs in the background, and may fail
	episode              // has a round to itself, and ends with an operator's repair
)

// kind is a kind of step. Its name is in kept plans.
type kind struct {
	name   string
	class  class
	weight int
	needs  func(*Layout) bool // optional
	// run begins the step. It returns nil if there is nothing to repair.
	run func(*world) undo
}

func several(l *Layout) bool      { return len(l.Servers) > 1 }
func three(l *Layout) bool        { return len(l.Servers) > 2 }
func twoTrusted(l *Layout) bool   { return len(l.trusted()) > 1 }
func threeTrusted(l *Layout) bool { return len(l.trusted()) > 2 }
func twoUnlinked(l *Layout) bool  { return len(l.unlinked()) > 1 }
func hasLarge(l *Layout) bool     { return len(l.large()) > 0 }
func hasSmall(l *Layout) bool     { return slices.Contains(l.Servers, 1) }
func linked(l *Layout) bool       { return len(l.Linked) > 0 }
func encrypted(l *Layout) bool    { return l.Encrypted }
func unlinked(l *Layout) bool     { return !linked(l) }
func enrolled(l *Layout) bool     { return l.Enrolled }

// unwaited is for steps that bring their own operator who waits.
func unwaited(l *Layout) bool { return !l.Waited && !l.Asked }

// severalUnasked is for steps that last minutes, in which asking every agent would cost too much.
func severalUnasked(l *Layout) bool { return several(l) && unaskedEnrolled(l) }

func largeEnrolled(l *Layout) bool { return hasLarge(l) && l.Enrolled }

// unaskedEnrolled is for steps in which servers outside the layout give answers. Package model does not know their catalogs.
func unaskedEnrolled(l *Layout) bool { return !l.Asked && l.Enrolled }

// largeUnasked is for steps that can give a datacenter two histories. Package model knows one catalog for each.
func largeUnasked(l *Layout) bool { return hasLarge(l) && !l.Asked }

// keepsLineages is for steps whose two histories only the lineages tell apart. Without those, raft may overwrite the shorter log
// (a limit of G16).
func keepsLineages(l *Layout) bool { return largeUnasked(l) && !l.Upgraded }

func largeUpgraded(l *Layout) bool { return hasLarge(l) && l.Upgraded }

// unenrolled is for steps that an identity rules out: it fixes the node name, and always has a DNS token.
func unenrolled(l *Layout) bool      { return !l.Enrolled }
func largeUnenrolled(l *Layout) bool { return hasLarge(l) && unenrolled(l) }

// whole adapts a step that leaves nothing to repair.
func whole(run func(*world)) func(*world) undo {
	return func(w *world) undo {
		run(w)
		return nil
	}
}

// kinds lists the steps of which each seed draws a half.
func kinds() []kind {
	return []kind{
		{"server killed", fault, 3, nil, func(w *world) undo { return w.killed("server", w.anyServer()) }},
		{"server frozen", fault, 2, nil, func(w *world) undo { return w.frozen("server", w.anyServer()) }},
		{"server crashed", fault, 2, nil, func(w *world) undo { return w.crashed(w.anyServer()) }},
		{"server isolated", fault, 2, hasLarge, (*world).isolated},
		{"server replaced", fault, 1, hasLarge, (*world).replaced},
		{"server damaged", fault, 1, hasLarge, (*world).damaged},
		{"server put back", fault, 1, hasLarge, (*world).putOneBack},
		{"server moved", fault, 1, unlinked, (*world).movedServer},
		{"client killed", fault, 1, nil, func(w *world) undo { return w.killed("client", w.anyClient()) }},
		{"client frozen", fault, 1, nil, func(w *world) undo { return w.frozen("client", w.anyClient()) }},
		{"client crashed", fault, 1, nil, func(w *world) undo { return w.crashed(w.anyClient()) }},
		{"client moved", fault, 1, nil, (*world).movedClient},
		{"agent renamed", fault, 1, unenrolled, (*world).renamed},
		{"machine asleep", fault, 1, nil, (*world).asleep},
		{"outage", fault, 2, nil, func(w *world) undo { return w.outage(w.anyDatacenter()) }},
		{"cut", fault, 2, nil, func(w *world) undo { return w.cutOff("cut between two groups", w.twoGroups()) }},
		{"one-way cut", fault, 1, nil, func(w *world) undo { return w.cutOneWay(w.twoGroups()) }},
		{"server port cut", fault, 1, nil, func(w *world) undo { return w.cutPort(w.twoGroups(), serverPort) }},
		{"gossip port cut", fault, 1, nil, func(w *world) undo {
			return w.cutPort(w.twoGroups(), pick(w.random, []uint16{lanPort, wanPort}))
		}},
		{"link broken", fault, 2, linked, (*world).brokenSilently},
		{"DNS token revoked", fault, 1, nil, (*world).revoked},
		{"upstream fails", fault, 1, nil, (*world).upstreamFails},
		{"leave", fault, 2, nil, (*world).left},
		{"former server switched on", fault, 2, enrolled, (*world).formerSwitchedOn},

		{"transfer-leader", command, 4, hasLarge, whole((*world).transferLeader)},
		{"force-leave", command, 1, nil, whole((*world).forceLeave)},
		{"reload", command, 1, nil, whole((*world).reload)},
		{"restore", command, 1, nil, whole((*world).restore)},
		{"partial restore", command, 2, nil, whole((*world).restorePart)},
		{"promote", command, 2, several, whole((*world).tryPromotion)},
		{"flush", command, 1, nil, whole((*world).flush)},

		{"failover target lost", episode, 1, several, whole((*world).loseFailoverTarget)},
		{"both targets lost", episode, 1, three, whole((*world).loseBothTargets)},
		{"each server isolated", episode, 1, hasLarge, whole((*world).isolateEachServer)},
		{"restart without the primary", episode, 1, several, whole((*world).restartWithoutPrimary)},
		{"datacenter flaps", episode, 1, several, whole((*world).flap)},
		{"gossip blocked", episode, 1, nil, whole((*world).blockGossip)},
		{"long fault", episode, 1, nil, whole((*world).holdStill)},
		{"link stays broken", episode, 1, linked, whole((*world).breakLink)},
		{"link flaps", episode, 1, linked, whole((*world).flapLink)},
		{"server without a DNS token", episode, 1, largeUnenrolled, whole((*world).replaceWithoutToken)},
		{"servers added", episode, 2, hasLarge, whole((*world).grow)},
		{"datacenter rebuilt", episode, 2, nil, whole((*world).rebuild)},
		{"disks put back", episode, 2, nil, whole((*world).putBack)},
		{"gossip key rotated", episode, 3, encrypted, whole((*world).rotateKey)},
		{"datacenter forgotten", episode, 1, several, whole((*world).forget)},
		{"primary emptied", episode, 3, twoTrusted, whole((*world).emptyPrimary)},
		{"handover", episode, 2, twoTrusted, whole((*world).handOver)},
		{"dead primary replaced", episode, 2, twoTrusted, whole((*world).replaceDead)},
		{"cut-off primary replaced", episode, 2, twoTrusted, whole((*world).replaceCutOff)},
		{"rival promotions", episode, 2, threeTrusted, whole((*world).promoteRivals)},
		{"undo", episode, 2, nil, whole((*world).undoChange)},
	}
}

// lifeKinds lists the episodes of a cluster's life: planned work, and its accidents. Every seed may have all that fit its layout.
func lifeKinds() []kind {
	return []kind{
		{"rolling reboots", episode, 2, hasLarge, whole((*world).rebootInTurn)},
		{"majority restarted", episode, 1, hasLarge, whole((*world).restartMajority)},
		{"power cut", episode, 1, nil, whole((*world).cutPower)},
		{"all servers replaced", episode, 3, enrolled, whole((*world).replaceAllServers)},
		{"server revoked beside a dead one", episode, 2, largeEnrolled, whole((*world).revokeBesideDead)},
		{"long time off", episode, 1, enrolled, whole((*world).switchAllOff)},
		{"cut of weeks", episode, 1, severalUnasked, whole((*world).cutForWeeks)},
		{"init -restore after a loss", episode, 3, enrolled, whole((*world).rebuildSite)},
		{"init -restore after a theft", episode, 2, unaskedEnrolled, whole((*world).rebuildStolenSite)},
		{"init -restore beside a live site", episode, 1, enrolled, whole((*world).rehearse)},
		{minorityPutBack, episode, 3, keepsLineages, whole((*world).putMinorityBack)},
		{leavesDuringRestarts, episode, 2, nil, whole((*world).leaveDuringRestarts)},
		{rootMissed, episode, 2, unaskedEnrolled, whole((*world).missRoot)},
		{majorityLost, episode, 2, largeUnasked, whole((*world).loseMajority)},
		{"two survivors recovered", episode, 1, largeUnasked, whole((*world).recoverTwo)},
		{"all servers recovered", episode, 1, largeUnasked, whole((*world).recoverAll)},
		{recoveryAbandoned, episode, 1, largeUnasked, whole((*world).abandonRecovery)},
		{"lost server returns with newer data", episode, 1, keepsLineages, whole((*world).returnWithNewerData)},
		{"recovery beside a majority", episode, 1, largeUnasked, whole((*world).recoverBesideMajority)},
		{recoveryDrill, episode, 1, largeUnasked, whole((*world).drill)},
		{"fast clock corrected", episode, 1, hasLarge, whole((*world).correctClock)},
		{"upgraded server leads", episode, 3, largeUpgraded, whole((*world).leadAfterUpgrade)},
		{addressesExchanged, episode, 2, hasLarge, whole(exchangeAddresses)},
		{replacementsWait, episode, 2, largeUnasked, whole(replaceBeforeRecovery)},
		{clientChangesSite, episode, 2, twoUnlinked, whole(moveClient)},
		{serverBecomesClient, episode, 2, hasLarge, whole(demoteServer)},
		{addressReused, episode, 2, nil, whole(reuseAddress)},
		{neighboursExchange, episode, 2, nil, whole(exchangeWithNeighbour)},
		{clientRepointed, episode, 2, unenrolled, whole(repointClient)},
		{clientChangesCluster, episode, 2, unenrolled, whole(moveToNeighbour)},
		{onlyServerLeaves, episode, 2, hasSmall, whole(leaveAsOnlyServer)},
		{datacenterMistaken, episode, 1, unenrolled, whole(mistakeDatacenter)},
		{"token set by command", episode, 1, unenrolled, whole(setTokenByCommand)},
		{"client copied", episode, 1, unenrolled, whole(copyClient)},
		{"check fails behind a firewall", episode, 1, nil, whole(failBehindFirewall)},
		{"enrolment of a site abandoned", episode, 2, unaskedEnrolled, whole((*world).abandonSite)},
		{"client removed during a wait", episode, 1, unwaited, whole((*world).removeDuringWait)},
	}
}

// needsPresentRoot reports whether a step rebuilds a site. The guide asks for a snapshot from after the last new root, and the
// backups are from the beginning of the round.
func needsPresentRoot(s Step) bool { return strings.HasPrefix(s.Kind, "init -restore") }

// enrolmentKinds lists the commands that an enrolled plan adds to every round, also to that of an episode.
func enrolmentKinds() []kind {
	return []kind{
		{"enroll", command, 3, enrolled, whole((*world).enrol)},
		{"enroll a site", command, 1, unaskedEnrolled, whole((*world).enrolSite)},
		{"revoke", command, 3, enrolled, whole((*world).revoke)},
		{"invite cancel", command, 1, enrolled, whole((*world).cancelInvitation)},
		{rootReplaced, command, 1, enrolled, whole((*world).replaceRoot)},
	}
}

// stillnessKinds lists the steps that a plan adds to its rounds to provoke false alarms (stillness.go). They are not in kinds, because
// anyFault would then draw other faults for the kept plans.
func stillnessKinds() []kind {
	return []kind{
		{clockJumps, command, 1, nil, whole((*world).jumpClock)},
		{"lists take all turns", fault, 1, nil, (*world).listsTakeTurns},
		{"large lists", fault, 1, nil, (*world).readLargeLists},
		{"server upgraded", fault, 1, func(l *Layout) bool { return l.Upgraded }, func(w *world) undo { return w.upgraded(w.anyServer()) }},
	}
}

const (
	clockJumps           = "clock jumps"
	majorityLost         = "majority lost"
	recoveryAbandoned    = "recovery abandoned"
	recoveryDrill        = "recovery drill"
	rootReplaced         = "root replaced"
	rootMissed           = "site misses a root and meets a rebuild"
	minorityPutBack      = "minority put back"
	leavesDuringRestarts = "agents leave while servers restart"
	addressesExchanged   = "addresses exchanged"
	replacementsWait     = "replacements wait for a survivor"
	clientChangesSite    = "client restarts in another datacenter"
	serverBecomesClient  = "server restarts as a client"
	addressReused        = "neighbour reuses an address"
	neighboursExchange   = "addresses exchanged with the neighbour"
	clientRepointed      = "client repointed at the neighbour"
	clientChangesCluster = "client moves to the neighbour"
	onlyServerLeaves     = "only server leaves"
	datacenterMistaken   = "server restarts without its datacenter"
)

// rareKinds names the steps that lead straight to a rare event, such as a rebuild, a promotion, a new root or a rename.
func rareKinds() []string {
	return []string{
		"datacenter rebuilt", "disks put back", "primary emptied", "init -restore after a loss", "init -restore after a theft",
		"init -restore beside a live site",
		"promote", "handover", "dead primary replaced", "cut-off primary replaced", "rival promotions",
		rootReplaced, rootMissed, "agent renamed", minorityPutBack, leavesDuringRestarts,
		majorityLost, recoveryAbandoned, recoveryDrill,
		addressesExchanged, replacementsWait, clientChangesSite, serverBecomesClient,
		addressReused, neighboursExchange, clientRepointed, onlyServerLeaves, "gossip key rotated",
	}
}

// seldomKinds names the episodes that chance gives to fewer than 1 in 40 seeds, mostly because few layouts fit them. A long run would
// often miss one of them, so they take turns.
func seldomKinds() []string {
	return []string{
		"gossip key rotated", "both targets lost", "restart without the primary", "datacenter flaps", "link stays broken", "link flaps",
		"server without a DNS token", "datacenter forgotten", "long time off", "cut of weeks", "two survivors recovered",
		"all servers recovered", "lost server returns with newer data", "recovery beside a majority", "fast clock corrected",
		"upgraded server leads", clientChangesCluster, datacenterMistaken, "token set by command", "client copied",
		"check fails behind a firewall", "enrolment of a site abandoned", "client removed during a wait",
	}
}

// sequelKinds returns the episodes of which one ends a short plan. Their faults are too long for overlapping steps. A plan whose
// answers are judged gets an outage, and any other plan gets work on its servers.
func sequelKinds(l *Layout) []kind {
	names := []string{"rolling reboots", "majority restarted", "all servers replaced", "server revoked beside a dead one"}
	if l.Asked {
		names = []string{"each server isolated", "gossip blocked", "failover target lost", "power cut"}
	}
	return slices.DeleteFunc(allKinds(), func(k kind) bool { return !slices.Contains(names, k.name) || !k.fits(l) })
}

func (k kind) fits(l *Layout) bool { return k.needs == nil || k.needs(l) }

// weighted returns the kinds that fit a layout, each as often as its weight says.
func weighted(all []kind, l *Layout) (found []kind) {
	for _, k := range all {
		if k.fits(l) {
			found = append(found, slices.Repeat([]kind{k}, k.weight)...)
		}
	}
	return found
}

// fitsEpisode reports whether a step may share the round of an episode.
func fitsEpisode(s Step) bool {
	return s.Kind == clockJumps || slices.ContainsFunc(enrolmentKinds(), func(k kind) bool { return k.name == s.Kind })
}

func allKinds() []kind {
	return slices.Concat(kinds(), lifeKinds(), enrolmentKinds(), stillnessKinds(), pathKinds())
}

func kindNamed(name string) (kind, bool) {
	for _, k := range allKinds() {
		if k.name == name {
			return k, true
		}
	}
	return kind{}, false
}

// anyFault causes a fault within an episode. It leaves out those that change a machine for good.
func (w *world) anyFault() undo {
	lasting := []string{"server replaced", "server damaged", "server put back", "server moved", "client moved", "agent renamed", "leave"}
	for {
		k := pick(w.random, kinds())
		if k.class != fault || slices.Contains(lasting, k.name) || !k.fits(w.layout) {
			continue
		}
		if end := k.run(w); end != nil {
			return end
		}
	}
}
