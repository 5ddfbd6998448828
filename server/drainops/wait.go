package drainops

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
	"consul.internal/model/inquiry"
	"consul.internal/rpc"
	"consul.internal/server/inquiryops"
)

// stage says which agents a wait asks.
//
// An agent that has no copy of a name confirms at once. It could then fetch an old copy from a server that lags, and be cut off. The
// confirmations that prove an arrival must therefore begin after all servers of all datacenters have confirmed. While a server is
// missing, the other agents are asked anyway, so that the operator learns about them. They are asked again when that server has confirmed.
type stage uint8

const (
	askServers stage = iota
	askEarly
	askAll
)

// wait is the leader's memory of which agents have confirmed a change. A new leader begins again. waits.mu guards the fields.
type wait struct {
	begun    arrival.Change // immutable
	change   arrival.Change // its position can be lowered
	ttl      time.Duration  // the longest in the instances' metadata
	nowhere  []string       // the services that gave out a selected instance when the wait last looked
	stage    stage
	sites    map[string]*site // by datacenter
	complete bool             // sites has all datacenters
	expires  time.Time        // when the last earlier answer has outlived its TTL
	polled   time.Time
	round    uint64 // the last one that included this wait
	obsolete bool   // the next caller begins again, and keeps only expected

	findings map[string]arrival.Findings // by datacenter

	// expected holds, by datacenter, the agents that the wait has met in any stage. It only grows, so an agent that vanishes
	// unconfirmed stays a gap.
	expected map[string]map[string]expectedAgent
	run      string // identifies the lifetime of expected
	waiver   waiver
	waived   map[string]inquiry.Cause // the ignored branches that are not asked any more
}

// expectedAgent is the first agent that a wait has met under a name.
type expectedAgent struct {
	inquiry.Agent
	server bool
}

// expect adds a datacenter to w.expected, and returns its agents.
func (w *wait) expect(dc string) map[string]expectedAgent {
	if w.expected == nil {
		w.expected = map[string]map[string]expectedAgent{}
	}
	if w.expected[dc] == nil {
		w.expected[dc] = map[string]expectedAgent{}
	}
	return w.expected[dc]
}

// digest returns a hash of the names and node IDs in w.expected. Its key keeps a caller from testing guesses about nodes that it may not read.
func (w *wait) digest() string {
	h := hmac.New(sha256.New, []byte(w.begun.Position.Cluster))
	for _, dc := range slices.Sorted(maps.Keys(w.expected)) {
		h.Write(fmt.Appendf(nil, "%q:", dc))
		for _, node := range slices.Sorted(maps.Keys(w.expected[dc])) {
			h.Write(fmt.Appendf(nil, "%q=%q,", node, w.expected[dc][node].ID))
		}
	}
	return hex.EncodeToString(h.Sum(nil))
}

// inherit expects the agents and datacenters that were missing under an earlier leader.
func (w *wait) inherit(missing []arrival.Missing) {
	for _, m := range missing {
		if agents := w.expect(m.Datacenter); m.Node != "" {
			agents[catalog.Fold(m.Node)] = expectedAgent{m.Agent, m.Server}
		}
	}
}

// site is the progress of a wait in one datacenter.
type site struct {
	cause   inquiry.Cause               // why the datacenter has not answered in the last round
	listed  bool                        // it has answered in this stage, so the fields below are valid
	roles   map[string]inquiry.Enrolled // of the gaps
	members int
	servers map[string]bool
	leavers []string     // the gaps that are not expected, and so may vanish
	gaps    inquiry.Gaps // only shrinks
	ignored inquiry.Gaps // the waived gaps, which are asked again while others remain
}

func (s *site) isDone() bool { return s != nil && s.listed && len(s.gaps) == 0 }

func (s *site) lacksServer() bool {
	for node := range s.gaps {
		if s.servers[node] {
			return true
		}
	}
	return !s.listed
}

// isDone reports whether all agents have confirmed.
func (w *wait) isDone() bool {
	return w.stage == askAll && w.hasAsked() && !w.anySite(func(s *site) bool { return !s.isDone() })
}

// hasAsked reports whether the client agents were asked, so that there is something to report.
func (w *wait) hasAsked() bool { return w.stage != askServers && len(w.sites) > 0 }

