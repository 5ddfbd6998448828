package view_test

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
	"go.uber.org/zap/zaptest"

	"consul.internal/internal/fault"
	"consul.internal/model/changefeed"
	"consul.internal/view"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// server is a server of a datacenter with only a directory and a feed.
type server struct {
	dir  *view.Directory
	feed *view.Feed

	mu      sync.Mutex
	cluster string
	epoch   uint64
	age     time.Duration
	applied atomic.Uint64 // index of the last log entry, even if that made no batch
}

func newServer(change ...func(*view.FeedConfig)) *server {
	s := &server{dir: view.NewDirectory(), cluster: "c1", epoch: 1}
	cfg := view.DefaultFeedConfig()
	for _, c := range change {
		c(&cfg)
	}
	s.feed = view.NewFeed(cfg, view.FeedDeps{
		Origin:    func() (string, uint64) { s.mu.Lock(); defer s.mu.Unlock(); return s.cluster, s.epoch },
		LeaderAge: func() time.Duration { s.mu.Lock(); defer s.mu.Unlock(); return s.age },
		Applied:   s.applied.Load,
	}, s.dir)
	s.dir.SetReady()
	return s
}

func (s *server) apply(index uint64, changes ...changefeed.Change) {
	s.feed.Apply(changefeed.Batch{Index: index, Changes: changes})
}

func (s *server) restore(index uint64, changes ...changefeed.Change) {
	s.mu.Lock()
	s.epoch++
	s.mu.Unlock()
	s.feed.Apply(changefeed.Batch{Index: index, Reset: true, Changes: changes})
}

func (s *server) leaderLost(age time.Duration) { s.mu.Lock(); s.age = age; s.mu.Unlock() }

// network is a view.Source with several servers and faults.
type network struct {
	mu            sync.Mutex
	servers       []*server
	next          int
	cut           bool                   // no server is reachable
	mute          bool                   // sessions open and send nothing
	slow          func() time.Duration   // before each Recv
	lag           time.Duration          // before each Send
	edit          func(*view.Event) bool // changes a received event; false loses it
	sessions      map[*wire]struct{}     // open sessions
	opened        int                    // number of sessions so far
	asks          map[view.Subject]int   // number of Asks so far
	subscriptions map[view.Subject]bool  // present subscriptions
}

func newNetwork(servers ...*server) *network {
	return &network{servers: servers, sessions: map[*wire]struct{}{}, asks: map[view.Subject]int{}, subscriptions: map[view.Subject]bool{}}
}

var errCut = fault.Newf(fault.Unavailable, "no server can be reached")

func (n *network) Session(ctx context.Context, _ string) (view.Session, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cut || len(n.servers) == 0 {
		return nil, errCut
	}
	s := n.servers[n.next%len(n.servers)]
	n.next++
	in, err := s.feed.Session(ctx)
	if err != nil {
		return nil, err
	}
	w := &wire{Session: in, net: n, closed: make(chan struct{})}
	n.sessions[w] = struct{}{}
	n.opened++
	return w, nil
}

// drop ends all sessions.
func (n *network) drop() {
	n.mu.Lock()
	var all []*wire
	for w := range n.sessions {
		all = append(all, w)
	}
	n.mu.Unlock()
	for _, w := range all {
		w.Close()
	}
}

// isolate disconnects all servers, or connects them again.
func (n *network) isolate(cut bool) {
	n.mu.Lock()
	n.cut = cut
	n.mu.Unlock()
	if cut {
		n.drop()
	}
}

func (n *network) count(f func()) { n.mu.Lock(); defer n.mu.Unlock(); f() }

func (n *network) asked(s view.Subject) int { n.mu.Lock(); defer n.mu.Unlock(); return n.asks[s] }

func (n *network) subjects() int { n.mu.Lock(); defer n.mu.Unlock(); return len(n.asks) }

func (n *network) sessionsEver() int { n.mu.Lock(); defer n.mu.Unlock(); return n.opened }

func (n *network) subscribed() map[view.Subject]bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return maps.Clone(n.subscriptions)
}

type wire struct {
	view.Session
	net    *network
	once   sync.Once
	closed chan struct{}
}

func (w *wire) Send(a view.Ask) error {
	w.net.mu.Lock()
	if a.Stop {
		delete(w.net.subscriptions, a.Subject)
	} else {
		w.net.asks[a.Subject]++
		w.net.subscriptions[a.Subject] = true
	}
	mute, lag := w.net.mute, w.net.lag
	w.net.mu.Unlock()
	if mute {
		return nil
	}
	if lag > 0 && !w.pause(lag) {
		return errCut
	}
	return w.Session.Send(a)
}

func (w *wire) Recv() (view.Event, error) {
	for {
		w.net.mu.Lock()
		slow, mute := w.net.slow, w.net.mute
		w.net.mu.Unlock()
		if mute {
			<-w.closed
			return view.Event{}, errCut
		}
		if slow != nil && !w.pause(slow()) {
			return view.Event{}, errCut
		}
		e, err := w.Session.Recv()
		if slow != nil && !w.pause(slow()) { // the delay of the network
			return view.Event{}, errCut
		}
		w.net.mu.Lock()
		edit := w.net.edit
		w.net.mu.Unlock()
		if err != nil || edit == nil || edit(&e) {
			return e, err
		}
	}
}

func (w *wire) pause(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-w.closed:
		return false
	}
}

func (w *wire) Close() error {
	w.once.Do(func() {
		close(w.closed)
		w.net.mu.Lock()
		delete(w.net.sessions, w)
		clear(w.net.subscriptions)
		w.net.mu.Unlock()
	})
	return w.Session.Close()
}

// newMirror opens a mirror, and closes it with the test.
func newMirror(t *testing.T, src view.Source, change ...func(*view.MirrorConfig, *view.MirrorDeps)) *view.Mirror {
	t.Helper()
	cfg := view.DefaultMirrorConfig("dc1")
	deps := view.MirrorDeps{
		Source: src, Budget: view.NewBudget(view.DefaultBudgetConfig()), Logger: zaptest.NewLogger(t), Refused: keepRefusal,
	}
	for _, c := range change {
		c(&cfg, &deps)
	}
	m, err := view.NewMirror(cfg, deps)
	if err != nil {
		t.Fatal(err)
	}
	if err := m.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close() })
	return m
}

// collect receives until the session has nothing more to send, and returns all events
// but heartbeats.
func collect(t *testing.T, s view.Session) []view.Event {
	t.Helper()
	var out []view.Event
	beats := 0
	for beats < 2 { // the second one follows everything that was sent before
		e, err := s.Recv()
		if err != nil {
			t.Fatal(err)
		}
		if e.Heartbeat {
			beats++
			continue
		}
		out = append(out, e)
	}
	return out
}

func bubble(t *testing.T, f func(t *testing.T)) { t.Helper(); synctest.Test(t, f) }

func isUnavailable(err error) bool { return errors.Is(err, fault.Unavailable) }

// keepRefusal is a MirrorDeps.Refused that reports the error unchanged.
func keepRefusal(_ string, err error) error { return err }
