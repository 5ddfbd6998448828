package setupcheck

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"consul.internal/model/condition"
	"consul.internal/model/reach"
)

// failures returns the contacts of j that fail, the most telling first. lasting is false while one of them has just begun to fail, or
// an address has not been tried yet.
func (j Join) failures() (failed []reach.Contact, lasting bool) {
	lasting = true
	for _, c := range j.Contacts {
		if c.Fails() {
			failed = append(failed, c)
		}
		lasting = lasting && (c.Outcome == reach.OK || c.Lasts())
	}
	return mostTellingFirst(failed), lasting && len(failed) > 0
}

// ownAddresses returns the addresses that have led to no peer although they are no failures, such as a name for 127.0.0.1.
func (j Join) ownAddresses() []string {
	all := slices.Clone(j.Own)
	for _, c := range j.Contacts {
		if c.Outcome == reach.OK {
			all = append(all, c.Address)
		}
	}
	return all
}

// mistakes returns the failures that show a mistake in the set-up, or nil.
func (j Join) mistakes() []reach.Contact {
	failed, lasting := j.failures()
	hasWorked := j.HadPeers || slices.ContainsFunc(failed, func(c reach.Contact) bool { return c.Worked })
	if !j.Alone || !lasting || (hasWorked && failed[0].Outcome.IsSilent()) {
		return nil
	}
	return failed
}

// unusable reports the addresses that answer but cannot be joined, although the agent has joined through others. A silent address
// may be a spare.
func (f *Facts) unusable(p pool) (l condition.List) {
	failed, _ := p.failures()
	failed = slices.DeleteFunc(failed, func(c reach.Contact) bool { return c.Outcome.IsSilent() || !c.Lasts() })
	if !p.Alone && len(failed) > 0 {
		l.Add(condition.JoinAddressUnusable.Detailed(f.joinSteps(p, failed[0])), "in %s, %s", p.key, listContacts(failed))
	}
	return l
}

// lanJoin reports an agent that cannot join its datacenter.
func (f *Facts) lanJoin() (l condition.List) {
	p := f.lan()
	if l = f.otherCluster(p); l != nil {
		return l
	}
	failed := p.mistakes()
	if failed == nil {
		return append(f.unusable(p), f.loneClient()...)
	}
	first, problem := failed[0], condition.JoinRefused
	switch {
	case first.Outcome.IsSilent() && f.Server && f.Leader: // the first server of a cluster that will grow
		return nil
	case first.Outcome.IsSilent():
		problem = condition.JoinUnreachable
	case first.Outcome == reach.KeyDiffers && f.Enrolled:
		problem = condition.GossipKeyMissing
	case first.Outcome == reach.KeyDiffers:
		problem = condition.GossipKeyDiffers
	}
	if !f.Leader {
		problem = problem.As(condition.Down)
	}
	text := fmt.Sprintf("%s cannot join datacenter %s: in retry_join, %s", f.Node, f.Datacenter, listContacts(failed))
	if f.Server && !f.Leader && f.Expect > 1 && !p.HadPeers {
		text += fmt.Sprintf("; the cluster has 1 of %d servers (bootstrap_expect)", f.Expect)
	}
	return condition.List{{Problem: problem.Detailed(f.joinSteps(p, first)), Text: text, Since: first.Since}}
}

// otherCluster reports an agent that stays out of a cluster to which its files lead, or which has offered itself during an outage.
func (f *Facts) otherCluster(p pool) (l condition.List) {
	if r := f.Rejected; r != nil {
		server := strings.Join(slices.DeleteFunc([]string{r.Name, r.Address}, func(s string) bool { return s == "" }), " at ")
		return condition.List{{
			Problem: condition.SuccessorRefused.With(cmp.Or(r.Address, "ADDRESS")), Since: r.Since,
			Text: fmt.Sprintf("%s has lost its servers, and does not follow %s, whose cluster already ran when they last answered",
				f.Node, cmp.Or(server, "a server")),
		}}
	}
	failed, _ := p.failures()
	failed = slices.DeleteFunc(failed, func(c reach.Contact) bool { return c.Outcome != reach.OtherCluster || !c.Lasts() })
	hasJoined := slices.ContainsFunc(p.Contacts, func(c reach.Contact) bool { return c.Outcome == reach.OK })
	if len(failed) == 0 || hasJoined {
		return nil
	}
	problem := condition.JoinsOtherCluster
	if f.Server {
		problem = condition.ServerJoinsOtherCluster
	}
	for _, sv := range f.Servers {
		if sv.Datacenter == f.Datacenter && hostOf(sv.Contact.Address) == hostOf(failed[0].Address) {
			problem = problem.Detailed(fmt.Sprintf(`that was the address of server %s, so run "consul status" there; if that server has lost `+
				`its data, see "Keep one cluster" in docs/guides/clones.md; if it has moved, correct retry_join here`, sv.Name))
		}
	}
	return condition.List{{
		Problem: problem, Since: failed[0].Since,
		Text: fmt.Sprintf("two clusters are named %s, and %s stays with its own: in retry_join, %s", f.Datacenter, f.Node, listContacts(failed)),
	}}
}

