package recurse

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"consul.internal/model/upstream"
)

// Health says whether an upstream answers this agent's queries.
type Health string

const (
	Unknown Health = "unknown" // the upstream has neither replied nor failed a probe
	Up      Health = "up"
	Down    Health = "down" // the upstream has failed a probe, and has not replied since
	Self    Health = "self" // the upstream is this agent, and is never asked
)

// Status describes one upstream.
type Status struct {
	Address      upstream.Address
	Recursor     bool
	Zones        []string // the forwarded zones that use the upstream
	Health       Health
	DelaySeconds float64    `json:",omitzero"` // moving average of the time to a reply
	LastError    string     `json:",omitzero"`
	LastErrorAt  time.Time  `json:",omitzero"`
	ProbeError   string     `json:",omitzero"` // why Recursor.Probe got no usable reply
	DNSSEC       Validation `json:",omitzero"` // set by Recursor.ProbeDNSSEC
}

// maxProbes is how many upstreams Recursor.Probe asks at a time.
const maxProbes = 64

// Upstreams returns the status of the recursors, followed by that of the given routes' servers. It sends no queries.
func (r *Recursor) Upstreams(routes []Route) []Status {
	all := r.listUpstreams(routes)
	for i := range all {
		r.describe(&all[i])
	}
	return all
}

// Probe is like Upstreams, but first sends each server a probe. Concurrent calls are serialized.
func (r *Recursor) Probe(ctx context.Context, routes []Route) ([]Status, error) {
	select {
	case r.probing <- struct{}{}:
		defer func() { <-r.probing }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	all := r.listUpstreams(routes)
	var g errgroup.Group
	g.SetLimit(maxProbes)
	for i := range all {
		g.Go(func() error {
			if s := &all[i]; s.Health != Self {
				r.probeFor(ctx, s)
				r.describe(s)
			}
			return ctx.Err()
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return all, nil
}

func (r *Recursor) probeFor(ctx context.Context, s *Status) {
	zone, began := "", time.Now()
	if !s.Recursor {
		zone = s.Zones[0]
	}
	u := r.remotes.get(s.Address, began)
	m, err := r.probe(ctx, u, zone)
	switch {
	case err == nil:
		err = unusable(m, true)
	case ctx.Err() == nil && r.markDown(u, zone, began, err):
		r.startWatch(u, zone)
	}
	if err != nil {
		s.ProbeError = err.Error()
	}
}

// listUpstreams returns one Status per distinct server, noting whether the server is a recursor and which zones use it.
func (r *Recursor) listUpstreams(routes []Route) []Status {
	all, index := []Status{}, map[upstream.Address]int{}
	entry := func(a upstream.Address) *Status {
		if _, ok := index[a]; !ok {
			index[a] = len(all)
			all = append(all, Status{Address: a, Zones: []string{}, Health: Unknown})
		}
		return &all[index[a]]
	}
	for _, u := range r.settings.Load().upstreams {
		entry(u.addr).Recursor = true
	}
	for _, route := range routes {
		for _, a := range route.Servers {
			s := entry(a)
			if !slices.Contains(s.Zones, route.Zone) {
				s.Zones = append(s.Zones, route.Zone)
			}
			if r.isSelf(a) {
				s.Health = Self
			}
		}
	}
	return all
}

// describe fills in the health, latency and last error of s.
func (r *Recursor) describe(s *Status) {
	u := r.remotes.find(s.Address)
	if u == nil {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case u.down.Load():
		s.Health = Down
	case !u.repliedAt.IsZero():
		s.Health, s.DelaySeconds = Up, u.delay.Seconds()
	}
	if u.lastErr != nil {
		s.LastError, s.LastErrorAt = u.lastErr.Error(), u.lastErrAt.UTC()
	}
}
