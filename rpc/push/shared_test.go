package push_test

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/rpc/push"
	"consul.internal/view"
)

const interval = 400 * time.Millisecond

// hub is a server with a feed for each of the datacenters "0", "1" and so on, and a Pool that subscribes at it.
type hub struct {
	datacenter // the listener
	t          *testing.T
	sites      []*site
	pool       *push.Pool
	wg         sync.WaitGroup

	dials, bytes atomic.Int64
	rate         int           // bytes a second towards the subscriber; 0 means no limit
	delay        time.Duration // of that direction
	cut          atomic.Int64  // the connections up to this number deliver nothing
}

type site struct {
	feed *view.Feed
	age  atomic.Int64
	down atomic.Bool
}

func newHub(t *testing.T, sites int) *hub {
	h := &hub{t: t, datacenter: datacenter{conns: make(chan net.Conn), closed: make(chan struct{})}}
	for i := range sites {
		s, dir := &site{}, view.NewDirectory()
		s.feed = view.NewFeed(view.DefaultFeedConfig(), view.FeedDeps{
			Origin:    func() (string, uint64) { return "cluster " + strconv.Itoa(i), 1 },
			LeaderAge: func() time.Duration { return time.Duration(s.age.Load()) },
			FilterFor: func(ctx context.Context, secret string) (view.Filter, error) {
				if secret == "hangs" {
					<-ctx.Done()
				}
				return view.Filter{}, nil
			},
		}, dir)
		dir.SetReady()
		s.register(1, 1)
		h.sites = append(h.sites, s)
	}
	var err error
	h.server, err = push.NewServer(push.Deps{LeaderAge: func() time.Duration { return 0 }, Logger: zap.NewNop(),
		Lost: func(string) {}, MayWrite: func(context.Context, string, string) bool { return false },
		Subscribe: func(ctx context.Context, r push.Request, wake func()) (view.Subscriber, error) {
			switch i, err := strconv.Atoi(r.Datacenter); {
			case err != nil || i < 0 || i >= sites:
				return nil, fault.Newf(fault.NotFound, "unknown")
			case h.sites[i].down.Load():
				return nil, fault.Newf(fault.Unavailable, "down")
			default:
				return h.sites[i].feed.Subscribe(ctx, wake)
			}
		}})
	if err == nil {
		h.client, err = push.NewClient()
	}
	if err = errors.Join(err, h.server.Open(t.Context(), &h.datacenter)); err != nil {
		t.Fatal(err)
	}
	h.pool = h.client.NewPool(interval)
	t.Cleanup(func() {
		h.pool.Close()
		h.server.Close()
		h.wg.Wait()
	})
	return h
}

// register gives web an instance on each of several nodes. An instance has a kilobyte.
func (s *site) register(index uint64, nodes int) {
	b := changefeed.Batch{Index: index}
	for n := range nodes {
		b.Changes = append(b.Changes, changefeed.Change{Op: changefeed.InstanceSet, Instance: &catalog.Instance{
			Node:    &catalog.Node{Name: "node-" + strconv.Itoa(n)},
			Service: &catalog.Service{ID: "web", Name: "web", Port: int(index), Tags: []string{strings.Repeat("x", 1000)}},
		}})
	}
	s.feed.Apply(b)
}

// connect returns a connection with a buffer of many megabytes in front of its bottleneck.
func (h *hub) connect(context.Context) (net.Conn, error) {
	number, server := h.dials.Add(1), h.dial()
	near, far := net.Pipe()
	type packet struct {
		data []byte
		due  time.Time
	}
	forward := func(to, from net.Conn, rate int, delay time.Duration) {
		packets := make(chan packet, 1<<12)
		h.wg.Go(func() {
			defer close(packets)
			var free time.Time
			for b := make([]byte, 1400); ; {
				n, err := from.Read(b)
				if err != nil {
					return
				}
				h.bytes.Add(int64(n))
				if free.Before(time.Now()) {
					free = time.Now()
				}
				if rate > 0 {
					free = free.Add(time.Duration(n) * time.Second / time.Duration(rate))
				}
				packets <- packet{slices.Clone(b[:n]), free.Add(delay)}
			}
		})
		h.wg.Go(func() {
			defer to.Close()
			for p := range packets {
				time.Sleep(time.Until(p.due))
				if number > h.cut.Load() {
					_, _ = to.Write(p.data)
				}
			}
		})
	}
	forward(far, server, h.rate, h.delay)
	forward(server, far, 0, 0)
	return near, nil
}

