package push_test

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
	"go.uber.org/zap/zaptest"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/rpc/push"
	"consul.internal/view"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// datacenter is a server with a feed, and pipes to it.
type datacenter struct {
	feed   *view.Feed
	server *push.Server
	client *push.Client
	conns  chan net.Conn
	closed chan struct{}
	silent atomic.Pointer[time.Time] // since when the leader is silent, or nil
	slow   chan struct{}             // optional; see slowSubscriber

	mu   sync.Mutex
	lost []string
}

func (d *datacenter) addLost(node string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lost = append(d.lost, node)
}

func (d *datacenter) takeLost() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	out := d.lost
	d.lost = nil
	return out
}

func newDatacenter(t *testing.T, change ...func(*view.FeedConfig)) *datacenter {
	t.Helper()
	dir := view.NewDirectory()
	d := &datacenter{conns: make(chan net.Conn), closed: make(chan struct{})}
	cfg := view.DefaultFeedConfig()
	for _, c := range change {
		c(&cfg)
	}
	age := func() time.Duration {
		if since := d.silent.Load(); since != nil {
			return time.Since(*since)
		}
		return 0
	}
	d.feed = view.NewFeed(cfg, view.FeedDeps{Origin: func() (string, uint64) { return "c1", 1 }, LeaderAge: age}, dir)
	dir.SetReady()
	var err error
	mayWrite := func(_ context.Context, token, node string) bool { return token == "token of "+node }
	d.server, err = push.NewServer(push.Deps{LeaderAge: age, Lost: d.addLost, MayWrite: mayWrite, Logger: zaptest.NewLogger(t),
		Subscribe: func(ctx context.Context, r push.Request, wake func()) (view.Subscriber, error) {
			if r.Datacenter != "" {
				return nil, fault.Newf(fault.NotFound, "no datacenter %q is known here", r.Datacenter)
			}
			s, err := d.feed.Subscribe(ctx, wake)
			if d.slow != nil {
				s = slowSubscriber{s, d.slow}
			}
			return s, err
		}})
	if err != nil {
		t.Fatal(err)
	}
	if err := d.server.Open(t.Context(), d); err != nil {
		t.Fatal(err)
	}
	if d.client, err = push.NewClient(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := d.server.Close(); err != nil {
			t.Error(err)
		}
	})
	return d
}

// Accept, Close and Addr make the datacenter a net.Listener.
func (d *datacenter) Accept() (net.Conn, error) {
	select {
	case c := <-d.conns:
		return c, nil
	case <-d.closed:
		return nil, net.ErrClosed
	}
}
func (d *datacenter) Close() error   { close(d.closed); return nil }
func (d *datacenter) Addr() net.Addr { return &net.TCPAddr{} }

func (d *datacenter) dial() net.Conn {
	near, far := net.Pipe()
	d.conns <- far
	return near
}

func (d *datacenter) open(t *testing.T, heartbeat time.Duration) *push.Session {
	t.Helper()
	s, err := d.client.Open(t.Context(), d.dial(), push.Request{}, heartbeat)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

func (d *datacenter) register(index uint64, service string, nodes ...string) {
	b := changefeed.Batch{Index: index}
	for _, n := range nodes {
		b.Changes = append(b.Changes, changefeed.Change{Op: changefeed.InstanceSet, Instance: &catalog.Instance{
			Node: &catalog.Node{Name: n}, Service: &catalog.Service{ID: service, Name: service},
		}})
	}
	d.feed.Apply(b)
}

func web() view.Subject { return view.Subject{Kind: view.KindService, Name: "web"} }

// next returns the next event that is not a heartbeat.
func next(t *testing.T, s *push.Session) view.Event {
	t.Helper()
	for {
		e, err := s.Recv()
		if err != nil {
			t.Fatal(err)
		}
		if !e.Heartbeat {
			return e
		}
	}
}

func TestFollow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatacenter(t)
		d.register(1, "web", "a", "b")
		var all []*push.Session
		for i := range 5 {
			s := d.open(t, time.Second)
			if err := s.Send(view.Ask{Subject: web(), Seq: uint64(i + 1)}); err != nil {
				t.Fatal(err)
			}
			if e := next(t, s); e.Subject != web() || e.Seq != uint64(i+1) || !e.Reset ||
				len(e.Changes) != 2 || e.Position != (view.Position{Cluster: "c1", Epoch: 1, Index: 1}) {
				t.Fatalf("first answer: %+v", e)
			}
			all = append(all, s)
		}
		began := time.Now()
		d.register(2, "web", "c")
		for i, s := range all {
			e := next(t, s)
			if e.Seq != uint64(i+1) || e.Reset || len(e.Changes) != 1 || e.Changes[0].Instance.Node.Name != "c" || e.Position.Index != 2 {
				t.Errorf("change at %d: %+v", i, e)
			}
		}
		if time.Since(began) > 100*time.Millisecond { // a writer blocks until the test reads
			t.Errorf("the change took %v", time.Since(began))
		}
	})
}

