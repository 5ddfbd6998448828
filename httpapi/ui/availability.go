package ui

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"consul.internal/internal/sleep"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/condition"
	"consul.internal/rpc"
)

// availabilityTimeout is how long a page waits for readAvailability.
const availabilityTimeout = time.Second

// availability holds the state of the local quorum and of the remote datacenters, which every page needs. A local server reports
// both from memory, so an unreachable datacenter does not delay the page.
type availability struct {
	answered   bool
	leaderless bool
	remote     []rpc.RemoteState
}

func (a *app) readAvailability(ctx context.Context) *availability {
	ctx, cancel := context.WithTimeout(ctx, availabilityTimeout)
	defer cancel()
	out, err := rpc.Call(ctx, a.Caller, rpc.StatusLeader, &rpc.StatusRequest{Remote: true})
	if err != nil {
		return new(availability)
	}
	return &availability{answered: true, leaderless: out.Leader == "", remote: out.Remote}
}

// of returns the state of a remote datacenter, or the zero value if the state is unknown.
func (k *availability) of(dc string) rpc.RemoteState {
	if i := slices.IndexFunc(k.remote, func(r rpc.RemoteState) bool { return r.Datacenter == dc }); i >= 0 {
		return k.remote[i]
	}
	return rpc.RemoteState{}
}

// silent reports whether a remote datacenter is lost, and none of its servers answers.
func (k *availability) silent(dc string) bool {
	r := k.of(dc)
	return r.State == condition.StateLost && !r.Connected
}

// lacksLeader reports whether the page's datacenter is known to have no reachable leader. A read that needs the leader would time
// out.
func (c *call) lacksLeader() bool {
	k := c.availability
	return k != nil && ((k.leaderless && c.dc == c.Settings().Datacenter) || k.of(c.dc).State == condition.StateLost)
}

// patience returns the context for loading a page. The context has a short timeout if the page's datacenter is known to be
// unresponsive.
func (c *call) patience() (context.Context, context.CancelFunc) {
	if c.availability.silent(c.dc) && c.section() != "datacenters" {
		return rpc.WithTimeout(c.r.Context(), probeTimeout)
	}
	return context.WithCancel(c.r.Context())
}

// explainOutage rewrites p in plain words if the servers that the page needs do not answer. The original text may be a raw
// transport error.
func (c *call) explainOutage(p *problem) {
	own := c.Settings().Datacenter
	switch {
	case c.availability == nil: // an editor's error page, for which availability was not read
	case !c.availability.answered:
		p.Title = "Not reachable"
		p.Text = "No server of " + own + " answers this agent. DNS goes on with the last known names. " +
			"Start the servers again; if they are lost for good, follow docs/guides/recovery.md."
	case c.availability.silent(c.dc):
		p.Title = "Not reachable"
		p.Text = "No server of " + shorten(c.dc, shortText) + " answers. Check its servers, and the network between it and " + own + "."
	}
}

// alarm is the data of the banners at the top of every page.
type alarm struct {
	Own      string
	NoQuorum []string      // datacenters without a leader; only the agent's and the page's are checked
	Lost     summary.Names // remote datacenters
	AtLinks  bool          // the current page is the datacenter overview, which lists the links
}

// addAlarm renders the outage banners of pg, and arranges a live update of the page when they change.
func (c *call) addAlarm(pg *page) error {
	k, d := c.availability, alarm{Own: c.Settings().Datacenter, AtLinks: c.section() == "datacenters" && len(c.at) == 1}
	if !pg.headline || pg.Problem != nil {
		if k.leaderless {
			d.NoQuorum = []string{d.Own}
		}
		if pg.Leaderless && !slices.Contains(d.NoQuorum, c.dc) {
			d.NoQuorum = append(d.NoQuorum, c.dc)
		}
		var lost []string
		for _, r := range k.remote {
			if r.State == condition.StateLost && !slices.Contains(d.NoQuorum, r.Datacenter) {
				lost = append(lost, r.Datacenter)
			}
		}
		d.Lost = few(lost)
	}
	var b bytes.Buffer
	if err := c.execute(&b, pg.template, "alarm", d); err != nil {
		return fmt.Errorf("could not render the banners of the web page %s: %w", pg.template, err)
	}
	a := c.app
	pg.alarm, pg.recheck = b.Bytes(), func(ctx context.Context) error {
		for {
			sleep.For(ctx, serversInterval)
			if ctx.Err() != nil {
				return nil
			}
			now := a.readAvailability(ctx)
			if now.answered != k.answered || now.leaderless != k.leaderless || !slices.Equal(now.remote, k.remote) {
				return nil
			}
		}
	}
	return nil
}
