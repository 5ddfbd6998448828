package situation

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/agent/sources"
	"consul.internal/dnsserver/failing"
	"consul.internal/dnsserver/readiness"
	"consul.internal/dnsserver/recurse"
	"consul.internal/httpapi/dns"
	"consul.internal/httpapi/steered"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/condition"
	"consul.internal/rpc"
	"consul.internal/view/datacenters"
)

const (
	deadUpstream = "An upstream DNS server is down"
	failingDisk  = "A server's disk is full or hangs"
)

// Source identifies where the status of a component comes from.
type Source int

const (
	Machine   Source = iota // the agent, which tells its own machine without a token, and others with agent:read
	Agent                   // the agent; needs agent:read
	AnyServer               // needs operator:read
	Leader                  // needs operator:read
	Any                     // the component decides for itself, and works without servers
)

// Component is a part of the product that reports conditions.
type Component struct {
	Source Source
	// Path is the HTTP route of the status, and New returns a value to decode it into. "consul doctor" uses them, so that it also
	// works with older agents. Path is empty if doctor runs its own, more thorough check.
	Path string
	New  func() condition.Reporter

	// Leaderless is set if the route answers at once without a leader.
	Leaderless bool

	What string // the component in a sentence

	topic     string
	title     string // the headline for a fault
	everyName bool   // a fault also concerns a report on one name
	read      func(*reportBuilder, context.Context) (condition.Reporter, error)
}

// Components lists all components that report conditions.
func Components() []Component {
	return []Component{
		{Source: Any, topic: "joining", What: "the set-up", read: (*reportBuilder).setup,
			Path: SetupPath, New: func() condition.Reporter { return new(condition.Setup) }},
		{Source: AnyServer, topic: "drains", What: "the drains", read: (*reportBuilder).drains,
			Path: "/v1/drains", New: func() condition.Reporter { return new(condition.Each[*catalog.Drain]) }},
		{Source: AnyServer, topic: TopicServers, What: "the servers' histories", title: "The servers have had two histories",
			read: (*reportBuilder).forks, everyName: true, Leaderless: true,
			Path: "/v1/operator/raft/forks", New: func() condition.Reporter { return new(rpc.RaftForksReply) }},
		{Source: Agent, topic: "configuration", What: "the configuration files", title: "This agent differs from its files",
			read: (*reportBuilder).configuration,
			Path: "/v1/agent/configuration", New: func() condition.Reporter { return new(condition.Configuration) }, everyName: true},
		{Source: Agent, topic: "names", What: "the full copies", read: (*reportBuilder).fullCopies,
			Path: "/v1/agent/full-copies", New: func() condition.Reporter { return new(datacenters.FullCopies) }},
		{Source: Agent, topic: "proxies", What: "the steered port", title: "Proxies get no updates", read: (*reportBuilder).steeredPort,
			Path: "/v1/agent/steered-port", New: func() condition.Reporter { return new(steered.PortStatus) }},
		{Source: Agent, topic: "sources", What: "the sources", title: "A source of services is failing", read: (*reportBuilder).sources,
			Path: "/v1/agent/sources", New: func() condition.Reporter { return new(condition.Each[sources.Source]) }},
		{Source: Leader, topic: "agents", What: "the agents", title: "Some agents have a problem", read: (*reportBuilder).agents,
			Path: "/v1/operator/disconnected-agents", New: func() condition.Reporter { return new(rpc.DisconnectedReply) }, everyName: true},
		{Source: Leader, topic: "external", What: "the external checks", read: (*reportBuilder).external,
			Path: "/v1/operator/external-checks", New: func() condition.Reporter { return new(rpc.ExternalStatusReply) }},
		{Source: Machine, topic: "dns", What: "DNS", title: "This agent has no current answers", read: (*reportBuilder).answers, everyName: true},
		{Source: Machine, topic: "names", What: "the failing names", title: "Clients get no answer", read: (*reportBuilder).failingNames,
			Path: FailingPath, New: func() condition.Reporter { return new(failing.Report) }},
		{Source: Any, topic: "single", What: "the single tags", title: "A service has two primaries", read: (*reportBuilder).singleTags,
			Path: SingleTagsPath, New: func() condition.Reporter { return new(condition.SingleTags) }},
		{Source: Machine, topic: "dns", What: "the load of DNS", title: "This agent falls behind its DNS queries",
			read: (*reportBuilder).overload},
		{Source: Machine, topic: "gossip", What: "the gossip key", read: (*reportBuilder).exposure},
		{Source: Machine, topic: "agent", What: "the registrations", title: "This agent cannot send or save its changes",
			read: (*reportBuilder).registrations},
		{Source: Machine, topic: "agent", What: "the load of the API", read: (*reportBuilder).turns},
		{Source: Agent, topic: "memory", What: "the agent's memory", title: "This agent lacks memory", read: (*reportBuilder).shortages,
			everyName: true},
		{Source: Machine, topic: "enrolment", What: "the enrolment", title: "The enrolment has a problem", read: (*reportBuilder).enrolment},
		{Source: Leader, topic: "enrolment", What: "the invitations", title: "New machines cannot enrol", read: (*reportBuilder).outlook},
		{Source: Agent, topic: "tokens", What: "the agent's tokens", title: "A token of this agent is refused", read: (*reportBuilder).tokens},
		{Source: Agent, topic: "upstreams", What: "the upstreams", title: deadUpstream, read: (*reportBuilder).upstreams},
		{Source: AnyServer, topic: "zones", What: "the DNS zones", title: "A secondary zone is not current", read: (*reportBuilder).zones},
		{Source: Leader, topic: "zones", What: "the agents' DNS zones", title: "Some agents ignore a DNS zone", read: (*reportBuilder).unanswered},
		{Source: AnyServer, topic: TopicWAN, What: "the federation", title: "The federation has a problem", read: (*reportBuilder).federation},
	}
}