func (w *wait) anySite(is func(*site) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(w.sites)), is)
}

// audienceOf returns the members of a datacenter whose answers some of the waits lack, and false if there is no such member.
func audienceOf(waits []*wait, datacenter string) (to rpc.Audience, needed bool) {
	to = rpc.Audience{OnlyServers: true, Nodes: map[string]bool{}}
	for _, w := range waits {
		s := w.sites[datacenter]
		if s.isDone() || w.waived[datacenter] != "" {
			continue
		}
		needed, to.OnlyServers = true, to.OnlyServers && w.stage == askServers
		if s == nil || !s.listed || to.Nodes == nil {
			to.Nodes = nil
			continue
		}
		for node := range s.gaps {
			to.Nodes[node] = true
		}
		for node := range s.ignored {
			to.Nodes[node] = true
		}
	}
	return to, needed
}

// record applies a round in which w's change had the given place.
func (w *wait) record(datacenters []string, complete bool, outcomes map[string]*inquiryops.Outcome, place int) {
	before := w.sites
	w.sites, w.complete = map[string]*site{}, complete
	for _, dc := range datacenters {
		w.expect(dc)
	}
	for dc := range w.expected {
		if w.waived[dc] != "" {
			continue
		}
		s := cmp.Or(before[dc], new(site))
		if w.sites[dc] = s; s.isDone() {
			continue
		}
		if s.cause = inquiry.Vanished; slices.Contains(datacenters, dc) {
			s.cause = outcomes[dc].Cause
		}
		if s.cause == "" {
			w.recordReply(dc, s, outcomes[dc].InquiryReply, place)
		}
		if (s.cause != "" || s.lacksServer()) && w.waiver.hasBranch(dc) {
			w.waive(dc, cmp.Or(s.cause, arrival.ServerMissing))
		}
	}
	switch hasServers := complete && !w.anySite((*site).lacksServer); {
	case w.stage != askAll && hasServers:
		w.stage, w.sites = askAll, nil
	case w.stage == askServers:
		w.stage, w.sites = askEarly, nil
	}
}

// waive gives up a whole branch. Its lagging server can undo the confirmations of its own client agents only.
func (w *wait) waive(dc string, cause inquiry.Cause) {
	if w.waived == nil {
		w.waived = map[string]inquiry.Cause{}
	}
	w.waived[dc] = cause
	delete(w.sites, dc)
}

func (w *wait) recordReply(dc string, s *site, reply *rpc.InquiryReply, place int) {
	tally := reply.Tally.Arrival[place]
	w.note(dc, tally.Findings)
	var gaps inquiry.Gaps
	gaps.Merge(reply.Gaps)
	gaps.Merge(tally.Unconfirmed)
	if !s.listed {
		s.list(reply, w.expected[dc])
	}
	w.addVanished(&gaps, dc, reply)
	s.roles = reply.Enrolled
	if s.record(gaps, w.waiver.clientsOf(dc)) {
		w.expires = time.Now().Add(max(time.Until(w.expires), w.ttl, tally.TTL))
	}
	if dc == w.change.Datacenter && tally.Fed != 0 {
		w.change.Position.Index = min(w.change.Position.Index, tally.Fed)
	}
}

// addVanished adds a gap for each expected agent that has neither a gap nor an answer of its own. Agents that were not asked get one
// too, which site.record drops.
func (w *wait) addVanished(gaps *inquiry.Gaps, dc string, reply *rpc.InquiryReply) {
	silent := maps.Clone(w.expected[dc])
	for _, node := range reply.Answered {
		if !slices.ContainsFunc(reply.Answerers(node), w.expected[dc][node].Accepts) {
			gaps.Add(node, inquiry.Replaced)
		}
		delete(silent, node)
	}
	for node, a := range silent {
		if (*gaps)[node] == "" && (a.server || w.stage != askServers) {
			gaps.Add(node, inquiry.Vanished)
		}
	}
}

