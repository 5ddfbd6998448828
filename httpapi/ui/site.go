package ui

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/condition"
	"consul.internal/rpc"
)

// probeTimeout bounds RPCs to other datacenters, so that an unreachable datacenter does not hold up a page.
const probeTimeout = 1500 * time.Millisecond

// Health states on the status pages. The values are CSS classes.
const (
	broken   = "critical"
	degraded = "warning"
	planned  = "maintenance"
	healthy  = "passing"
	unknown  = "none"
)

// classOf returns the CSS class for a severity.
func classOf(s condition.Severity) string {
	switch s {
	case condition.OK:
		return healthy
	case condition.Down:
		return broken
	}
	return degraded
}

// rankOf orders states, the worst first.
func rankOf(state string) int {
	if i := slices.Index([]string{broken, degraded, planned}, state); i >= 0 {
		return i
	}
	return 3
}

// badge is a datacenter's health state and its label.
type badge struct{ State, Text string }

// Badge labels for a failed datacenter.
const (
	noAnswer = "no answer"
	noQuorum = "no quorum"
)

// Silent reports whether no server of the datacenter answers.
func (b badge) Silent() bool { return b.Text == noAnswer }

// Word returns the label to display. An unresponsive datacenter is labeled "lost", as in "consul federation status".
func (b badge) Word() string {
	if b.Silent() {
		return "lost: " + noAnswer
	}
	return cmp.Or(b.Text, "unknown")
}

// NoQuorum reports whether the datacenter's servers answer but have no leader.
func (b badge) NoQuorum() bool { return b.Text == noQuorum }

// site is one datacenter on the status pages.
type site struct {
	Name, Link string
	badge
	Here, Primary bool
	Servers       int                   // 0 if not known
	Members       []rpc.AutopilotServer // sorted by name; nil without a leader or operator:read
	Tolerance     int                   // how many servers can fail without losing quorum
	Services      *serviceCounts        // nil if not known
	Wire          wire
	Status        condition.Datacenter
}

// Unhealthy returns the names of the servers that autopilot finds unhealthy.
func (s *site) Unhealthy() (names []string) {
	for _, m := range s.Members {
		if !m.Healthy {
			names = append(names, m.Name)
		}
	}
	return names
}

// Worst returns the worst state of the datacenter, its servers and its services.
func (s *site) Worst() string {
	switch n := s.Services; {
	case s.State == broken, n != nil && n.Down.Count > 0:
		return broken
	case len(s.Unhealthy()) > 0, n != nil && n.Degraded.Count > 0:
		return degraded
	}
	return s.State
}

// wire describes the connection from the page's datacenter to a remote datacenter.
type wire struct {
	State, Path string
	Relayed     bool
	RTT         time.Duration // 0 if not known
}

// serviceCounts sums up the services of a datacenter.
type serviceCounts struct {
	summary.Counts
	Hidden     bool // the token sees no services, but ACLs may hide some
	FailedOver bool // failover gives healthy instances to the clients of all services in Down; set only by the overview
}

// countServices counts a datacenter's services by health, or returns nil on error.
func countServices(c *call) *serviceCounts {
	counts, err := summary.Count(func(q summary.Query) (summary.Result, error) { return summarize(c, new(page), q) })
	if err != nil {
		return nil
	}
	n := &serviceCounts{Counts: counts}
	if n.All == 0 {
		who, err := c.Principal(c.r)
		n.Hidden = err != nil || !who.Authorizer.Under(acl.Service, "", acl.Read)
	}
	return n
}

// federation is the state of all datacenters, as seen from the datacenter Hub.
type federation struct {
	Hub      *site
	Sites    []*site // all, in the natural order of their names
	Links    []condition.ServerLink
	Problems []condition.ReportedProblem
	Server   string // the server that reported the paths between datacenters; "" if none did
	Denied   bool   // the token lacks operator:read, which is needed to see the paths
}

// readFederation returns all datacenters with their states from c.availability. The result's Hub, the center of the diagram, is the
// datacenter in the URL. If that datacenter is unresponsive, the Datacenters pages center on the local datacenter instead.
func readFederation(c *call) *federation {
	f, own := new(federation), c.Settings().Datacenter
	hub, names := c.dc, c.datacenters(c)
	if (c.availability.silent(hub) && c.section() == "datacenters") || !slices.Contains(names, hub) {
		hub = own
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(summary.Natural(a), summary.Natural(b)) })
	for _, name := range names {
		s := &site{Name: name, Link: c.link(c.dc, "datacenters", name), Here: name == hub, badge: badgeOf(c.availability.of(name))}
		if name == own {
			s.badge = badge{healthy, "up"}
			if c.availability.leaderless {
				s.badge = badge{broken, noQuorum}
			}
		}
		if s.Here {
			f.Hub = s
		}
		f.Sites = append(f.Sites, s)
	}
	return f
}

