package setupcheck

import (
	"context"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/metrics"
	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
	"consul.internal/model/condition"
	"consul.internal/model/reach"
	"consul.internal/rpc"
	"consul.internal/view"
)

const (
	// reuse is how long the peers' answers serve further reports, so that many readers cause few calls.
	reuse = time.Second
	// scrapePause is the shortest pause between two rounds of calls for the metric, and answerLife how long the answers count there.
	scrapePause, answerLife = 10 * time.Second, 5 * time.Minute
	// maxCalls limits the calls that run at once.
	maxCalls = 32
)

// Deps are the sources of a Checker. All of them answer from memory, except the callers.
type Deps struct {
	Pools    func() Pools
	OpenPort func() OpenPort
	Servers  func() []Server // with only the Address in each Contact
	// Member returns the server port of a member that has the given identity. The port is "" for a client agent.
	Member   func(datacenter, node, id string) (port string, ok bool)
	Contact  func(datacenter, addr string) reach.Contact
	Links    func() []condition.Link
	Mirror   func(datacenter string) view.MirrorStatus // used only on a server
	Leader   func() bool
	Settings func(context.Context) rpc.SharedSettings
	// Caller returns the caller for a server of this datacenter, or the router if id is "".
	Caller func(id string) rpc.Caller
}

// Checker diagnoses the set-up of one agent.
type Checker struct {
	cfg     Config
	deps    Deps
	started time.Time
	asking  chan struct{} // held during a round of calls
	scraped chan struct{} // wakes Run

	mu   sync.Mutex
	last round
}

// round is the result of asking the peers once.
type round struct {
	at       time.Time
	settings rpc.SharedSettings
	answers  []Answer
}

func New(cfg Config, deps Deps) *Checker {
	return &Checker{cfg: cfg, deps: deps, started: time.Now(), asking: make(chan struct{}, 1), scraped: make(chan struct{}, 1)}
}

// Facts asks the peers for up to rpc.OverviewWait, and returns all evidence.
func (c *Checker) Facts(ctx context.Context) Facts {
	ctx, cancel := rpc.WithTimeout(ctx, rpc.OverviewWait)
	defer cancel()
	select {
	case c.asking <- struct{}{}:
		defer func() { <-c.asking }()
	case <-ctx.Done():
		return c.facts(c.lastRound(reach.Patience))
	}
	r := c.lastRound(reuse)
	if r.at.IsZero() {
		r = c.ask(ctx)
		c.mu.Lock()
		c.last = r
		c.mu.Unlock()
	}
	return c.facts(r)
}

// Check is the diagnosis of Facts.
func (c *Checker) Check(ctx context.Context) condition.Setup {
	f := c.Facts(ctx)
	return f.Diagnose()
}

// Known is like Check, but asks no peer.
func (c *Checker) Known() condition.Setup {
	f := c.facts(round{})
	return f.Diagnose()
}

// lastRound returns the last round, or the zero value if it is older than maxAge.
func (c *Checker) lastRound(maxAge time.Duration) round {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.last.at) > maxAge {
		return round{}
	}
	return c.last
}

func (c *Checker) facts(r round) Facts {
	if r.at.IsZero() {
		now, cancel := context.WithCancel(context.Background())
		cancel() // only what the agent has in memory
		r.settings = c.deps.Settings(now)
	}
	f := Facts{
		Config: c.cfg, Uptime: time.Since(c.started), Leader: c.deps.Leader(), Settings: r.settings, Answers: r.answers,
		OpenPort: c.deps.OpenPort(),
		Pools:    c.deps.Pools(), Servers: c.deps.Servers(), Links: c.deps.Links(), Stale: map[string]Names{}, Refused: map[string]bool{},
	}
	if !r.at.IsZero() { // the answers must be judged by the times at which they were given
		f.Uptime, f.Quiet = r.at.Sub(c.started), f.Quiet-time.Since(r.at)
	}
	for i, sv := range f.Servers {
		f.Servers[i].Contact = c.deps.Contact(sv.Datacenter, sv.Contact.Address)
		if _, done := f.Refused[sv.Datacenter]; done || sv.Datacenter == f.Datacenter {
			continue
		}
		m := c.deps.Mirror(sv.Datacenter)
		if f.Refused[sv.Datacenter] = isRefused(m); m.Stale && !isRefused(m) {
			f.Stale[sv.Datacenter] = Names{Heard: m.Heard}
		}
	}
	return f
}

