package remote_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap/zaptest"

	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
	"consul.internal/internal/memory"
	"consul.internal/internal/roundtrip"
	"consul.internal/rpc"
	"consul.internal/rpc/remote"
	"consul.internal/test/harness"
	"consul.internal/test/memnet"
)

// site makes servers and connections on one network.
type site struct {
	*testing.T
	net   *memnet.Net
	dials atomic.Int64
	far   bool // connections are paced
}

func inSite(t *testing.T, test func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{T: t, net: memnet.New(1)}
		t.Cleanup(s.net.Close)
		test(s)
	})
}

type handlerFunc func(ctx context.Context, method string, in, out any) error

func (f handlerFunc) Call(ctx context.Context, method string, in, out any) error {
	return f(ctx, method, in, out)
}

func (handlerFunc) ServeStream(context.Context, string, rpc.Stream) error {
	return errors.ErrUnsupported
}

func budgets(mib int) *memory.Replies {
	return memory.NewReplies(memory.Plan{Replies: mib << 20, LargestReply: mib << 20})
}

// serve starts a server on host with the budgets own, and returns a connection to it with the budgets callers.
func (s *site) serve(host string, own, callers *memory.Replies, h handlerFunc) *remote.Conn {
	server := harness.Good(remote.NewServer(remote.ServerDeps{
		Handler: h, Contract: rpc.All(), Logger: zaptest.NewLogger(s), Permit: permitAll, Memory: own, CPU: cpu.New(func() int { return 1 }),
	}))(s.T)
	if err := server.Open(s.Context(), harness.Good(s.net.Host(host).Listen(s.Context(), host+":8300"))(s.T)); err != nil {
		s.Fatal(err)
	}
	cfg := remote.ConnConfig{Addr: host + ":8300", Memory: callers, Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		s.dials.Add(1)
		return s.net.Host("10.0.0.99").Dial(ctx, addr)
	}}
	if s.far {
		cfg.Trip = new(roundtrip.Estimate)
	}
	conn := harness.Good(remote.NewConn(cfg))(s.T)
	s.Cleanup(func() {
		if err := errors.Join(conn.Close(), server.Close()); err != nil {
			s.Error(err)
		}
		for _, r := range []*memory.Replies{own, callers} {
			if load := r.Load(); load.Bytes != 0 || load.Waiting != 0 {
				s.Errorf("after all calls: %+v, want an empty budget", load)
			}
		}
	})
	return conn
}

func (s *site) reading() context.Context {
	return cpu.New(func() int { return 1 }).Admit(s.Context(), cpu.Read)
}

// names returns a list of about mib MiB.
func names(mib int) []string {
	list := make([]string, mib<<8)
	for i := range list {
		list[i] = fmt.Sprint(i, strings.Repeat("x", 4<<10))
	}
	return list
}

func giving(list []string) handlerFunc {
	return func(_ context.Context, _ string, _, out any) error {
		switch out := out.(type) {
		case *rpc.KeyNamesReply:
			out.Index, out.Names = 7, list
		case *rpc.ServicesReply:
			out.Services = map[string][]string{"web": list}
		}
		return nil
	}
}

// readInParts reads the list through an Outlet, and calls each for every part.
func readInParts(ctx context.Context, c rpc.Caller, each func(rpc.Watch) error) (got []string, err error) {
	out := new(rpc.KeyNamesReply)
	ctx = rpc.WithOutlet(ctx, &rpc.Outlet{Reply: out, Pass: func(watch rpc.Watch) error {
		got = append(got, out.Names...)
		return each(watch)
	}})
	err = c.Call(ctx, rpc.KeyNames.Name, new(rpc.KeyListRequest), out)
	return append(got, out.Names...), err
}

