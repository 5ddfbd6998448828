package situation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/condition"
	"consul.internal/model/trust"
	"consul.internal/rpc"
)

// memberAlive is the catalog.Member.Status of a member that answers gossip.
const memberAlive = 1

// JoinAgain is the suggested next step for an enrolled agent that cannot reach any server.
const JoinAgain = "if the servers have new addresses and this agent is enrolled, run: sudo consul join ADDRESS"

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
	if r.Name != "" {
		return
	}
	by := map[condition.State][]string{}
	for _, dc := range out.Remote {
		by[dc.State] = append(by[dc.State], dc.Datacenter)
	}
	r.someStale.Store(by[condition.StateLost] != nil || by[condition.StateStale] != nil)
	const next = "check the servers there and the network path to them: consul federation status"
	if lost := by[condition.StateLost]; lost != nil {
		r.add(Finding{State: Down, Topic: TopicWAN, Title: Naming("datacenter", summary.Few(lost), "is lost", "are lost"), Next: next,
			Text: "there are no current names from " + phrase(lost) + ", so failover goes to other datacenters"})
	}
	if slow := slices.Concat(by[condition.StateStale], by[condition.StateRecovering]); len(slow) > 0 {
		r.add(Finding{State: Degraded, Topic: TopicWAN, Title: Naming("datacenter", summary.Few(slow), "is unstable", "are unstable"),
			Text: "the names of " + phrase(slow) + " are stale, or were until a moment ago", Next: next})
	}
}

// outage says why no server answers. Gossip distinguishes dead servers from a blocked server port.
func (r *reportBuilder) outage() Finding {
	f := Finding{State: Down, Topic: TopicServers, Title: "No server of " + r.Datacenter + " answers"}
	if !r.local {
		f.Text = "no server of " + r.Datacenter + " answers"
		f.Next = "check the datacenter's name, its servers and the network path to them: consul federation status"
		return f
	}
	alive := 0
	for _, m := range r.Members(false) {
		if m.Tags["role"] == "consul" && m.Status == memberAlive {
			alive++
		}
	}
	f.Text = "no server answers RPC or gossip"
	f.Next = "start the servers; if they run, open the firewall to their server and gossip ports; if they are lost, follow docs/guides/recovery.md"
	if r.Enrolment != nil {
		f.Next += "; " + JoinAgain
	}
	if alive > 0 {
		f.Text = fmt.Sprintf("no server answers RPC, although gossip reports %d as alive", alive)
		f.Next = "unless the servers have just stopped, either a firewall blocks the server port (TCP 8300 by default) or TLS fails; " +
			"run: consul doctor"
	}
	if r.Enrolment != nil && r.Enrolment().OlderServer != "" {
		f.Next = `a server's disk seems to have been put back, so run "consul status" on the servers`
	}
	if r.Enrolment != nil && len(r.Enrolment().Clock.Conditions().Faults()) > 0 {
		f.Next = "a wrong clock makes TLS fail, so correct the clock first"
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
	switch {
	case !s.Leader:
		f := Finding{State: Down, Topic: TopicServers, Title: "Quorum is lost in " + r.Datacenter,
			Text: "there is no leader, so all writes fail, and DNS gives the last known answers",
			Next: "start the missing servers, and do not delete any data directory; if the servers are lost, follow docs/guides/recovery.md"}
		if len(s.Dead) > 0 {
			f.Text += "; down: " + phrase(s.Dead)
		}
		if empty, intact := r.serversByData(); len(empty) > 0 && len(intact) > 0 {
			f.Text += "; running without data, and so without a vote: " + phrase(empty)
			f.Next = "start any other server that still has its data. Only if most servers have lost their data for good, " +
				`follow "Most servers are lost" in docs/guides/recovery.md, which runs "consul operator raft recover" on ` +
				phrase(intact) + ". Do not delete any data directory"
		}
		r.add(f)
	case r.Name != "":
	case len(s.Dead) > 0:
		r.add(Finding{State: Degraded, Topic: TopicServers, Title: Naming("server", summary.Few(s.Dead), "is unhealthy", "are unhealthy"),
			Text: "unhealthy: " + phrase(s.Dead) + "; the other servers have a leader, so writes work",
			Next: "start them, or read their logs; the details are in: consul operator autopilot state"})
	case s.Voters == 2:
		r.add(Finding{State: Note, Topic: TopicServers, Text: "with two servers, the loss of either stops all writes",
			Next: `add a third server; if one was removed, "consul members" shows it`})
	}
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
	s.Voters, s.Dead = VotersOf(raft, nil)
	s.Checked = true
	if len(raft.Foreign) > 0 && r.Name == "" {
		r.add(Finding{State: Degraded, Topic: TopicServers, Title: "Two clusters share a gossip pool",
			Text: "servers of another cluster are in the pool: " + phrase(raft.Foreign),
			Next: `decide which cluster to keep; see "Two clusters in one pool" in docs/guides/cluster.md`})
	}
	r.findRemovedServers(ctx, raft)
	if !s.Leader {
		return nil
	}
	state, err := rpc.Call(ctx, r.Caller, rpc.AutopilotState, &rpc.AutopilotRequest{ReadOptions: rpc.ReadOptions{Target: r.target}})
	if err != nil {
		return err
	}
	var unhealthy []string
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
	var missing []string
	empty, _ := r.serversByData()
	for _, o := range out.Objects {
		var m trust.Machine
		if o == nil || json.Unmarshal(o.Value, &m) != nil || !m.Server || !catalog.EqualFold(m.Site.Datacenter, r.Datacenter) {
			continue
		}
		if (!r.report.Servers.Leader && slices.Contains(empty, m.Name)) || slices.Contains(raft.Foreign, m.Name) {
			continue // it runs, and another finding explains it
		}
		if !slices.ContainsFunc(raft.Servers, func(s *rpc.RaftServer) bool { return s.Node == m.Name }) {
			missing = append(missing, m.Name)
		}
	}
	if slices.Sort(missing); len(missing) > 0 {
		r.add(Finding{State: Degraded, Topic: TopicServers, Title: Naming("server", summary.Few(missing), "is missing", "are missing"),
			Text: "enrolled, but not in the cluster: " + phrase(missing),
			Next: "start them; if a server is gone for good, run: consul revoke NAME"})
	}
}

// VotersOf returns the number of raft voters and the names of the dead voters. A voter is dead if gossip does not report it as
// alive, or if it is listed in unhealthy.
func VotersOf(raft *rpc.RaftConfigurationReply, unhealthy []string) (voters int, dead []string) {
	// If no server has a gossip status, the reply came from an earlier release that does not report it.
	told := slices.ContainsFunc(raft.Servers, func(s *rpc.RaftServer) bool { return s.Status != "" })
	for _, s := range raft.Servers {
		if !s.Voter {
			continue
		}
		voters++
		if told && s.Status == "" { // gossip does not know the server, so show its address
			dead = append(dead, s.Address)
		} else if (told && s.Status != "alive") || slices.Contains(unhealthy, s.Node) {
			dead = append(dead, s.Node)
		}
	}
	slices.Sort(dead)
	return voters, dead
}
