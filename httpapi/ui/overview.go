package ui

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/rpc"
)

// probeTimeout bounds the overview's status RPCs, so that an unreachable datacenter does not
// hold up the page.
const probeTimeout = 1500 * time.Millisecond

type overviewData struct {
	*summaryData
	Datacenters []datacenterState
	Farther     int // number of datacenters that are not shown
	Unreachable bool
	Partial     bool // the token cannot read some nodes or services
	Voters      int
	Autopilot   *rpc.AutopilotStateReply // nil if there is no leader or the token lacks operator:read
	Drains      []*catalog.Drain         // the active ones; nil in the same cases
}

// Quorum returns the number of votes needed to elect a leader.
func (d *overviewData) Quorum() int { return d.Voters/2 + 1 }

// Servers returns the servers sorted by name, or nil if the autopilot state is unavailable.
func (d *overviewData) Servers() []rpc.AutopilotServer {
	if d.Autopilot == nil {
		return nil
	}
	return slices.SortedFunc(maps.Values(d.Autopilot.Servers), func(a, b rpc.AutopilotServer) int { return cmp.Compare(a.Name, b.Name) })
}

// Well reports whether nothing on the page needs attention.
func (d *overviewData) Well() bool {
	return d.Matches == 0 && !d.Partial && d.Leader != "" && !d.Unreachable && (d.Autopilot == nil || d.Autopilot.Healthy)
}

type datacenterState struct{ Name, State, Text string }

// overview loads the causes of failures, and the state of datacenters and servers.
func overview(c *call, pg *page) error {
	pg.Title, pg.interval = "Overview", datacentersInterval
	causes, err := summaryPage(c, pg, summary.Causes, instancesPerPage)
	if err != nil {
		return err
	}
	d := &overviewData{summaryData: causes}
	pg.Data, d.Leader = d, leaderAddress(c)
	if peers, err := rpc.Call(c.r.Context(), c.Caller, rpc.StatusPeers, &rpc.StatusRequest{Target: c.target()}); err == nil {
		d.Voters = len(peers.Peers)
	}
	who, err := c.Principal(c.r)
	d.Partial = err != nil || !who.Authorizer.Under(acl.Node, "", acl.Read) || !who.Authorizer.Under(acl.Service, "", acl.Read)
	names := c.datacenters(c)
	d.Datacenters, d.Farther = make([]datacenterState, min(len(names), mapSize)), max(0, len(names)-mapSize)

	began := time.Now()
	ctx, cancel := context.WithTimeout(c.r.Context(), probeTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for i := range d.Datacenters {
		wg.Go(func() { d.Datacenters[i] = probe(ctx, c, names[i]) })
	}
	if d.Leader != "" && c.allowed(acl.Operator, "", acl.Read) {
		// Ignore errors: without the autopilot state, the page just shows less detail.
		d.Autopilot, _ = rpc.Call(ctx, c.Caller, rpc.AutopilotState,
			&rpc.AutopilotRequest{ReadOptions: rpc.ReadOptions{Target: c.target()}})
		in := &rpc.DrainListRequest{ReadOptions: rpc.ReadOptions{Target: c.target()}}
		if out, err := rpc.Call(ctx, c.Caller, rpc.DrainList, in); err == nil {
			d.Drains = out.Drains
		}
	}
	wg.Wait()
	pg.waited = time.Since(began)
	d.Unreachable = slices.ContainsFunc(d.Datacenters, func(s datacenterState) bool { return s.State == "critical" })
	return nil
}

func probe(ctx context.Context, c *call, dc string) datacenterState {
	out, err := rpc.Call(ctx, c.Caller, rpc.StatusLeader, &rpc.StatusRequest{Target: rpc.Target{Datacenter: dc, Token: c.target().Token}})
	switch {
	case errors.Is(err, fault.Invalid): // a followed datacenter supports only catalog reads
		return datacenterState{dc, "none", "followed"}
	case err != nil:
		return datacenterState{dc, "critical", "no answer"}
	case out.Leader == "":
		return datacenterState{dc, "critical", "no leader"}
	}
	return datacenterState{dc, "passing", ""}
}