func TestLargeRepliesArriveWhole(t *testing.T) {
	for _, far := range []bool{false, true} {
		inSite(t, func(s *site) {
			s.far = far
			want := names(9)
			conn := s.serve("10.0.0.1", budgets(64), budgets(64), giving(want))
			for _, after := range []uint64{0, 3, 7} {
				out, err := rpc.Call(s.reading(), conn, rpc.KeyNames, &rpc.KeyListRequest{ReadOptions: rpc.ReadOptions{MinIndex: after}})
				if err != nil || !slices.Equal(out.Names, want) || out.Index != 7 || out.NotModified != (after == 7) {
					s.Fatalf("far %t, after index %d: the list of 9 MiB has not arrived as it was sent: %v", far, after, err)
				}
			}
			out, err := rpc.Call(s.reading(), conn, rpc.CatalogServices, new(rpc.ServicesRequest))
			if err != nil || !slices.Equal(out.Services["web"], want) {
				s.Errorf("far %t: the map of 9 MiB has not arrived as it was sent: %v", far, err)
			}
		})
	}
}

// TestRereadKeepsTheIndexOfTheWait covers a wait that a change of the token's rules has ended. A plain read knows nothing of that.
func TestRereadKeepsTheIndexOfTheWait(t *testing.T) {
	inSite(t, func(s *site) {
		list, atFollower := names(5), budgets(4)
		leader := s.serve("10.0.0.1", budgets(4), atFollower, func(_ context.Context, _ string, in, out any) error {
			*out.(*rpc.KeyNamesReply) = rpc.KeyNamesReply{Names: list, Index: max(7, 2*rpc.ReadOf(in).MinIndex)}
			return nil
		})
		follower := s.serve("10.0.0.2", atFollower, budgets(4), leader.Call)
		out := new(rpc.KeyNamesReply)
		ctx := rpc.WithOutlet(s.reading(), &rpc.Outlet{Reply: out, Pass: func(rpc.Watch) error {
			if out.Index != 14 || out.NotModified {
				return fmt.Errorf("a part has %+v, want the index 14", out.ReadMeta)
			}
			return nil
		}})
		if err := follower.Call(ctx, rpc.KeyNames.Name, &rpc.KeyListRequest{MinIndex: 7}, out); err != nil || out.Index != 14 {
			s.Errorf("got the index %d and %v, want 14", out.Index, err)
		}
	})
}

func TestReplyBeyondTheLimitIsRefusedAndCounted(t *testing.T) {
	inSite(t, func(s *site) {
		small := budgets(4)
		conn := s.serve("10.0.0.1", budgets(64), small, giving(names(3)))
		_, list := rpc.Call(s.reading(), conn, rpc.KeyNames, new(rpc.KeyListRequest))
		_, other := rpc.Call(s.reading(), conn, rpc.CatalogServices, new(rpc.ServicesRequest))
		for _, err := range []error{list, other} {
			if !errors.Is(err, fault.TooLarge) || !strings.Contains(err.Error(), "4 MiB") {
				s.Errorf("error = %v, want a refusal that names the limit of 4 MiB", err)
			}
		}
		if _, recent := small.LastRefusal(); small.Load().Refused != 2 || !recent {
			s.Errorf("%+v, want two refusals on record", small.Load())
		}
	})
}

// TestListPassesThroughSmallAgents sends a list through a forwarder and a caller, neither of which could hold it.
func TestListPassesThroughSmallAgents(t *testing.T) {
	inSite(t, func(s *site) {
		want, atFollower, atClient := names(12), budgets(4), budgets(4)
		leader := s.serve("10.0.0.1", budgets(4), atFollower, giving(want))
		follower := s.serve("10.0.0.2", atFollower, atClient, func(ctx context.Context, method string, in, out any) error {
			return leader.Call(remote.WithHop(ctx, remote.MaxHop), method, in, out)
		})
		var wg sync.WaitGroup
		for range 6 {
			wg.Go(func() {
				got, err := readInParts(s.reading(), follower, func(rpc.Watch) error {
					if f, c := atFollower.Load().Bytes, atClient.Load().Bytes; max(f, c) > 6<<20 {
						return fmt.Errorf("the follower holds %d bytes and the client %d, with budgets of 4 MiB", f, c)
					}
					return nil
				})
				if err != nil || !slices.Equal(got, want) {
					s.Errorf("got %d of %d items: %v", len(got), len(want), err)
				}
			})
		}
		wg.Wait()
	})
}