// loneClient reports a client agent that has no address at which it could find a server.
func (f *Facts) loneClient() (l condition.List) {
	switch j := f.LANJoin; {
	case f.Server || !j.Alone || j.HadPeers || f.Uptime < reach.Patience || len(j.Contacts) > 0:
	case j.Configured:
		l.Add(condition.JoinsOnlyItself.As(condition.Down).With("retry_join"),
			"%s is a client agent and knows no server: retry_join has only its own address", f.Node)
	default:
		l.Add(condition.NoJoinAddress.As(condition.Down), "%s is a client agent and knows no server: retry_join is not set", f.Node)
	}
	return l
}

// wanJoin reports a server that cannot join any other datacenter.
func (f *Facts) wanJoin() (l condition.List) {
	p := f.wan()
	if f.Server && f.WAN.Port() == 0 && (p.Configured || f.MissingSites) {
		l.Add(condition.WANJoinFails.Detailed(enableWAN), "%s cannot join the other datacenters: WAN gossip is off (ports.serf_wan)", f.Node)
		return l
	}
	if failed := p.mistakes(); failed != nil {
		l = condition.List{{
			Problem: condition.WANJoinFails.Detailed(f.joinSteps(p, failed[0])), Since: failed[0].Since,
			Text: f.Datacenter + " cannot join the other datacenters: in retry_join_wan, " + listContacts(failed),
		}}
	}
	for _, c := range p.Contacts {
		if at, _ := netip.ParseAddr(hostOf(c.Address)); p.Alone && !p.HadPeers && c.Outcome == reach.OK && at.IsLoopback() && !f.WAN.Addr().IsLoopback() {
			l.Add(condition.JoinAddressUnusable.Detailed("if it should lead to another datacenter, correct it, or its line in /etc/hosts"),
				"no other datacenter has joined, and in retry_join_wan, %s is this server itself", c.Address)
		}
	}
	if f.hidden && p.Alone && f.Uptime >= reach.Patience { // other readers get the links from the federation's overview
		for _, link := range f.Links {
			if !link.Up && !link.Incoming && link.Server == "" && link.Problem != "" {
				l.Add(condition.LinkFails, "the link to %s (federation.link) is down: %s", link.Address, link.Problem)
			}
		}
	}
	return append(l, f.unusable(p)...)
}

const (
	// minTunneled is how many packets must have taken the server port, so that a few lost ones are not reported.
	minTunneled = 5
	// minUnanswered and minSuspicions are the same for unanswered probes and refuted suspicions in the LAN pool.
	minUnanswered, minSuspicions = 3, 3
)

// usesServerPort reports whether this agent is in touch with another server of its datacenter, whatever gossip says about that server.
func (f *Facts) usesServerPort() bool {
	works := func(sv Server) bool { return sv.Contact.Outcome == reach.OK }
	return f.hasAnswered(f.Datacenter) || (f.Leader && slices.ContainsFunc(f.serversOf(f.Datacenter), works))
}

// gossip advises on gossip ports that work only in part.
func (f *Facts) gossip() (l condition.List) {
	persists := func(c reach.Contact) bool { return c.FailsNow() && c.Lasts() && c.Failures >= minUnanswered }
	// A member that lists all others as failed probes nobody, so its last failures stand until a probe is answered.
	stands := func(c reach.Contact) bool { return c.Failures >= minUnanswered && c.For+c.Age >= reach.Patience }
	switch s := f.Symptoms; {
	case stands(s.Streams) && f.usesServerPort():
		l.Add(condition.GossipBlocked.As(condition.Advice).With(fmt.Sprint(f.LAN.Port())),
			"%s reaches no member at gossip port %d over UDP or TCP, although a server answers at its server port", f.Node, f.LAN.Port())
	case f.LANJoin.Alone:
	case s.Suspicions >= minSuspicions, s.Suspicions > 0 && persists(s.Probes): // a member suspects only if its TCP probe fails too
		l.Add(condition.GossipSuspected.With(f.LAN.String()), "other members keep missing the answers of %s at %s", f.Node, f.LAN)
	case persists(s.Probes):
		l.Add(condition.GossipUDPBlocked.With(fmt.Sprint(f.LAN.Port()), f.LAN.String(), "advertise_addr"),
			"no member answers the probes of %s over UDP port %d, although TCP works", f.Node, f.LAN.Port())
	}
	var addrs []string
	for _, c := range f.Tunneled {
		if c.FailsNow() && c.Lasts() && c.Failures >= minTunneled {
			addrs = append(addrs, c.Address)
		}
	}
	if len(addrs) > 0 {
		l.Add(condition.GossipUDPBlocked.With(portOf(addrs[0]), f.WAN.String(), "advertise_addr_wan"),
			"UDP does not pass between %s and %s, so WAN gossip takes the server port", f.WAN, list(addrs))
	}
	return l
}