func (h *hub) try(site int) (view.Session, error) {
	return h.pool.Open(h.t.Context(), "hub", h.connect, push.Request{Datacenter: strconv.Itoa(site)})
}

// subscribe opens a session that subscribes to web.
func (h *hub) subscribe(site int) view.Session {
	s, err := h.try(site)
	if err == nil {
		err = s.Send(view.Ask{Subject: web(), Seq: 1})
	}
	if err != nil {
		h.t.Fatal(err)
	}
	return s
}

// follower reads a session, and checks that no heartbeat confirms a change that has not arrived.
type follower struct {
	mu    sync.Mutex
	index uint64        // of the last complete event
	beat  view.Event    // the last heartbeat with a position
	beats int           // number of those
	heard time.Time     // when anything arrived
	gap   time.Duration // the longest silence
	err   error
}

func (h *hub) follow(s view.Session) *follower {
	f := &follower{heard: time.Now()}
	h.wg.Go(func() {
		for {
			e, err := s.Recv()
			f.mu.Lock()
			f.err, f.gap, f.heard = err, max(f.gap, time.Since(f.heard)), time.Now()
			switch {
			case e.Position == view.Position{}:
			case !e.Heartbeat:
				f.index = e.Position.Index
			case f.index > 0 && e.Position.Index != f.index:
				h.t.Errorf("a heartbeat confirms index %d after the events up to %d", e.Position.Index, f.index)
			default:
				f.beat, f.beats = e, f.beats+1
			}
			f.mu.Unlock()
			if err != nil {
				return
			}
		}
	})
	return f
}

// after lets time pass, and returns a copy of the follower.
func (f *follower) after(d time.Duration) *follower {
	time.Sleep(d)
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	return &follower{index: f.index, beat: f.beat, beats: f.beats, gap: f.gap, err: f.err}
}

func TestIdleSessionsShareHeartbeat(t *testing.T) {
	cost := func(sites int) (bytes int64) {
		synctest.Test(t, func(t *testing.T) {
			h := newHub(t, sites)
			all := make([]*follower, sites)
			var opening sync.WaitGroup
			for i := range all {
				opening.Go(func() { all[i] = h.follow(h.subscribe(i)) })
			}
			opening.Wait()
			before := all[0].after(2 * interval).beats
			bytes = -h.bytes.Load()
			all[0].after(time.Minute)
			bytes += h.bytes.Load()
			for i, f := range all {
				want := view.Position{Cluster: "cluster " + strconv.Itoa(i), Epoch: 1, Index: 1}
				if f := f.after(0); f.beat.Position != want || f.beats < before+149 {
					t.Errorf("site %d has %d heartbeats, the last at %+v", i, f.beats, f.beat.Position)
				}
			}
			if h.dials.Load() != 1 {
				t.Errorf("%d connections", h.dials.Load())
			}
		})
		return bytes
	}
	if one, many := cost(1), cost(100); one != many || one > 1500 {
		t.Errorf("an idle minute takes %d bytes for one datacenter, and %d for 100", one, many)
	}
}

func TestSharedAges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHub(t, 3)
		fresh, older, silent := h.follow(h.subscribe(0)), h.follow(h.subscribe(1)), h.follow(h.subscribe(2))
		fresh.after(2 * interval)
		h.sites[1].age.Store(int64(300*time.Millisecond + 1))
		h.sites[2].age.Store(int64(5 * time.Second))
		h.sites[0].register(2, 1)
		fresh.after(interval)
		for f, want := range map[*follower]time.Duration{fresh: 301, older: 301, silent: 5000} {
			if got := f.after(0).beat.LeaderAge; got != want*time.Millisecond {
				t.Errorf("the age is %v, want %d ms", got, want)
			}
		}
		if got := fresh.after(0).beat.Position.Index; got != 2 {
			t.Errorf("the heartbeat after a change has index %d", got)
		}
	})
}