// mayAsk reports whether a source can be queried. If it cannot, another finding already reports the missing permission or server.
func (r *reportBuilder) mayAsk(s Source) bool {
	if s == Machine || s == Agent {
		return r.local && ((s == Machine && r.loopback) || r.reads(acl.Agent, r.Settings().NodeName))
	}
	servers := r.report.Servers
	available := servers.Leader || (s == AnyServer && servers.Reached)
	return r.reads(acl.Operator, "") && !r.foreign && available
}

func (r *reportBuilder) readComponent(ctx context.Context, c Component) {
	if c.Source != Any && !r.mayAsk(c.Source) {
		return
	}
	status, err := c.read(r, ctx)
	if err != nil {
		r.unchecked(c.topic, c.What, err)
		return
	}
	for _, found := range status.Conditions() {
		title := c.title
		switch {
		case found.Severity == condition.OK:
			continue
		case c.Path == SetupPath:
			title = setupTitle(found.Code)
		case found.Topic == "upstreams": // the leader reports those of the servers together with the agents
			title = deadUpstream
		case found.Code == condition.ServerDiskFails.Code:
			if slices.Contains(found.Subjects, r.isolated) {
				continue // readLeader has reported it
			}
			title = failingDisk
		case found.Code == condition.RecoveryWaits.Code, found.Code == condition.RecoveryRefused.Code:
			title = "A server has an unused recovery"
		case found.Code == condition.ServerOfOtherDatacenter.Code:
			title = "The servers disagree about their datacenter"
		case found.Code == condition.DatacenterAbsent.Code:
			title = Naming("datacenter", summary.Few(found.Subjects), "has been silent for days", "have been silent for days")
		case found.Severity == condition.Unknown: // a component that has answered in part does not change the exit code
			found.Severity = condition.Advice
		}
		f := Finding{problem: found.Problem, Title: title, Text: found.Text, Since: found.Since}
		if found.Code == condition.TwoPrimaries.Code {
			f.Subject = phrase(found.Subjects)
		}
		r.add(f)
	}
}

