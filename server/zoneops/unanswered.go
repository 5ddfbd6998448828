package zoneops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"consul.internal/acl"
	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/fault"
	"consul.internal/internal/warning"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"consul.internal/view"
)

// This file finds the agents that cannot answer for a DNS zone. They cannot report this themselves, because they never receive the
// zone.

const (
	// maxUnansweredNodes limits how many agents a report names per datacenter and cause.
	maxUnansweredNodes = 5
	maxCauses          = dnszone.MaxZones * (dnszone.MaxForwardServers + 2)
	// maxNameText is the maximum length of a DNS name as text, with every byte escaped.
	maxNameText = 4 * 255
	// peerWait bounds the calls to the other local servers. It leaves time to send the reply to a caller in a remote datacenter.
	peerWait = rpc.OverviewWait / 3
)

func (s *Ops) unanswered(ctx context.Context, in *rpc.UnansweredRequest) (*rpc.UnansweredReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if n := len(in.Causes) + len(in.Names); n > maxCauses {
		return nil, fault.Newf(fault.Invalid, "the request has %d causes and names, and the limit is %d", n, maxCauses)
	}
	v, err := s.Filter(ctx, in.Target)
	if err != nil {
		return nil, err
	}
	hidden := func(zone string) bool { return !v.MayRead(acl.Operator, "") && !v.MayRead(acl.DNSZone, zone) }
	if len(in.Causes) > 0 {
		own := *in
		own.Causes = slices.DeleteFunc(slices.Clone(in.Causes), func(c rpc.ZoneCause) bool { return hidden(c.Zone) })
		return s.unansweredHere(ctx, v, own), nil
	}
	_, zones := s.Store.State().Zones(nil)
	if len(in.Names) > 0 {
		closest := map[string]bool{}
		for _, name := range in.Names {
			apex, _ := s.zoneFor("", name[max(0, len(name)-maxNameText):])
			closest[apex] = true
		}
		zones = slices.DeleteFunc(zones, func(z *dnszone.Zone) bool { return !closest[z.Name] })
	}
	zones = slices.DeleteFunc(zones, func(z *dnszone.Zone) bool { return hidden(dnszone.Display(z.Name)) })
	return s.unansweredAnywhere(ctx, v, in.Token, zones), nil
}

// warnUnanswered warns about the agents that will not answer for z.
func (s *Ops) warnUnanswered(ctx context.Context, to *warning.List, v *authz.Filter, token string, z *dnszone.Zone) {
	out := s.unansweredAnywhere(ctx, v, token, []*dnszone.Zone{z})
	if len(out.NotAsked) > 0 {
		to.Addf(`could not check whether all agents answer the zone; run "consul doctor" later: %s`, backend.SomeOf(out.NotAsked))
	}
	for _, u := range out.Zones {
		to.Addf("%s: %s", u.Problem(), u.Remedy())
	}
}

// causesOf lists the possible reasons why an agent in a datacenter might not answer for the given zones.
func (s *Ops) causesOf(zones []*dnszone.Zone, datacenter string) (all []rpc.ZoneCause) {
	names := s.names()
	for _, z := range zones {
		first := len(all)
		add := func(lacks rpc.Lack, service string) {
			c := rpc.ZoneCause{Zone: dnszone.Display(z.Name), Lacks: lacks, Service: service}
			if s.Config.ACL.Enabled && !slices.Contains(all[first:], c) {
				all = append(all, c)
			}
		}
		if z.Settings.Type() != dnszone.Forwarded {
			add(rpc.LacksZone, "")
			continue
		}
		add(rpc.LacksToken, "")
		for _, text := range z.Settings.Forward.In(datacenter) {
			to, _ := dnszone.ParseServer(text) // validated when the zone was written
			if n := names.Parse(to.Name); n.Kind == authdns.Service {
				add(rpc.LacksService, n.Label)
			}
		}
	}
	return all
}

// unansweredAnywhere asks all datacenters which of their agents cannot answer for the zones. Each datacenter names only the nodes
// that token may read.
func (s *Ops) unansweredAnywhere(ctx context.Context, v *authz.Filter, token string, zones []*dnszone.Zone) *rpc.UnansweredReply {
	request := func(datacenter string) *rpc.UnansweredRequest {
		return &rpc.UnansweredRequest{Target: rpc.Target{Datacenter: datacenter, Token: token}, Causes: s.causesOf(zones, datacenter)}
	}
	own := request(s.Config.Datacenter)
	if len(own.Causes) == 0 {
		return new(rpc.UnansweredReply)
	}
	ctx, cancel := rpc.WithTimeout(ctx, rpc.OverviewWait)
	defer cancel()
	var remote []string
	if !s.InBranch() && !s.OfLocalMachine(token) { // the other datacenters would always refuse these
		remote = s.deps.Federated()
	}
	replies := make([]*rpc.UnansweredReply, len(remote)+1)
	var wg sync.WaitGroup
	for i, dc := range remote {
		if m := s.deps.Mirror(dc); m.Lost && m.Stale {
			replies[i] = &rpc.UnansweredReply{NotAsked: []string{"datacenter " + dc + " is lost"}}
			continue
		}
		wg.Go(func() { replies[i] = askUnanswered(ctx, s.Remote, "datacenter "+dc, request(dc)) })
	}
	replies[len(remote)] = s.unansweredHere(ctx, v, *own)
	wg.Wait()
	return joinUnanswered(replies)
}

