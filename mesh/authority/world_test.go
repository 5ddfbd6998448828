package authority_test

import (
	"cmp"
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/mesh/authority"
	"consul.internal/mesh/leaf"
	"consul.internal/model/ca"
	"consul.internal/rpc"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

const day = 24 * time.Hour

// world has datacenters of three servers with real authorities, and agents with real managers
// of leaves. Raft and the network are a model, because a year of their heartbeats would take
// days. Package daemon tests the same parts over raft.
type world struct {
	t    *testing.T
	log  *zap.Logger
	logs *observer.ObservedLogs
	wg   sync.WaitGroup

	mu      sync.Mutex
	changed chan struct{} // closed and replaced by update
	dcs     map[string]*datacenter
	cut     bool          // the WAN
	revoked string        // a token without rights
	skew    time.Duration // how far the agents' clocks are ahead
	full    bool          // the agents' disks
}

type datacenter struct {
	*world
	name    string
	state   *ca.State
	servers [3]*server // nil while stopped
	leader  *server
	depose  context.CancelFunc
	clocks  []rpc.Caller // of the servers beside the leader
}

// server implements authority.Store.
type server struct {
	*authority.Authority
	dc      *datacenter
	contact time.Time // with a leader; zero if it had none since its start
}

func newWorld(t *testing.T) *world {
	core, logs := observer.New(zap.WarnLevel)
	w := &world{t: t, log: zap.New(core), logs: logs, changed: make(chan struct{}), dcs: map[string]*datacenter{}, revoked: "nobody"}
	t.Cleanup(w.wg.Wait)
	return w
}

func (w *world) update(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
	close(w.changed)
	w.changed = make(chan struct{})
}

func read[T any](w *world, get func() T) T {
	w.mu.Lock()
	defer w.mu.Unlock()
	return get()
}

// await returns when a condition holds, or ctx has ended.
func (w *world) await(ctx context.Context, condition func() bool) {
	for {
		changed := read(w, func() chan struct{} { return w.changed })
		if read(w, condition) {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// datacenter starts a datacenter. dc1 is the primary one.
func (w *world) datacenter(name string) *datacenter {
	d := &datacenter{world: w, name: name, depose: func() {}}
	w.update(func() { w.dcs[name] = d })
	d.run(true, true, true)
	return d
}

// run starts and stops servers. A majority elects a leader.
func (d *datacenter) run(up ...bool) {
	d.update(func() {
		var running []*server
		for i, s := range d.servers {
			if s != nil && d.leader != nil {
				s.contact = time.Now()
			}
			d.servers[i] = nil
			if !up[i] {
				continue
			}
			if s == nil {
				s = &server{dc: d}
				s.Authority = authority.New(authority.Config{Datacenter: d.name, Primary: func() string { return "dc1" }, Domain: "consul.",
					AutoEncrypt: true}, authority.Deps{
					Store: s, Remote: d, Peers: d.peers, Log: d.log,
					ReplicationToken: func() string { return "" }, Datacenters: func() []string { return nil },
				})
			}
			d.servers[i], running = s, append(running, s)
		}
		d.depose()
		d.leader = nil
		if len(running) >= 2 {
			ctx, cancel := context.WithCancel(d.t.Context())
			d.leader, d.depose = running[1], cancel // requests arrive at running[0]
			d.wg.Go(func() { running[1].Lead(ctx) })
		}
	})
}

func (d *datacenter) stored() *ca.State { return read(d.world, func() *ca.State { return d.state }) }
func (d *datacenter) peers() []rpc.Caller {
	return read(d.world, func() []rpc.Caller { return d.clocks })
}
func (d *datacenter) lead() *server { return read(d.world, func() *server { return d.leader }) }

func (s *server) CA() *ca.State  { return s.dc.stored() }
func (s *server) IsLeader() bool { return s.dc.lead() == s }

func (s *server) CaughtUp() bool {
	return read(s.dc.world, func() bool { return s.dc.leader != nil || !s.contact.IsZero() })
}

func (s *server) LeaderID() string { return map[bool]string{true: "leader"}[s.dc.lead() != nil] }

func (s *server) LastContact() time.Duration {
	if s.dc.lead() != nil {
		return 0
	}
	return time.Since(read(s.dc.world, func() time.Time { return s.contact }))
}

func (s *server) WaitCA(ctx context.Context, seen *ca.State) {
	s.dc.await(ctx, func() bool { return s.dc.state != seen })
}

func (s *server) VerifyLeader(context.Context) error {
	if !s.IsLeader() {
		return fault.NotLeader
	}
	return nil
}

func (s *server) WriteCA(_ context.Context, next *ca.State) (err error) {
	s.dc.update(func() {
		err = fault.Unavailable
		if s.dc.leader == s && s.dc.state.Clone().Index == next.Index {
			s.dc.state, err = next.At(max(next.Index, 10)+1), nil
		}
	})
	return err
}

// Call tries the servers of the request's datacenter in turn, as the router does.
func (d *datacenter) Call(ctx context.Context, _ string, in, out any) error {
	to := read(d.world, func() *datacenter { return d.dcs[cmp.Or(rpc.DatacenterOf(in), d.name)] })
	if opts := rpc.ReadOf(in); opts != nil && opts.MinIndex > 0 {
		wait, cancel := context.WithTimeout(ctx, opts.MaxWait)
		leader := to.lead()
		d.await(wait, func() bool { return to.leader != leader || (to.state != nil && to.state.Roots.Index > opts.MinIndex) })
		cancel()
	}
	if to != d && read(d.world, func() bool { return d.cut }) {
		return fault.NoRoute
	}
	for _, s := range read(d.world, func() [3]*server { return to.servers }) {
		if s == nil {
			continue
		}
		if err := s.perform(ctx, in, out); !errors.Is(err, fault.NotLeader) {
			return err
		}
	}
	return fault.NoLeader
}

func (s *server) perform(ctx context.Context, in, out any) error {
	switch in := in.(type) {
	case *rpc.CARootsRequest:
		if !s.IsLeader() && (in.Consistency != rpc.Stale || (in.MaxStale > 0 && s.LastContact() > in.MaxStale)) {
			return fault.NotLeader
		}
		if in.Create {
			if err := s.Ensure(ctx); err != nil {
				return err
			}
		}
		state := s.CA().Clone()
		*out.(*rpc.CARootsReply) = rpc.CARootsReply{ReadMeta: rpc.ReadMeta{Index: max(state.Roots.Index, 1)}, Roots: state.Roots, Rotated: state.Rotated()}
	case *rpc.CASignRequest:
		skew, skewed := read(s.dc.world, func() time.Duration { return s.dc.skew }), *in
		skewed.Now = in.Now.Add(skew)
		reply, err := s.Sign(ctx, &skewed, func(ca.ID) error {
			return map[bool]error{true: fault.Denied}[read(s.dc.world, func() bool { return in.Token == s.dc.revoked })]
		})
		if err != nil {
			return err
		}
		reply.Now = reply.Now.Add(-skew)
		*out.(*rpc.CASignReply) = *reply
	case *rpc.CASecondaryRequest:
		reply, err := s.Secondary(ctx, in)
		if err != nil {
			return err
		}
		*out.(*rpc.CASecondaryReply) = *reply
	}
	return nil
}

type values = map[string]any

func (d *datacenter) configure(provider string, v values) error {
	return d.lead().Configure(d.t.Context(), ca.Config{Provider: provider, Config: v})
}

type agent struct {
	*leaf.Manager
	dc    *datacenter
	dir   string
	peers []rpc.Caller
}

func (d *datacenter) agent() *agent {
	a := &agent{dc: d, dir: d.t.TempDir()}
	a.restart()
	return a
}

func (a *agent) restart() {
	w := a.dc.world
	if a.Manager != nil {
		must(w.t, a.Close())
	}
	m := leaf.New(leaf.Config{Datacenter: a.dc.name, Dir: a.dir}, leaf.Deps{Caller: a.dc, Peers: func() []rpc.Caller {
		return read(w, func() []rpc.Caller { return a.peers })
	}, Log: w.log, WriteFile: func(path string, data []byte) error {
		if read(w, func() bool { return w.full }) {
			return errors.New("no space left on device")
		}
		return os.WriteFile(path, data, 0o600)
	}})
	a.Manager = m
	must(w.t, m.Open(w.t.Context()))
	w.t.Cleanup(func() { must(w.t, m.Close()) })
}

func (a *agent) leaf(service string) *leaf.Leaf {
	l, err := a.Leaf(a.dc.t.Context(), service, "", 0)
	if err != nil {
		a.dc.t.Helper()
		a.dc.t.Fatalf("%s: leaf of %s: %v", time.Now(), service, err)
	}
	return l
}

func (a *agent) refusal(service string) error {
	_, err := a.Leaf(a.dc.t.Context(), service, "", 0)
	return err
}

func (a *agent) roots() *leaf.Roots {
	r, err := a.Roots(a.dc.t.Context(), 0)
	must(a.dc.t, err)
	return r
}

func verify(l *leaf.Leaf, r *leaf.Roots) error {
	chain, err := ca.ParseChain(l.CertPEM)
	if err != nil {
		return err
	}
	return ca.Verify(chain, r.Pool, time.Now())
}

func must(t *testing.T, err error) {
	if err != nil {
		t.Helper()
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		t.Errorf("got error %v, want one with %q", err, part)
	}
}
