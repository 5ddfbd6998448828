package situation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/condition"
	"consul.internal/model/lineage"
	"consul.internal/model/trust"
	"consul.internal/rpc"
)

// Values of catalog.Member.Status.
const memberAlive, memberLeft = 1, 3

// readLeader asks any server for the leader and the remote datacenters, which needs no token.
func (r *reportBuilder) readLeader(ctx context.Context) {
	out, err := rpc.Call(ctx, r.Caller, rpc.StatusLeader, &rpc.StatusRequest{Target: r.target, Remote: true})
	if errors.Is(err, fault.Invalid) || errors.Is(err, fault.Denied) { // as by a followed cluster of Consul, or from a branch
		r.report.Servers.Reached, r.foreign = true, true
		r.unchecked(TopicServers, "the servers", err)
		return
	}
	if err != nil {
		r.add(r.outage())
		return
	}
	r.report.Servers, r.report.Datacenters = Servers{Reached: true, Leader: out.Leader != ""}, len(out.Remote)
	r.survivors = out.Survivors
	if r.isolated = out.Isolated; r.isolated != "" {
		c := lineage.Report{Node: r.isolated, DiskFails: true}.Conditions()[0]
		if out.Leader == "" {
			c.Severity, c.Text = condition.Down, c.Text+", and the writes that reach it fail"
		}
		r.add(NewFinding(c.Problem, failingDisk, c.Text))
	}
	if r.Name != "" {
		return
	}
	by := map[condition.State][]string{}
	for _, dc := range out.Remote {
		by[dc.State] = append(by[dc.State], dc.Datacenter)
	}
	r.someStale.Store(by[condition.StateLost] != nil || by[condition.StateStale] != nil)
	if lost := by[condition.StateLost]; lost != nil {
		p := condition.DatacenterLost.About(lost...)
		switch branch := r.local && r.Enrolment != nil && r.Enrolment().Machine.Site.Branch; {
		case branch && len(lost) == len(out.Remote):
			p = condition.HubLost
		case branch: // a revoked hub that keeps running still sends its own names
			p.OnlyIf, p.Final = condition.HubLost.OnlyIf, condition.HubLost.Final
		}
		r.add(Finding{problem: p, Title: Naming("datacenter", summary.Few(lost), "is lost", "are lost"),
			Text: "there are no current names from " + phrase(lost) + ", so failover goes to other datacenters"})
	}
	if slow := slices.Concat(by[condition.StateStale], by[condition.StateRecovering]); len(slow) > 0 {
		r.add(Finding{problem: condition.DatacenterStale.About(slow...), Title: Naming("datacenter", summary.Few(slow), "is unstable", "are unstable"),
			Text: "the names of " + phrase(slow) + " are stale, or were until a moment ago"})
	}
}

// outage says why no server answers. Gossip distinguishes dead servers from a blocked server port.
func (r *reportBuilder) outage() Finding {
	f := Finding{problem: condition.NoServer, Title: "No server of " + r.Datacenter + " answers", Text: "no server answers RPC or gossip"}
	if !r.local {
		f.problem, f.Text = condition.DatacenterSilent.As(condition.Down).Under(TopicServers), "no server of "+r.Datacenter+" answers"
		return f
	}
	if empty, intact := r.serversByData(); len(empty)+len(intact) > 0 {
		f.problem = condition.ServerPortBlocked
		f.Text = fmt.Sprintf("no server answers RPC, although gossip reports %d as alive", len(empty)+len(intact))
	}
	f.Text += "; DNS gives the last known answers, or SERVFAIL where a traffic policy sets MaxStale"
	return f
}

// readVoters finds the servers that are down. It works without a leader.
func (r *reportBuilder) readVoters(ctx context.Context) {
	s := &r.report.Servers
	if !s.Reached || r.foreign {
		return
	}
	if err := r.countVoters(ctx); err != nil {
		r.unchecked(TopicServers, "the servers", err)
	}
	if !s.Leader {
		r.add(r.withoutLeader())
	}
	if !s.Leader || r.Name != "" {
		return
	}
	for _, c := range s.Conditions(r.Enrolment != nil, r.remoteName()) {
		r.add(NewFinding(c.Problem, Naming("server", summary.Few(s.Dead), "is unhealthy", "are unhealthy"), c.Text))
	}
}