// TestLargeTransfer sends 2 MB for one datacenter.
func TestLargeTransfer(t *testing.T) {
	for name, c := range map[string]struct {
		rate   int
		within time.Duration
	}{"1 Mbit/s": {125_000, 25 * time.Second}, "100 Mbit/s": {12_500_000, 2 * time.Second}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHub(t, 3)
				h.rate, h.delay = c.rate, 100*time.Millisecond
				large, idle, busy := h.follow(h.subscribe(0)), h.follow(h.subscribe(1)), h.follow(h.subscribe(2))
				large.after(time.Second)
				h.sites[0].register(2, 2000)
				large.after(time.Second)
				h.sites[2].register(2, 1)
				if busy.after(time.Second).index != 2 {
					t.Error("a small change waits for the large one")
				}
				if large.after(c.within-2*time.Second).index != 2 {
					t.Errorf("the transfer takes longer than %v", c.within)
				}
				for _, f := range []*follower{large, idle} {
					if gap := f.after(0).gap; gap > 2*interval {
						t.Errorf("a session was silent for %v", gap)
					}
				}
			})
		})
	}
}

func TestSlowSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHub(t, 3)
		unread, hanging := h.subscribe(0), h.subscribe(1)
		if err := hanging.Send(view.Ask{Subject: web(), Seq: 2, Secret: "hangs"}); err != nil {
			t.Fatal(err)
		}
		other := h.follow(h.subscribe(2))
		for index := uint64(2); index <= 40; index++ {
			h.sites[0].register(index, 100)
			h.sites[2].register(index, 1)
			if other.after(interval).index != index {
				t.Fatalf("change %d does not pass the slow sessions", index)
			}
		}
		if n := h.bytes.Load(); n > 1<<20 {
			t.Errorf("%d bytes were sent to a session that does not read", n)
		}
		if e, err := unread.Recv(); err != nil || e.LeaderAge < 39*interval {
			t.Errorf("an event that has waited has the age %v: %v", e.LeaderAge, err)
		}
		if f := h.follow(unread).after(2 * interval); f.beat.Position.Index != 40 {
			t.Errorf("the slow session has reached %+v: %v", f.beat.Position, f.err)
		}
	})
}

func TestRefusalIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHub(t, 2)
		h.sites[1].down.Store(true)
		retry := func() int64 {
			before := h.bytes.Load()
			for range 240 {
				if _, err := h.try(1); !errors.Is(err, fault.Unavailable) {
					t.Fatalf("a datacenter that is down: %v", err)
				}
				time.Sleep(250 * time.Millisecond)
			}
			return h.bytes.Load() - before
		}
		if n := retry(); n > 1600 || h.dials.Load() != 1 { // 150 heartbeats of nine bytes, and one refusal
			t.Errorf("a minute of retries takes %d bytes and %d connections", n, h.dials.Load())
		}
		h.sites[1].down.Store(false)
		time.Sleep(interval + time.Millisecond)
		h.subscribe(1)
		if _, err := h.try(7); !errors.Is(err, fault.NotFound) {
			t.Errorf("an unknown datacenter: %v", err)
		}
	})
}

func TestSessionsEndAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHub(t, 2)
		a, b := h.subscribe(0), h.subscribe(1)
		ended, other := h.follow(a), h.follow(b)
		h.sites[0].feed.Close()
		if err := ended.after(interval).err; !errors.Is(err, fault.Unavailable) || !a.Responsive() || other.after(0).err != nil {
			t.Errorf("after the end of one session: %v, and %v for the other", err, other.after(0).err)
		}
		b.Close()
		if other.after(time.Minute).err == nil || h.sites[1].feed.Stats().Sessions != 0 || h.server.Sessions() != 0 {
			t.Error("an unused session or connection stays open")
		}
		for range 4 {
			h.subscribe(1)
		}
		if _, err := h.try(1); !errors.Is(err, fault.RateLimited) {
			t.Errorf("a fifth session for a datacenter: %v", err)
		}
	})
}

func TestSilentConnectionIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHub(t, 2)
		s := h.subscribe(0)
		old := h.follow(s)
		h.cut.Store(1)
		if old.after(time.Second); s.Responsive() {
			t.Error("a silent connection is responsive")
		}
		if h.follow(h.subscribe(1)).after(interval).index != 1 || old.after(0).err == nil {
			t.Error("the silent connection stays in use")
		}
	})
}

// TestPoolAtUnsupportedRelease uses a server of release 0.2.0, which ignores the offer of a shared connection.
func TestPoolAtUnsupportedRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHub(t, 0)
		dial := func(context.Context) (net.Conn, error) {
			h.dials.Add(1)
			near, far := net.Pipe()
			h.wg.Go(func() {
				readUntil(t, far, "Datacenter")
				time.Sleep(time.Second)
				writeMessage(t, far, struct{}{})
			})
			return near, nil
		}
		began := time.Now()
		var all sync.WaitGroup
		for i := range 5 {
			all.Go(func() {
				_, err := h.pool.Open(t.Context(), "old", dial, push.Request{Datacenter: strconv.Itoa(i)})
				if !errors.Is(err, push.ErrOldServer) {
					t.Errorf("Open returned %v, want %v", err, push.ErrOldServer)
				}
			})
		}
		all.Wait()
		if h.dials.Load() != 1 || time.Since(began) > 2*time.Second {
			t.Errorf("five attempts took %d connections and %v, want 1 connection and at most 2s", h.dials.Load(), time.Since(began))
		}
	})
}

// TestOldNamesGetEarlyHeartbeats subscribes as a client agent to names that are 1.2 s old at its server.
func TestOldNamesGetEarlyHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHub(t, 1)
		h.sites[0].age.Store(int64(1200 * time.Millisecond))
		s, err := h.client.Open(t.Context(), h.dial(), push.Request{Datacenter: "0"}, time.Second)
		if err != nil {
			t.Fatal(err)
		}
		if gap := h.follow(s).after(5 * time.Second).gap; gap != 500*time.Millisecond {
			t.Errorf("heartbeats come after up to %v", gap)
		}
	})
}

func frameOf(payloads ...string) (b []byte) {
	for _, p := range payloads {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(p))), p...)
	}
	return b
}

// FuzzShared sends anything to both ends of a shared connection. Neither panics or hangs.
func FuzzShared(f *testing.F) {
	const shared, request = "\xa2\x66Shared\xf5\x67Version\x02", "\xa1\x6aDatacenter\x610"
	f.Add(frameOf("\x01\x02"+request, "\x02\x02\xa0", "\x04\x02\x01", "\x05\x00", "\x03\x02", "\x06\x00"))
	f.Add(frameOf("\x41\x01\xa0", "\x43\x01\x00\x00\x01\x01\x02c1", "\x44\x01\x02", "\x46\x00\x05", "\x45\x01", "\x49\x00"))
	f.Add(frameOf("\x41\x01\xa0", "\x42\x01\xa1\x61k", "\x43\x01\x01\x00\x01\x01\x02c1\x01", "\x48\x00"+request, "\x47\x01\xa0"))
	f.Add(frameOf("", "\x46\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"))
	f.Fuzz(func(t *testing.T, data []byte) {
		synctest.Test(t, func(t *testing.T) {
			h := newHub(t, 1)
			send := func(c net.Conn) {
				h.wg.Go(func() { _, _ = io.Copy(io.Discard, c) })
				h.wg.Go(func() {
					defer c.Close()
					_, _ = c.Write(append(frameOf(shared), data...))
					time.Sleep(time.Second)
				})
			}
			send(h.dial())
			near, far := net.Pipe()
			send(far)
			s, err := h.pool.Open(t.Context(), "any", func(context.Context) (net.Conn, error) { return near, nil }, push.Request{})
			for err == nil {
				_, err = s.Recv()
			}
			time.Sleep(time.Second)
		})
	})
}