// list takes the members from the first reply of a stage, and adds them to expected.
func (s *site) list(reply *rpc.InquiryReply, expected map[string]expectedAgent) {
	s.members, s.servers = reply.Members, map[string]bool{}
	for _, node := range reply.Servers {
		s.servers[node] = true
	}
	for _, node := range slices.Concat(reply.Roster, reply.Answered) {
		a, met := expected[node]
		if !met {
			a.Agent = reply.Agents[node]
		}
		if !met || a.Accepts(reply.Agents[node]) {
			a.server = s.servers[node]
		}
		expected[node] = a
	}
	s.members = len(expected)
	for node := range reply.Gaps {
		if _, ok := expected[node]; !ok { // it had left before the wait, and only the catalog still has it
			s.members++
			s.leavers = append(s.leavers, node)
		}
	}
	for node, a := range expected {
		s.servers[node] = a.server
	}
}

// record applies the gaps of a reply, and reports whether further members have confirmed.
func (s *site) record(gaps inquiry.Gaps, isWaived func(node string) bool) bool {
	first, open := !s.listed, len(s.gaps)+len(s.ignored)
	if !first { // the others have confirmed or joined later, and another wait has asked them
		maps.DeleteFunc(gaps, func(node string, _ inquiry.Cause) bool { return s.gaps[node] == "" && s.ignored[node] == "" })
	}
	leavers := len(s.leavers)
	s.leavers = slices.DeleteFunc(s.leavers, func(node string) bool { return gaps[node] == "" })
	s.members = max(s.members-(leavers-len(s.leavers)), len(gaps))
	s.listed, s.gaps, s.ignored = true, nil, nil
	for node, cause := range gaps {
		if !s.servers[node] && isWaived(node) {
			s.ignored.Add(node, cause)
		} else {
			s.gaps.Add(node, cause)
		}
	}
	return first || len(gaps) < open
}

// report describes the agents. namer returns the test for the nodes of a datacenter that the caller may read.
func (w *wait) report(namer func(datacenter string) func(node string) bool) *arrival.Report {
	r := &arrival.Report{TTLSeconds: int(math.Ceil(max(0, time.Until(w.expires)).Seconds())), Early: w.stage != askAll}
	r.Expected = arrival.Expected{Run: w.run, Digest: w.digest()}
	if !w.complete {
		r.Gaps = append(r.Gaps, arrival.Gap{Datacenter: w.change.Datacenter, Cause: inquiry.Unlisted})
	}
	for dc, cause := range w.waived {
		r.Agents += len(w.expected[dc])
		r.Ignored = append(r.Ignored, arrival.Gap{Datacenter: dc, Cause: cause})
	}
	for dc, s := range w.sites {
		r.Agents, r.Confirmed = r.Agents+s.members, r.Confirmed+s.members-len(s.gaps)-len(s.ignored)
		if s.cause != "" {
			r.Gaps = append(r.Gaps, arrival.Gap{Datacenter: dc, Cause: s.cause})
		}
		mayName := namer(dc)
		r.Gaps = append(r.Gaps, s.describe(s.gaps, dc, w.expected[dc], mayName)...)
		r.Ignored = append(r.Ignored, s.describe(s.ignored, dc, w.expected[dc], mayName)...)
	}
	r.Notes = append(r.Notes, w.unmatched(namer).UnmatchedNotes()...)
	if slices.ContainsFunc(r.Gaps, w.waiver.refuses) {
		r.Notes = append(r.Notes, "-ignore applies only to client agents and branches, because a lagging server could undo confirmations")
	}
	return r.Judged()
}

func (s *site) describe(causes inquiry.Gaps, dc string, expected map[string]expectedAgent, mayName func(string) bool) (gaps []arrival.Gap) {
	hidden, readable := map[inquiry.Cause]int{}, map[inquiry.Cause]int{}
	for node, cause := range causes {
		if !mayName(node) {
			hidden[cause]++
		} else if readable[cause]++; readable[cause] <= arrival.MaxNamed {
			gaps = append(gaps, arrival.Gap{
				Datacenter: dc, Node: node, Server: s.servers[node], Agent: expected[node].Agent, Enrolled: s.roles[node], Cause: cause,
			})
		}
	}
	for cause, n := range hidden {
		gaps = append(gaps, arrival.Gap{Datacenter: dc, Hidden: n, Cause: cause})
	}
	for cause, n := range readable {
		if n > arrival.MaxNamed {
			gaps = append(gaps, arrival.Gap{Datacenter: dc, More: n - arrival.MaxNamed, Cause: cause})
		}
	}
	return gaps
}