// badgeOf returns the badge for a remote datacenter's state, or the zero value if the state is unknown.
func badgeOf(r rpc.RemoteState) badge {
	switch {
	case r.State == "":
		return badge{}
	case r.State == condition.StateOK:
		return badge{healthy, "up"}
	case r.State == condition.StateLost && !r.Connected:
		return badge{broken, noAnswer}
	}
	return badge{classOf(r.State.Severity()), string(r.State)}
}

// worst returns up to n datacenters, preferring f.Hub and the least healthy. The result keeps the order of f.Sites.
func (f *federation) worst(n int) []*site {
	ranked := slices.Clone(f.Sites)
	slices.SortStableFunc(ranked, func(a, b *site) int { return cmp.Or(boolFirst(a.Here, b.Here), rankOf(a.State)-rankOf(b.State)) })
	ranked = ranked[:min(n, len(ranked))]
	return slices.DeleteFunc(slices.Clone(f.Sites), func(s *site) bool { return !slices.Contains(ranked, s) })
}

// inspect fetches the paths between datacenters, and the servers and services of the given sites. The RPCs run concurrently. If an
// RPC fails, its data is omitted.
func (f *federation) inspect(c *call, pg *page, sites []*site) {
	began := time.Now()
	ctx, cancel := rpc.WithTimeout(c.r.Context(), probeTimeout)
	defer cancel()
	operator := c.allowed(acl.Operator, "", acl.Read)
	var wg sync.WaitGroup
	for _, s := range sites {
		if !c.availability.silent(s.Name) {
			wg.Go(func() { s.inspect(c.with(ctx).in(s.Name), operator) })
		}
	}
	var paths *condition.Overview
	if f.Denied = !operator; operator && len(f.Sites) > 1 {
		longer, cancel := rpc.WithTimeout(c.r.Context(), rpc.OverviewWait+availabilityTimeout)
		defer cancel()
		paths, _ = rpc.Call(longer, c.Caller, rpc.FederationOverview, &rpc.FederationOverviewRequest{Target: c.in(f.Hub.Name).target()})
	}
	wg.Wait()
	pg.waited += time.Since(began)
	statuses := map[string]condition.Datacenter{}
	if paths != nil {
		f.Server, f.Links, f.Problems = paths.Server, paths.Links, paths.Problems
		slices.SortStableFunc(f.Links, func(a, b condition.ServerLink) int { return boolFirst(!a.Up, !b.Up) })
		for _, dc := range paths.Datacenters {
			statuses[dc.Datacenter] = dc
		}
	}
	for _, s := range f.Sites {
		s.Status, s.Primary = statuses[s.Name], paths != nil && paths.Primary == s.Name
		if !s.Here {
			s.Wire = f.wireTo(s)
		}
	}
}

func (s *site) inspect(c *call, operator bool) {
	ctx := c.r.Context()
	if s.State != healthy && !s.NoQuorum() {
		switch out, err := rpc.Call(ctx, c.Caller, rpc.StatusLeader, &rpc.StatusRequest{Target: c.target()}); {
		case errors.Is(err, fault.Invalid): // a followed Consul cluster supports only catalog reads
			s.badge, operator = badge{unknown, "followed"}, false
		case err != nil:
			s.badge = badge{broken, noAnswer}
			return
		case out.Leader == "":
			s.badge = badge{broken, noQuorum}
		case s.State == "":
			s.badge = badge{healthy, "up"}
		}
	}
	s.Services = countServices(c)
	if operator && s.State != broken {
		in := &rpc.AutopilotRequest{ReadOptions: c.current()}
		if out, err := rpc.Call(ctx, c.Caller, rpc.AutopilotState, in); err == nil {
			s.Members = slices.Collect(maps.Values(out.Servers))
			slices.SortFunc(s.Members, func(a, b rpc.AutopilotServer) int { return cmp.Compare(a.Name, b.Name) })
			s.Servers, s.Tolerance = len(s.Members), out.FailureTolerance
		}
	}
}

func (f *federation) wireTo(s *site) wire {
	w, down, all := wire{State: healthy, Path: string(s.Status.Path)}, 0, 0
	if s.Status.RTT != nil {
		w.RTT = *s.Status.RTT
	}
	for _, l := range f.Links {
		if l.Datacenter == s.Name {
			if all++; !l.Up {
				down++
			}
		}
	}
	switch path := s.Status.Path; {
	case path == condition.PathNone, path == "" && s.Silent():
		return wire{State: broken, Path: "lost"}
	case path == "" && s.State == "":
		return wire{State: unknown, Path: "unknown"}
	case path == "":
		w.Path = "up"
	case path == condition.PathRelayed && (s.Status.ViaDatacenter == f.Hub.Name || s.Status.ViaDatacenter == s.Name):
		// The relay is in one of the two datacenters, so don't show the path as relayed.
		if w.Path = string(condition.PathDirect); down < all {
			w.Path = string(condition.PathLink)
		}
	case path == condition.PathRelayed:
		w.Path, w.Relayed = "relayed by "+s.Status.ViaDatacenter, true
	case path == condition.PathForwarded:
		w.Relayed = true
	}
	if down > 0 {
		w.State, w.Path = degraded, text(down)+" of "+count(all, "link")+" down"
	}
	return w
}