// unansweredHere finds the local datacenter's agents that are affected by in.Causes. If in.Local is set, it covers only the agents
// connected to this server.
func (s *Ops) unansweredHere(ctx context.Context, v *authz.Filter, in rpc.UnansweredRequest) *rpc.UnansweredReply {
	ctx, cancel := context.WithTimeout(ctx, peerWait)
	defer cancel()
	var peers []rpc.Caller
	if !in.Local && s.Config.ACL.Enabled && len(in.Causes) > 0 {
		peers = s.Peers()
	}
	in.Local = true
	replies := make([]*rpc.UnansweredReply, len(peers)+1)
	var wg sync.WaitGroup
	for i, peer := range peers {
		wg.Go(func() { replies[i] = askUnanswered(ctx, peer, "a server of "+s.Config.Datacenter, &in) })
	}
	replies[len(peers)] = s.ownUnanswered(ctx, v, in.Causes)
	wg.Wait()
	return joinUnanswered(replies)
}

// askUnanswered calls rpc.ZoneUnanswered through c. It reports a failure in the reply's NotAsked field.
func askUnanswered(ctx context.Context, c rpc.Caller, who string, in *rpc.UnansweredRequest) *rpc.UnansweredReply {
	out, err := rpc.Call(ctx, c, rpc.ZoneUnanswered, in)
	switch {
	case err == nil:
		return out
	case errors.Is(err, fault.Denied):
		who += " does not accept the token"
	default:
		who += " has not answered"
	}
	return &rpc.UnansweredReply{NotAsked: []string{who}}
}

// agentGroup is a set of agents whose DNS tokens have the same ACL rules.
type agentGroup struct {
	view.Filter
	agents int
	quoted []string
}

func (g *agentGroup) lacks(c rpc.ZoneCause) bool {
	switch c.Lacks {
	case rpc.LacksZone:
		return g.Zone != nil && !g.Zone(c.Zone+".")
	case rpc.LacksToken:
		return g.HidesForwarded
	case rpc.LacksService:
		return !g.HidesForwarded && g.Service != nil && !g.Service(c.Service)
	}
	return false
}

// agentGroups groups this server and its connected client agents by their ACL rules.
func (s *Ops) agentGroups(ctx context.Context, v *authz.Filter) (groups []*agentGroup) {
	filters := s.deps.Subscribers()
	if own, err := s.NameFilter(ctx, s.deps.DNSToken()); err == nil { // an agent reports a refused token itself
		filters[s.Config.Node] = own
	}
	nodes := map[string][]string{}
	for node, f := range filters {
		nodes[f.Rules] = append(nodes[f.Rules], node)
	}
	for _, names := range nodes {
		groups = append(groups, &agentGroup{Filter: filters[names[0]], agents: len(names), quoted: firstNodes(v.QuotedNodes(names))})
	}
	return groups
}

// ownUnanswered matches causes against this server and its connected agents. It asks no other server.
func (s *Ops) ownUnanswered(ctx context.Context, v *authz.Filter, causes []rpc.ZoneCause) *rpc.UnansweredReply {
	out := new(rpc.UnansweredReply)
	if len(causes) == 0 {
		return out
	}
	groups := s.agentGroups(ctx, v)
	for _, c := range causes {
		if ctx.Err() != nil {
			out.NotAsked = []string{fmt.Sprintf("a server of %s has had no time for all zones", s.Config.Datacenter)}
			break
		}
		u := rpc.AffectedAgents{ZoneCause: c, Datacenter: s.Config.Datacenter}
		for _, g := range groups {
			if g.lacks(c) {
				u.Agents, u.Nodes = u.Agents+g.agents, firstNodes(append(u.Nodes, g.quoted...))
				u.Tokenless = u.Tokenless || g.HidesForwarded
			}
		}
		if u.Agents > 0 {
			out.Zones = append(out.Zones, u)
		}
	}
	return out
}

// firstNodes sorts and deduplicates names, and returns at most maxUnansweredNodes of them.
func firstNodes(names []string) []string {
	slices.Sort(names)
	names = slices.Compact(names)
	return names[:min(len(names), maxUnansweredNodes)]
}

// joinUnanswered merges several replies into one.
func joinUnanswered(replies []*rpc.UnansweredReply) *rpc.UnansweredReply {
	out := new(rpc.UnansweredReply)
	var all []rpc.AffectedAgents
	for _, r := range replies {
		all, out.NotAsked = append(all, r.Zones...), append(out.NotAsked, r.NotAsked...)
	}
	slices.Sort(out.NotAsked)
	out.NotAsked = slices.Compact(out.NotAsked)
	order := func(a, b rpc.AffectedAgents) int {
		return cmp.Or(strings.Compare(a.Zone, b.Zone), strings.Compare(a.Datacenter, b.Datacenter),
			cmp.Compare(a.Lacks, b.Lacks), strings.Compare(a.Service, b.Service))
	}
	slices.SortFunc(all, order)
	for _, u := range all {
		if n := len(out.Zones); n > 0 && order(out.Zones[n-1], u) == 0 {
			last := &out.Zones[n-1]
			last.Agents, last.Nodes = last.Agents+u.Agents, firstNodes(slices.Concat(last.Nodes, u.Nodes))
			last.Tokenless = last.Tokenless || u.Tokenless
		} else {
			out.Zones = append(out.Zones, u)
		}
	}
	return out
}