// awaitedSurvivors explains why empty servers form no cluster.
func (r *reportBuilder) awaitedSurvivors() Finding {
	return r.withClients(Finding{
		problem: condition.SurvivorAwaited.With(phrase(r.survivors), "NAME").ForEach(r.survivors),
		Title:   "The servers of " + r.Datacenter + " wait for their data",
		Text: "there is no leader, so all writes fail; the running servers are empty, and form no new cluster " +
			"because they have seen the data on " + phrase(r.survivors),
	})
}

// withClients returns f with another remedy if voters or awaited survivors run as client agents, because starting them does nothing.
func (r *reportBuilder) withClients(f Finding) Finding {
	if !r.local {
		return f
	}
	var names []string
	for _, m := range r.Members(false) {
		votes := slices.ContainsFunc(r.raftServers, func(s *rpc.RaftServer) bool { return s.Voter && s.ID == m.Tags["id"] && s.Status == "" })
		if m.Tags["role"] != "consul" && m.Status == memberAlive && (votes || slices.Contains(r.survivors, m.Name)) {
			names = append(names, m.Name)
		}
	}
	if len(names) == 0 {
		return f
	}
	f.Text += "; running as a client agent: " + phrase(names)
	steps := "set server = true on " + phrase(names) + ", and restart the agent there. Do not delete any data directory"
	if len(r.survivors) > 0 { // the role may be intended
		steps += "; only if " + f.problem.OnlyIf + ", " + f.problem.Final.String()
	}
	f.problem = f.problem.Detailed(steps)
	return f
}

func (r *reportBuilder) withoutLeader() Finding {
	if len(r.survivors) > 0 {
		return r.awaitedSurvivors()
	}
	s := r.report.Servers
	f := Finding{problem: condition.NoLeader.About(s.Dead...), Title: "Quorum is lost in " + r.Datacenter,
		Text: "there is no leader, so all writes fail, and DNS gives the last known answers"}
	_, withData := r.serversByData()
	if s.Checked && (s.Voters > 0 || len(withData) == 0) { // a server that has given way knows no voters
		f.problem = WithoutLeader(s.Voters, s.Dead)
	}
	if empty, _ := r.serversByData(); f.problem.Code == condition.ClusterNotFormed.Code && len(empty) > 0 {
		f.Title, f.Text = "The cluster of "+r.Datacenter+" has not formed", f.Text+r.expectations()
	}
	if r.isolated != "" && f.problem.Code == condition.NoElection.Code {
		f.Title, f.Text = "Server "+r.isolated+" knows no leader", "server "+r.isolated+" knows no leader, so the writes that reach it fail"
	}
	if len(s.Dead) > 0 {
		f.Text += "; down: " + phrase(r.withNames(s.Dead))
	}
	if empty, intact := r.serversByData(); len(empty) > 0 && len(intact) > 0 {
		f.problem = condition.ServersWithoutData.With(phrase(intact))
		f.Text += "; running without data, and so without a vote: " + phrase(empty)
	}
	return r.withClients(f)
}

// expectations says how many servers the live ones wait for.
func (r *reportBuilder) expectations() string {
	live, by := 0, map[string][]string{}
	for _, m := range r.Members(false) {
		if m.Tags["role"] != "consul" || m.Status != memberAlive {
			continue
		}
		if live++; m.Tags["expect"] != "" {
			by[m.Tags["expect"]] = append(by[m.Tags["expect"]], m.Name)
		}
	}
	var values []string
	for _, value := range slices.Sorted(maps.Keys(by)) {
		if len(by) > 1 && r.reads(acl.Operator, "") {
			value += " on " + phrase(by[value])
		}
		values = append(values, value)
	}
	switch len(values) {
	case 0:
		return "; no server sets bootstrap_expect"
	case 1:
		return fmt.Sprintf("; %d of %s servers (bootstrap_expect) have joined", live, values[0])
	}
	return "; bootstrap_expect must be the same on all servers, but is " + strings.Join(values, ", and ")
}