func (r *reportBuilder) drains(ctx context.Context) (condition.Reporter, error) {
	out, err := rpc.Call(ctx, r.Caller, rpc.DrainList, &rpc.DrainListRequest{ReadOptions: r.stale()})
	if err != nil {
		return nil, err
	}
	return condition.Each[*catalog.Drain](out.Drains), nil
}

func (r *reportBuilder) forks(ctx context.Context) (condition.Reporter, error) {
	return rpc.Call(ctx, r.Caller, rpc.RaftForks, &rpc.RaftConfigurationRequest{ReadOptions: r.stale()})
}

func (r *reportBuilder) configuration(context.Context) (condition.Reporter, error) {
	if r.Configuration == nil {
		return condition.List{}, nil
	}
	status := r.Configuration()
	return &status, nil
}

func (r *reportBuilder) exposure(context.Context) (condition.Reporter, error) {
	if r.Exposure == nil {
		return condition.List{}, nil
	}
	return r.Exposure(), nil
}

func (r *reportBuilder) shortages(context.Context) (condition.Reporter, error) {
	if r.Shortages == nil {
		return condition.List{}, nil
	}
	return r.Shortages(), nil
}

func (r *reportBuilder) registrations(context.Context) (condition.Reporter, error) {
	if r.Registrations == nil {
		return condition.List{}, nil
	}
	return r.Registrations(), nil
}

func (r *reportBuilder) fullCopies(context.Context) (condition.Reporter, error) {
	return datacenters.FullCopies(r.FullCopies()), nil
}

func (r *reportBuilder) steeredPort(context.Context) (condition.Reporter, error) {
	return r.SteeredPort(), nil
}

func (r *reportBuilder) sources(context.Context) (condition.Reporter, error) {
	return condition.Each[sources.Source](r.Sources()), nil
}

func (r *reportBuilder) agents(ctx context.Context) (condition.Reporter, error) {
	out, err := rpc.Call(ctx, r.Caller, rpc.OperatorDisconnected, &rpc.DisconnectedRequest{Target: r.target})
	if err != nil {
		return nil, err
	}
	if len(out.Agents) > 0 {
		r.someStale.Store(true)
	}
	out.DeadRecursors = slices.DeleteFunc(out.DeadRecursors, func(d rpc.DeadRecursor) bool {
		return r.Name != "" || (r.local && d.Node == r.Settings().NodeName) // upstreams reports this agent's own
	})
	out.FullSteeredPorts = slices.DeleteFunc(out.FullSteeredPorts, func(node string) bool {
		return r.Name != "" || (r.mayAsk(Agent) && node == r.Settings().NodeName) // steeredPort reports this agent's own
	})
	if out.Incomplete {
		r.unchecked("agents", "all agents", errors.New("a server does not answer"))
	}
	return out, nil
}

func (r *reportBuilder) external(ctx context.Context) (condition.Reporter, error) {
	return rpc.Call(ctx, r.Caller, rpc.ExternalStatus, &rpc.ExternalStatusRequest{Target: r.target})
}

// answers returns the conditions of the agent's answers. It omits stale answers while there is no leader, because the finding
// about the leader covers them.
func (r *reportBuilder) answers(ctx context.Context) (condition.Reporter, error) {
	var l condition.List
	if r.DNS == nil {
		return l, nil
	}
	switch s := r.DNSState(ctx); {
	case s.State == readiness.Down:
		l.Add(condition.DNSDown, "%s", s.Reason)
	case s.State == readiness.Stale && !s.Settling && r.report.Servers.Leader:
		r.someStale.Store(true)
		l.Add(condition.DNSStale, "%s", s.Reason)
	}
	return l, nil
}

func (r *reportBuilder) overload(context.Context) (condition.Reporter, error) {
	if r.Traffic == nil {
		return condition.List{}, nil
	}
	return r.Traffic(), nil
}

