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

// availabilityTimeout is how long a page waits for the availability.
const availabilityTimeout = time.Second

// availability is what every page knows about the quorum and the other datacenters. A server of the agent's own datacenter answers
// from memory, so that a dead datacenter costs no time.
type availability struct {
	answered   bool
	leaderless bool
	remote     []rpc.RemoteState // empty from a server of an earlier release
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

// of returns the state of a remote datacenter. Its State is "" if that is not known.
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

// lacksLeader reports whether a read from the leader of the page's datacenter would only wait.
func (c *call) lacksLeader() bool {
	k := c.availability
	return k != nil && (k.leaderless && c.dc == c.Settings().Datacenter || k.of(c.dc).State == condition.StateLost)
}

// patience returns the context for loading a page. A datacenter that is known to be silent gets only a short try.
func (c *call) patience() (context.Context, context.CancelFunc) {
	if c.availability.silent(c.dc) && c.section() != "datacenters" {
		return context.WithTimeout(c.r.Context(), probeTimeout)
	}
	return context.WithCancel(c.r.Context())
}

// explainOutage replaces the text of p, which may be an error of the transport, if the servers of the page do not answer.
func (c *call) explainOutage(p *problem) {
	own := c.Settings().Datacenter
	switch {
	case c.availability == nil: // an editor has failed
	case !c.availability.answered:
		p.Title = "Not reachable"
		p.Text = "No server of " + own + " answers this agent. DNS goes on with the last known names. " +
			"Start the servers again; if they are lost for good, follow docs/recovery.md."
	case c.availability.silent(c.dc):
		p.Title = "Not reachable"
		p.Text = "No server of " + shorten(c.dc, shortText) + " answers. Check its servers, and the network between it and " + own + "."
	}
}

// alarm is the data of the banners at the top of every page.
type alarm struct {
	Own      string
	NoQuorum []string      // the agent's datacenter, and that of the page
	Lost     summary.Names // remote datacenters
	AtLinks  bool          // the page is the one that shows the links
}

// addAlarm renders the banners of pg, and makes it update when they change.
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
	if err := c.templates[pg.template].ExecuteTemplate(&b, "alarm", d); err != nil {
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