// withNames adds the node name to each address among the dead voters, if the catalog has it.
func (r *reportBuilder) withNames(dead []string) []string {
	named := slices.Clone(dead)
	for _, s := range r.raftServers {
		if i := slices.Index(dead, s.Address); i >= 0 && s.CatalogName != "" {
			named[i] = s.CatalogName + " at " + s.Address
		}
	}
	return named
}

// WithoutLeader returns the problem of a datacenter that has no leader. "consul doctor" finds the dead voters by dialing them.
func WithoutLeader(voters int, dead []string) condition.Problem {
	switch {
	case voters == 0:
		return condition.ClusterNotFormed
	case 2*len(dead) < voters:
		return condition.NoElection
	}
	return condition.NoLeader.About(dead...)
}

// Conditions says how many more failures a datacenter with a leader survives. remote is its name, unless it is the agent's own.
func (s Servers) Conditions(enrolled bool, remote string) (l condition.List) {
	names := slices.Clone(s.Dead)
	for i, name := range names {
		if _, err := netip.ParseAddrPort(name); err == nil { // gossip does not know the server's name
			names[i] = condition.OneName(nil)
		}
	}
	down := condition.ServerDown.ForEach(names)
	if enrolled {
		down = condition.EnrolledServerDown.With(remote, "NAME").ForEach(names)
	}
	const text = "unhealthy: %s; the other servers have a leader, so writes work, "
	switch spare := s.Voters - len(s.Dead) - (s.Voters/2 + 1); {
	case len(s.Dead) > 0 && spare < 0: // as while an only server leaves
		l.Add(down.About(s.Dead...), "unhealthy: %s; the datacenter still has a leader, but no healthy majority", phrase(s.Dead))
	case len(s.Dead) > 0 && spare == 0:
		l.Add(down.About(s.Dead...), text+"but the datacenter survives no further failure: the next one stops all writes", phrase(s.Dead))
	case len(s.Dead) > 0:
		l.Add(down.About(s.Dead...), text+"and the datacenter survives the failure of %d more", phrase(s.Dead), spare)
	case s.Voters == 2:
		l.Add(condition.TwoServers, "with two servers, the loss of either stops all writes")
	}
	return l
}

// serversByData returns the names of the live servers without data and with data, as gossip reports them. A server announces its
// cluster as soon as it has data. Both lists are empty for a remote datacenter.
func (r *reportBuilder) serversByData() (empty, intact []string) {
	if !r.local {
		return nil, nil
	}
	for _, m := range r.Members(false) {
		switch {
		case m.Tags["role"] != "consul" || m.Status != memberAlive:
		case m.Tags["cluster"] == "":
			empty = append(empty, m.Name)
		default:
			intact = append(intact, m.Name)
		}
	}
	return empty, intact
}

func (r *reportBuilder) countVoters(ctx context.Context) error {
	s := &r.report.Servers
	if !r.reads(acl.Operator, "") {
		out, err := rpc.Call(ctx, r.Caller, rpc.StatusPeers, &rpc.StatusRequest{Target: r.target})
		if err == nil {
			s.Voters = len(out.Peers)
		}
		return err
	}
	raft, err := rpc.Call(ctx, r.Caller, rpc.RaftConfiguration, &rpc.RaftConfigurationRequest{ReadOptions: r.stale()})
	if err != nil {
		return err
	}
	var unhealthy []string
	if r.isolated != "" {
		unhealthy = append(unhealthy, r.isolated)
	}
	s.Voters, s.Dead = VotersOf(raft, unhealthy)
	s.Checked, r.raftServers = true, raft.Servers
	if len(raft.Foreign) > 0 && r.Name == "" {
		r.add(Finding{problem: condition.TwoClusters, Title: "Two clusters share a gossip pool",
			Text: "servers of another cluster are in the pool: " + phrase(raft.Foreign)})
	}
	r.findRemovedServers(ctx, raft)
	if gone := raft.Expired; len(gone) > 0 && r.Enrolment == nil && r.Name == "" { // findRemovedServers reports enrolled ones
		r.add(Finding{problem: condition.ServerExpired.ForEach(gone).About(gone...),
			Title: Naming("server", summary.Few(gone), "is missing", "are missing"),
			Text:  "failed for longer than reconnect_timeout, and not replaced: " + phrase(gone)})
	}
	if !s.Leader {
		return nil
	}
	state, err := rpc.Call(ctx, r.Caller, rpc.AutopilotState, &rpc.AutopilotRequest{ReadOptions: rpc.ReadOptions{Target: r.target}})
	if err != nil {
		return err
	}
	for _, m := range state.Servers {
		if !m.Healthy {
			unhealthy = append(unhealthy, m.Name)
		}
	}
	s.Voters, s.Dead = VotersOf(raft, unhealthy)
	return nil
}