func TestAmendingSeesEveryPart(t *testing.T) {
	inSite(t, func(s *site) {
		conn := s.serve("10.0.0.1", budgets(64), budgets(4), giving(names(5)))
		got, err := readInParts(s.reading(), handlerFunc(func(ctx context.Context, method string, in, out any) error {
			return conn.Call(rpc.Amending(ctx, out, func() { clear(out.(*rpc.KeyNamesReply).Names) }), method, in, out)
		}), func(rpc.Watch) error { return nil })
		if err != nil || len(got) != 5<<8 || slices.Max(got) != "" {
			s.Errorf("got %d items and %v, want %d amended ones", len(got), err, 5<<8)
		}
	})
}

func TestStalledReaderGivesWayAtTheServer(t *testing.T) {
	inSite(t, func(s *site) {
		want := names(5)
		conn := s.serve("10.0.0.1", budgets(1), budgets(4), giving(want))
		resume, stalled := make(chan struct{}), make(chan error)
		go func() {
			_, err := readInParts(s.reading(), conn, func(rpc.Watch) error { <-resume; return nil })
			stalled <- err
		}()
		synctest.Wait()
		began := time.Now()
		got, err := readInParts(s.reading(), conn, func(rpc.Watch) error { return nil })
		if err != nil || !slices.Equal(got, want) || time.Since(began) != memory.Stall {
			s.Errorf("the second reader got %d of %d items after %v: %v", len(got), len(want), time.Since(began), err)
		}
		close(resume)
		if err := <-stalled; err == nil || fault.Of(err) != "" {
			s.Errorf("the stalled reader got %q %v, want an error that is not retried", fault.Of(err), err)
		}
	})
}

func TestBlockingQueriesOverflowToFurtherConnections(t *testing.T) {
	inSite(t, func(s *site) {
		const watches = 4500
		var held atomic.Int64
		conn := s.serve("10.0.0.1", budgets(64), budgets(64), func(ctx context.Context, _ string, in, _ any) error {
			if rpc.ReadOf(in).MinIndex > 0 {
				held.Add(1)
				<-ctx.Done()
				held.Add(-1)
			}
			return nil
		})
		ctx, cancel := context.WithCancel(s.Context())
		defer cancel()
		for range watches {
			go func() {
				_, _ = rpc.Call(ctx, conn, rpc.KeyGet, &rpc.KeyGetRequest{ReadOptions: rpc.ReadOptions{MinIndex: 1}})
			}()
		}
		time.Sleep(5 * time.Second)
		if _, err := rpc.Call(ctx, conn, rpc.KeyGet, new(rpc.KeyGetRequest)); err != nil || held.Load() != watches || s.dials.Load() != 2 {
			s.Errorf("read: %v, with %d queries held after %d dials; want %d on two connections", err, held.Load(), s.dials.Load(), watches)
		}
		conn.Retire()
		if synctest.Wait(); conn.Closed() || held.Load() != watches {
			s.Errorf("Retire has left %d of %d queries", held.Load(), watches)
		}
		conn.Abort()
		if synctest.Wait(); !conn.Closed() || held.Load() != 0 {
			s.Errorf("Abort has left %d queries", held.Load())
		}
	})
}

func TestForwarderLowersTheRoomOfATransaction(t *testing.T) {
	inSite(t, func(s *site) {
		var got int
		conn := s.serve("10.0.0.1", budgets(64), budgets(4), func(_ context.Context, _ string, in, _ any) error {
			got = in.(*rpc.TxnRequest).Room
			return nil
		})
		for room, want := range map[int]int{1 << 20: 1 << 20, 32 << 20: 4 << 20} {
			if _, err := rpc.Call(s.Context(), conn, rpc.TxnApply, &rpc.TxnRequest{Room: room}); err != nil || got != want {
				s.Errorf("a room of %d has arrived as %d, error %v; want %d", room, got, err, want)
			}
		}
	})
}