func isRefused(m view.MirrorStatus) bool { return m.Refused != nil || m.InvalidToken }

// ask calls the peers. One that does not answer is left out.
func (c *Checker) ask(ctx context.Context) round {
	r := round{settings: c.deps.Settings(ctx)}
	f := Facts{Config: c.cfg, Settings: r.settings, Servers: c.deps.Servers()}
	peers := f.toAsk()
	answers := make([]*Answer, len(peers))
	slots := make(chan struct{}, maxCalls)
	var wg sync.WaitGroup
	for i, sv := range peers {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			answers[i] = c.askOne(ctx, sv)
		})
	}
	wg.Wait()
	for _, a := range answers {
		if a != nil {
			r.answers = append(r.answers, *a)
		}
	}
	r.at = time.Now()
	return r
}

func (c *Checker) askOne(ctx context.Context, sv Server) *Answer {
	in := &rpc.ContactRequest{Target: rpc.Target{Datacenter: sv.Datacenter}, From: c.cfg.Datacenter, Node: c.cfg.Node, ID: c.cfg.ID}
	out, err := rpc.Call(ctx, c.deps.Caller(sv.ID), rpc.StatusContact, in)
	if err != nil {
		return nil
	}
	return &Answer{Datacenter: sv.Datacenter, Server: sv.Name, ContactReply: *out}
}

// Answer serves rpc.StatusContact.
func (c *Checker) Answer(ctx context.Context, in *rpc.ContactRequest) *rpc.ContactReply {
	port, ok := c.deps.Member(in.From, in.Node, in.ID)
	if !ok {
		return new(rpc.ContactReply)
	}
	out := &rpc.ContactReply{Listed: true, Settings: c.deps.Settings(ctx)}
	if port != "" {
		out.Contact = c.deps.Contact(in.From, port)
	}
	if in.From != c.cfg.Datacenter {
		m := c.deps.Mirror(in.From)
		out.Stale, out.Refused = m.Stale && !isRefused(m), isRefused(m)
		open := c.deps.OpenPort()
		out.OpenPort = open.DemandsProof && open.hasLocalCause()
	}
	return out
}

// PublishMetrics registers the gauges of the faults. A scrape uses the peers' last answers, and wakes Run for the next scrape.
func (c *Checker) PublishMetrics(r *metrics.Registry) {
	r.GaugeSet(metrics.SetupFault, func() (out []metrics.GaugeSeries) {
		notify.Signal(c.scraped)
		f := c.facts(c.lastRound(answerLife))
		s := f.Diagnose()
		var codes []condition.Code
		for _, found := range s.Conditions().Causes().Faults() {
			if !slices.Contains(codes, found.Code) {
				codes = append(codes, found.Code)
				out = append(out, metrics.GaugeSeries{Labels: []metrics.Label{{Name: "code", Value: string(found.Code)}}, Value: 1})
			}
		}
		return out
	})
}

// Run asks the peers after a scrape, until ctx is done. Once they have confirmed the set-up, it sends nothing until a server joins.
func (c *Checker) Run(ctx context.Context) {
	var confirmed time.Time
	for {
		select {
		case <-c.scraped:
		case <-ctx.Done():
			return
		}
		if !confirmed.IsZero() && c.deps.Pools().Quiet >= time.Since(confirmed) {
			continue
		}
		confirmed = time.Time{}
		if began := time.Now(); c.Check(ctx).Confirmed {
			confirmed = began
		}
		sleep.For(ctx, scrapePause)
	}
}
