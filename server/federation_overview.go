package server

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"consul.internal/acl"
	"consul.internal/model/condition"
	"consul.internal/rpc"
	"consul.internal/steer"
	"consul.internal/store"
	"consul.internal/view"
)

// federationOverview returns this server's view of the federation. It adds the reports that the other local servers and the
// reachable datacenters send within rpc.OverviewWait.
func (s *Server) federationOverview(ctx context.Context, in *rpc.FederationOverviewRequest) (*condition.Overview, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if err := s.Authorize(ctx, in.Target, acl.Operator, "", acl.Read); err != nil {
		return nil, err
	}
	out := s.localOverview()
	if in.Local {
		out.Datacenters = nil
		return out, nil
	}
	ctx, cancel := rpc.WithTimeout(ctx, rpc.OverviewWait)
	defer cancel()
	var wg sync.WaitGroup
	unanswered := make([]error, len(out.Datacenters))
	secrets := make([][]condition.ReportedProblem, len(out.Datacenters))
	for i := range out.Datacenters {
		wg.Go(func() { secrets[i] = s.secretProblems(ctx, out.Datacenters[i].Datacenter) })
		if dc := &out.Datacenters[i]; dc.Path != condition.PathNone && dc.State.Current() {
			wg.Go(func() { unanswered[i] = s.askDatacenter(ctx, dc) })
		}
	}
	peers := s.Peers()
	reports, errs := make([]*condition.Overview, len(peers)), make([]error, len(peers))
	for i, peer := range peers {
		wg.Go(func() {
			reports[i], errs[i] = rpc.Call(ctx, peer, rpc.FederationOverview, &rpc.FederationOverviewRequest{Target: in.Target, Local: true})
		})
	}
	wg.Wait()
	for i, report := range reports {
		if errs[i] != nil {
			out.Notes = append(out.Notes, fmt.Sprintf("the links and problems of a server of %s are missing: %v", s.Config.Datacenter, errs[i]))
			continue
		}
		out.Links, out.Problems = append(out.Links, report.Links...), append(out.Problems, report.Problems...)
	}
	for i, dc := range out.Datacenters {
		if err := unanswered[i]; err != nil {
			out.Notes = append(out.Notes, fmt.Sprintf("the leader of %s did not report on its replication: %v", dc.Datacenter, err))
		}
		out.Problems = slices.Concat(out.Problems, replicationProblems(dc), secrets[i])
	}
	sortLinks(out.Links)
	out.Problems = mergeProblems(out.Problems)
	slices.Sort(out.Notes)
	out.Notes = slices.Compact(out.Notes)
	return out, nil
}

// askDatacenter fills in dc's replication status from its leader, and measures the round-trip time. The calls need no token, so the
// operator's token never leaves the local datacenter.
func (s *Server) askDatacenter(ctx context.Context, dc *condition.Datacenter) error {
	to := rpc.ReadOptions{Target: rpc.Target{Datacenter: dc.Datacenter}, Consistency: rpc.Consistent}
	leader, err := rpc.Call(ctx, s.Remote, rpc.StatusPrimary, &rpc.PrimaryRequest{ReadOptions: to})
	if err != nil {
		return err
	}
	dc.Primary, dc.Replication = leader.Datacenter, leader.Replication
	if dc.Path == condition.PathLocal {
		return nil
	}
	// Time a second call. The connection is open by now, and a stale read is not forwarded to the leader.
	to.Consistency = rpc.Stale
	began := time.Now()
	if _, err := rpc.Call(ctx, s.Remote, rpc.StatusPrimary, &rpc.PrimaryRequest{ReadOptions: to}); err == nil {
		dc.RTT = new(time.Since(began))
	}
	return nil
}

// localOverview builds the federation overview from this server's memory, without calling other servers.
func (s *Server) localOverview() *condition.Overview {
	out := &condition.Overview{
		Server: s.Config.Node, Datacenter: s.Config.Datacenter, Primary: s.Primary(),
		Follows: len(s.deps.Followed()) > 0, Datacenters: []condition.Datacenter{s.ownStatus()},
	}
	problems := s.deps.Problems()
	links := s.deps.Links()
	for _, l := range links {
		out.Links = append(out.Links, condition.ServerLink{Link: l, LocalServer: out.Server})
		problems = append(problems, linkProblems(l)...)
	}
	estimates, remote := s.deps.RoundTrips(), s.RemoteDatacenters()
	for _, name := range s.federated() {
		mirror := s.deps.Mirror(name)
		out.Datacenters = append(out.Datacenters, remoteStatus(name, mirror, links, estimates[name]))
		problems = append(problems, tokenProblems(name, mirror)...)
		problems = append(problems, releaseProblems(name, remote[name])...)
		problems = append(problems, olderDataProblems(name, mirror)...)
	}
	for _, p := range problems {
		out.Problems = append(out.Problems, condition.ReportedProblem{FederationProblem: p, Servers: []string{out.Server}})
	}
	out.Problems = mergeProblems(out.Problems)
	return out
}

// federated returns the remote datacenters except followed Consul clusters, sorted.
func (s *Server) federated() []string {
	names := slices.Sorted(slices.Values(s.Datacenters()))
	return slices.DeleteFunc(names, func(dc string) bool {
		return dc == s.Config.Datacenter || s.deps.FollowedFeed(dc) != nil
	})
}

func (s *Server) ownStatus() condition.Datacenter {
	own := condition.Datacenter{Datacenter: s.Config.Datacenter, State: condition.StateOK, Path: condition.PathLocal, Primary: s.Primary()}
	age := s.Store.Age()
	if s.Store.LeaderID() == "" || age > steer.StaleAfter {
		own.State = condition.StateNoLeader
	}
	if age < store.UnknownAge {
		own.NamesAge = &age
	}
	return own
}

// remoteStatus describes a remote datacenter using its mirror, this server's links, and gossip's estimate of the round trip.
func remoteStatus(name string, m view.MirrorStatus, links []condition.Link, rtt time.Duration) condition.Datacenter {
	dc := condition.Datacenter{Datacenter: name, State: condition.StateOK, Path: condition.PathNone}
	switch {
	case m.Lost && (m.Stale || m.Refused != nil):
		dc.State = condition.StateLost
	case m.Lost:
		dc.State = condition.StateRecovering
	case m.Stale:
		dc.State = condition.StateStale
	}
	if m.Heard {
		dc.NamesAge = &m.Age
	}
	switch i := slices.IndexFunc(links, func(l condition.Link) bool { return l.Up && l.Datacenter == name }); {
	case i >= 0:
		dc.Path, rtt = condition.PathLink, links[i].RTT
	case !m.Connected:
		return dc
	case m.Via.Forwarded:
		dc.Path = condition.PathForwarded
	case m.Via != view.Via{}:
		dc.Path, dc.ViaDatacenter, dc.ViaServer = condition.PathRelayed, m.Via.Datacenter, m.Via.Server
	default:
		dc.Path = condition.PathDirect
	}
	if rtt > 0 {
		dc.RTT = &rtt
	}
	return dc
}