// findRemovedServers reports the enrolled servers that are missing from the raft configuration, because the cluster looks
// complete without them.
func (r *reportBuilder) findRemovedServers(ctx context.Context, raft *rpc.RaftConfigurationReply) {
	if r.Enrolment == nil || r.Name != "" {
		return
	}
	out, err := rpc.Call(ctx, r.Caller, rpc.ObjectList, &rpc.ObjectListRequest{ReadOptions: r.stale(), Kind: trust.KindMachines})
	if err != nil {
		r.unchecked(TopicServers, "the enrolled servers", err)
		return
	}
	var missing, clients []string
	empty, _ := r.serversByData()
	for _, o := range out.Objects {
		var m trust.Machine
		if o == nil || json.Unmarshal(o.Value, &m) != nil || !catalog.EqualFold(m.Site.Datacenter, r.Datacenter) {
			continue
		}
		if !m.Server {
			clients = append(clients, m.Name)
			continue
		}
		if (!r.report.Servers.Leader && slices.Contains(empty, m.Name)) || slices.Contains(raft.Foreign, m.Name) {
			continue // it runs, and another finding explains it
		}
		if !slices.ContainsFunc(raft.Servers, func(s *rpc.RaftServer) bool { return s.Node == m.Name }) {
			missing = append(missing, m.Name)
		}
	}
	r.noteAbsent(clients)
	if slices.Sort(missing); len(missing) > 0 {
		r.add(Finding{problem: condition.ServerMissing.With(r.remoteName(), "NAME").ForEach(missing).About(missing...),
			Title: Naming("server", summary.Few(missing), "is missing", "are missing"),
			Text:  "enrolled, but not in the cluster: " + phrase(missing)})
	}
}

// noteAbsent mentions the enrolled client agents that have left the pool, or have never joined it. They have no check that could fail.
func (r *reportBuilder) noteAbsent(clients []string) {
	if !r.local || !r.report.Servers.Leader {
		return
	}
	present := map[string]bool{}
	for _, m := range r.Members(false) {
		present[catalog.Fold(m.Name)] = m.Status != memberLeft
	}
	absent := slices.DeleteFunc(clients, func(name string) bool { return present[catalog.Fold(name)] })
	if slices.Sort(absent); len(absent) > 0 {
		r.add(Finding{problem: condition.MachineAbsent.With("", condition.OneName(absent)).About(absent...),
			Text: "enrolled, but not running: " + phrase(absent)})
	}
}

// VotersOf returns the number of raft voters and the names of the dead voters. A voter is dead if gossip does not report it as
// alive, or if it is listed in unhealthy.
func VotersOf(raft *rpc.RaftConfigurationReply, unhealthy []string) (voters int, dead []string) {
	for _, s := range raft.Servers {
		if !s.Voter {
			continue
		}
		voters++
		if s.Status == "" { // gossip does not know the server, so show its address
			dead = append(dead, s.Address)
		} else if s.Status != "alive" || slices.Contains(unhealthy, s.Node) {
			dead = append(dead, s.Node)
		}
	}
	slices.Sort(dead)
	return voters, dead
}