func (r *reportBuilder) turns(context.Context) (condition.Reporter, error) {
	var l condition.List
	if r.CPU == nil {
		return l, nil
	}
	if d := r.CPU.Delay(); d.Count > 0 {
		l.Add(condition.RequestsWait, "requests for long lists have waited up to %s for this agent's CPU, most recently %s ago",
			d.Longest.Round(time.Second/10), time.Since(d.Last).Round(time.Second))
	}
	return l, nil
}

// enrolment returns the enrolment conditions, or only the faults if the token lacks agent:read. A revoked machine has no valid
// token, but must still be able to find out why.
func (r *reportBuilder) enrolment(context.Context) (condition.Reporter, error) {
	if r.Enrolment == nil {
		return condition.List{}, nil
	}
	status := r.Enrolment()
	if !r.mayAsk(Agent) {
		return status.Conditions().Faults(), nil
	}
	return &status, nil
}

func (r *reportBuilder) outlook(ctx context.Context) (condition.Reporter, error) {
	if r.Enrolment == nil {
		return condition.List{}, nil
	}
	out, err := rpc.Call(ctx, r.Caller, rpc.EnrolOutlook, &rpc.EnrolOutlookRequest{Target: r.target})
	if err != nil {
		return nil, err
	}
	return out.Conditions(r.remoteName()), nil
}

func (r *reportBuilder) tokens(ctx context.Context) (condition.Reporter, error) {
	if r.Tokens == nil || !r.report.Servers.Leader {
		return condition.List{}, nil
	}
	return r.Tokens(ctx)
}

func (r *reportBuilder) upstreams(ctx context.Context) (_ condition.Reporter, err error) {
	if r.DNS == nil {
		return condition.List{}, nil
	}
	all := r.DNS.Upstreams(ctx)
	if r.Probe {
		all, err = r.DNS.ProbeUpstreams(ctx)
	}
	return recurse.Statuses(dns.ReadableUpstreams(all, r.reads)), err
}

func (r *reportBuilder) zones(ctx context.Context) (condition.Reporter, error) {
	out, err := rpc.Call(ctx, r.Caller, rpc.ZoneList, &rpc.ZoneListRequest{ReadOptions: r.stale(), KnowsTypes: true, Aliases: true})
	if err != nil {
		return nil, err
	}
	var l condition.List
	for _, z := range out.Zones {
		l = append(l, z.Description().Conditions(time.Now())...)
	}
	loose := slices.DeleteFunc(slices.Sorted(maps.Keys(out.LooseAliases)), func(name string) bool {
		if out.LooseAliases[name] == "" {
			return false
		}
		impact := r.impactOf(ctx, out.LooseAliases[name])
		return impact == nil || len(impact.From) > 0
	})
	if len(loose) > 0 {
		l.Add(condition.AliasWithoutTarget.With(loose[0]), "these ALIAS records have no answer, because their targets do not exist: %s", phrase(loose))
	}
	return l, nil
}

// unanswered reports the agents of this datacenter that ignore a DNS zone. Unresponsive servers are reported by other findings.
func (r *reportBuilder) unanswered(ctx context.Context) (condition.Reporter, error) {
	out, err := rpc.Call(ctx, r.Caller, rpc.ZoneUnanswered, &rpc.UnansweredRequest{Target: r.target})
	if err != nil {
		return nil, err
	}
	remote := func(u rpc.AffectedAgents) bool { return !catalog.EqualFold(u.Datacenter, r.Datacenter) }
	return rpc.UnansweredReply{Zones: slices.DeleteFunc(out.Zones, remote)}, nil
}

// federation returns only the problems, because readLeader reports the states of the datacenters.
func (r *reportBuilder) federation(ctx context.Context) (condition.Reporter, error) {
	in := &rpc.FederationOverviewRequest{Target: r.target, Local: !r.report.Servers.Leader}
	out, err := rpc.Call(ctx, r.Caller, rpc.FederationOverview, in)
	if err != nil {
		return nil, err
	}
	return &condition.Overview{Problems: out.Problems}, nil
}