// TestHeartbeats checks that heartbeats come in the requested interval, at once on
// request, and at once when the leader is lost or found.
func TestHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatacenter(t)
		d.register(7, "web", "a")
		s := d.open(t, time.Second)
		beat := func(after time.Duration) view.Event {
			t.Helper()
			began := time.Now()
			e, err := s.Recv()
			if err != nil || !e.Heartbeat || e.Position.Index != 7 ||
				time.Since(began) > after || time.Since(began) < after-100*time.Millisecond {
				t.Fatalf("after %v: %+v, %v; want a heartbeat after %v", time.Since(began), e, err, after)
			}
			return e
		}
		beat(0)
		beat(time.Second)
		beat(time.Second)
		if err := s.Ping(); err != nil {
			t.Fatal(err)
		}
		beat(0)
		beat(time.Second)
		d.silent.Store(new(time.Now()))
		if e := beat(view.LeaderSilence); e.LeaderAge != view.LeaderSilence {
			t.Errorf("the leader is %v old", e.LeaderAge)
		}
		d.silent.Store(nil)
		beat(100 * time.Millisecond)
	})
}

// TestSlowAgents checks that agents which do not read do not delay others, and lose
// their connection after a while.
func TestSlowAgents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatacenter(t)
		d.register(1, "web", "a")
		const slow = 20
		for range slow {
			if err := d.open(t, time.Second).Send(view.Ask{Subject: web(), Seq: 1}); err != nil {
				t.Fatal(err)
			}
		}
		s := d.open(t, time.Second)
		if err := s.Send(view.Ask{Subject: web(), Seq: 1}); err != nil {
			t.Fatal(err)
		}
		next(t, s)
		began := time.Now()
		d.register(2, "web", "b")
		next(t, s)
		if time.Since(began) > time.Second {
			t.Errorf("the change took %v", time.Since(began))
		}
		for time.Since(began) < time.Minute {
			if _, err := s.Recv(); err != nil {
				t.Fatal(err)
			}
		}
		if n := d.server.Sessions(); n != 1 {
			t.Errorf("%d sessions after a minute, want 1", n)
		}
	})
}

func TestRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatacenter(t, func(c *view.FeedConfig) { c.Sessions = 1 })
		if _, err := d.client.Open(t.Context(), d.dial(), push.Request{Datacenter: "dc9"}, time.Second); !errors.Is(err, fault.NotFound) {
			t.Errorf("an unknown datacenter: %v", err)
		}
		d.open(t, time.Second)
		if _, err := d.client.Open(t.Context(), d.dial(), push.Request{}, time.Second); !errors.Is(err, fault.RateLimited) {
			t.Errorf("one agent too many: %v", err)
		}
		near, far := net.Pipe()
		go func() { // a server of an older version
			_, _ = far.Read(make([]byte, 1))
			far.Close()
		}()
		if _, err := d.client.Open(t.Context(), near, push.Request{}, time.Second); !errors.Is(err, push.ErrUnanswered) {
			t.Errorf("an older server: %v", err)
		}
	})
}

// slowSubscriber has no events, and keeps a writer waiting until done is closed.
type slowSubscriber struct {
	view.Subscriber
	done chan struct{}
}

func (s slowSubscriber) Next(bool) (view.Event, bool, time.Time, error) {
	<-s.done
	return view.Event{}, false, time.Time{}, nil
}

func TestBusyServerSaysLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatacenter(t)
		d.slow = make(chan struct{})
		for range 100 + runtime.GOMAXPROCS(0) {
			d.open(t, time.Second)
		}
		<-time.After(400 * time.Millisecond)
		_, err := d.client.Open(t.Context(), d.dial(), push.Request{Node: "late"}, time.Second)
		if later, ok := errors.AsType[*view.LaterError](err); !ok || later.After != 800*time.Millisecond || !errors.Is(err, fault.RateLimited) {
			t.Errorf("at a busy server: %#v", err)
		}
		close(d.slow)
		synctest.Wait()
		if lost := d.takeLost(); len(lost) > 0 {
			t.Errorf("refused agents count as lost: %v", lost)
		}
		d.open(t, time.Second)
	})
}

// TestMalformed checks that an agent which sends an invalid frame loses its connection,
// and that others do not.
func TestMalformed(t *testing.T) {
	for name, data := range map[string]string{
		"silence":            "",
		"another protocol":   "GET / HTTP/1.1\r\n\r\n",
		"a large frame":      "\xff\xff\xff\xff",
		"half a frame":       "\x00\x00\x00\x09half",
		"no hello":           "\x00\x00\x00\x01\xff",
		"a wrong first item": "\x00\x00\x00\x01\x01",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDatacenter(t)
				c := d.dial()
				defer c.Close()
				go func() { _, _ = c.Write([]byte(data)) }()
				if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
					t.Errorf("read: %v, want the end of the connection", err)
				}
				d.open(t, time.Second)
			})
		})
	}
}

// TestLargeService checks that a service with many frames arrives completely.
func TestLargeService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatacenter(t)
		var nodes []string
		for i := range 1000 {
			nodes = append(nodes, "node-"+strconv.Itoa(i))
		}
		d.register(1, "web", nodes...)
		s := d.open(t, time.Second)
		if err := s.Send(view.Ask{Subject: web(), Seq: 1}); err != nil {
			t.Fatal(err)
		}
		var got []string
		for {
			e := next(t, s)
			for _, c := range e.Changes {
				got = append(got, c.Instance.Node.Name)
			}
			if e.Position != (view.Position{}) {
				break
			}
		}
		slices.Sort(nodes)
		slices.Sort(got)
		if !slices.Equal(got, nodes) {
			t.Errorf("%d of %d instances arrived", len(got), len(nodes))
		}
	})
}

// FuzzServer sends anything to an agent: it gets events or an error, and never panics.
func FuzzServer(f *testing.F) {
	frame := func(b string) []byte { return append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...) }
	for _, s := range []string{"", "\x01\x02\x03\x04\x00", "\x01\x02\x03\x04\x02c1",
		"\x01\x02\x03\x04\x02c1\xa1\x61k\x01", "\x01\x02\x03\x04\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"} {
		f.Add(frame(s))
	}
	client, err := push.NewClient()
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		near, far := net.Pipe()
		defer far.Close()
		go func() {
			_, _ = io.CopyN(io.Discard, far, 4)
			go func() { _, _ = io.Copy(io.Discard, far) }()
			_, _ = far.Write(frame("\xa0")) // the session is accepted
			_, _ = far.Write(data)
			far.Close()
		}()
		s, err := client.Open(t.Context(), near, push.Request{}, time.Second)
		if err != nil {
			return
		}
		defer s.Close()
		for _, err := s.Recv(); err == nil; _, err = s.Recv() {
		}
	})
}

// TestLost checks that the server names an agent whose connection has ended, unless it closes the
// connection itself.
func TestLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d *datacenter
		var other *push.Session
		t.Cleanup(func() { // the server is closed then
			other.Close()
			if got := d.takeLost(); len(got) > 0 {
				t.Errorf("lost when the server closed: %q", got)
			}
		})
		d = newDatacenter(t)
		open := func(node string) *push.Session {
			s, err := d.client.Open(t.Context(), d.dial(), push.Request{Node: node}, time.Second)
			if err != nil {
				t.Fatal(err)
			}
			return s
		}
		died := open("died")
		other = open("other")
		open("").Close() // an older version
		died.Close()
		synctest.Wait()
		if got := d.takeLost(); !slices.Equal(got, []string{"died"}) {
			t.Errorf("lost: %q", got)
		}
	})
}
