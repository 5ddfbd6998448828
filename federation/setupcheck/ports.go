package setupcheck

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"consul.internal/model/condition"
	"consul.internal/model/reach"
)

const (
	// lanVerdict and wanVerdict are how long a server that has worked must be silent before a live gossip status contradicts an
	// outage. Gossip has marked a stopped server as failed by then.
	lanVerdict, wanVerdict = 30 * time.Second, 90 * time.Second
	// spreads is how long gossip may take to tell all servers of a new member.
	spreads = 15 * time.Second
)

// blocked reports whether the dials of a server show a mistake, and no outage. known says that its datacenter has worked before.
func (f *Facts) blocked(sv Server, known bool) bool {
	c, verdict := sv.Contact, wanVerdict
	if sv.Datacenter == f.Datacenter {
		verdict = lanVerdict
	}
	mayBeOutage := c.Outcome.IsSilent() && (c.Worked || known) && c.For < verdict
	return sv.Alive && c.FailsNow() && c.Lasts() && !mayBeOutage
}

func (f *Facts) serversOf(datacenter string) []Server {
	return slices.DeleteFunc(slices.Clone(f.Servers), func(sv Server) bool { return sv.Datacenter != datacenter })
}

func (f *Facts) hasAnswered(datacenter string) bool {
	return slices.ContainsFunc(f.Answers, func(a Answer) bool { return a.Datacenter == datacenter })
}

// outbound reports the server ports that this agent needs and cannot reach.
func (f *Facts) outbound() (l condition.List) {
	live := slices.DeleteFunc(f.serversOf(f.Datacenter), func(sv Server) bool { return !sv.Alive })
	blocked := slices.DeleteFunc(slices.Clone(live), func(sv Server) bool { return !f.blocked(sv, false) })
	switch {
	case len(blocked) == 0:
	case f.Server:
		for _, sv := range blocked {
			l = append(l, f.unreachable(condition.ServerUnreachable.About(sv.Name), "a server of "+f.Datacenter, sv))
		}
	case !f.Leader && !slices.ContainsFunc(live, func(sv Server) bool { return !sv.Contact.FailsNow() }): // a client needs only one
		l = append(l, f.unreachable(condition.ServerUnreachable.As(condition.Down), "the servers of "+f.Datacenter, blocked...))
	}
	for _, dc := range slices.Sorted(maps.Keys(f.Stale)) {
		servers := f.serversOf(dc)
		reached := slices.ContainsFunc(servers, func(sv Server) bool { return sv.Alive && (sv.Indirect || sv.Contact.Outcome == reach.OK) })
		servers = slices.DeleteFunc(servers, func(sv Server) bool { return !f.blocked(sv, f.Stale[dc].Heard) })
		if len(servers) > 0 && !reached && !f.hasAnswered(dc) {
			p := condition.DatacenterUnreachable.About(dc)
			if dc == f.Settings.Primary { // it also explains why this datacenter's replication fails
				p = p.About(dc, f.Datacenter)
			}
			l = append(l, f.unreachable(p, "datacenter "+dc, servers...))
		}
	}
	return l
}

func (f *Facts) unreachable(p condition.Problem, what string, servers ...Server) condition.Condition {
	contacts := contactsOf(servers)
	return condition.Condition{
		Problem: p.Detailed(f.dialSteps(contacts[0], servers[0].Datacenter != f.Datacenter)), Since: contacts[0].Since,
		Text: fmt.Sprintf("gossip reaches %s, but the server port does not work: %s", what, listContacts(contacts)),
	}
}

// contactsOf returns the contacts of some servers with their names, the most telling first.
func contactsOf(servers []Server) (contacts []reach.Contact) {
	for _, sv := range servers {
		if sv.Name != "" {
			sv.Contact.Address = sv.Name + " at " + sv.Contact.Address
		}
		contacts = append(contacts, sv.Contact)
	}
	return mostTellingFirst(contacts)
}

// missesUs reports whether a peer has no way to this server. A remote datacenter with current names has found one.
func (f *Facts) missesUs(a Answer) bool {
	return f.Server && a.Contact.FailsNow() && (a.Datacenter == f.Datacenter || (a.Stale && f.Leader))
}

// inbound reports the peers that cannot reach this agent, or do not list it.
func (f *Facts) inbound() (l condition.List) {
	var peers []string
	var seen reach.Contact
	for _, a := range f.Answers {
		c, remote := a.Contact, a.Datacenter != f.Datacenter
		// Failures from before this agent's start prove nothing.
		lasting := f.missesUs(a) && c.Lasts() && f.Uptime-c.Age >= reach.Patience
		switch {
		case !a.Listed && f.Quiet >= spreads && remote:
			l.Add(condition.NotAMember.Under("wan").With(f.WAN.Addr().String(), "serf_wan_allowed_cidrs"),
				"%s has joined the WAN pool, but %s does not list it", f.Node, a.Datacenter)
		case !a.Listed && f.Quiet >= spreads:
			l.Add(condition.NotAMember.With(f.LAN.Addr().String(), "serf_lan_allowed_cidrs"),
				"%s has joined the LAN pool, but a server does not list it", f.Node)
		case lasting && remote:
			l.Add(condition.NoReturnPath.About(a.Datacenter).Detailed(inboundSteps(c, "advertise_addr_wan")),
				"datacenter %s cannot reach the server port of %s: from there, %s", a.Datacenter, f.Node, c)
		case lasting:
			peers, seen = append(peers, cmp.Or(a.Server, "another server")), c
		}
	}
	if len(peers) > 0 {
		slices.Sort(peers)
		l.Add(condition.OwnPortUnreachable.About(f.Node).Detailed(inboundSteps(seen, "advertise_addr")),
			"%s cannot reach the server port of %s: from there, %s", list(slices.Compact(peers)), f.Node, seen)
	}
	return l
}

// toAsk returns the servers of this datacenter that are asked, and the remote datacenters. A client agent asks only the server that
// it uses, which has no name here. Of the datacenters behind a hub only the primary is asked, because there may be hundreds.
func (f *Facts) toAsk() (all []Server) {
	for _, sv := range f.Servers {
		remote := sv.Datacenter != f.Datacenter
		if remote || !f.Server {
			sv.Name, sv.ID = "", ""
		}
		asked := slices.ContainsFunc(all, func(o Server) bool { return o.Datacenter == sv.Datacenter && o.ID == sv.ID })
		if sv.Alive && !asked && (!sv.Indirect || sv.Datacenter == f.Settings.Primary) {
			all = append(all, sv)
		}
	}
	return all
}

// confirmed reports whether the agent has joined, and all peers have answered that they reach it.
func (f *Facts) confirmed() bool {
	joining := func(j Join) bool {
		return j.Alone && slices.ContainsFunc(j.Contacts, func(c reach.Contact) bool { return c.Outcome != reach.OK })
	}
	doubtful := func(a Answer) bool { return !a.Listed || a.Stale || f.missesUs(a) }
	return (f.Leader || !joining(f.LANJoin)) && !joining(f.WANJoin) && len(f.Answers) == len(f.toAsk()) &&
		!slices.ContainsFunc(f.Answers, doubtful)
}

// outages returns what has happened at the addresses of each datacenter that has no answering server.
func (f *Facts) outages() map[string]string {
	all := map[string]string{}
	for _, dc := range append(slices.Collect(maps.Keys(f.Stale)), f.Datacenter) {
		contacts := contactsOf(slices.DeleteFunc(f.serversOf(dc), func(sv Server) bool { return !sv.Contact.FailsNow() }))
		if len(contacts) == 0 && dc == f.Datacenter && f.LANJoin.Alone {
			contacts, _ = f.LANJoin.failures()
		}
		if len(contacts) > 0 {
			all[dc] = listContacts(contacts)
		}
	}
	return all
}
