package remote_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/rpc"
	"consul.internal/rpc/remote"
	"consul.internal/test/memnet"
)

// TestHeardElsewhere checks that a waiting call needs few pings while the server's heartbeats arrive on another connection,
// and that a cut is still noticed.
func TestHeardElsewhere(t *testing.T) {
	for name, c := range map[string]struct {
		heartbeats, newCall bool // after the cut
		within              time.Duration
	}{
		"the server is gone":            {false, false, 2 * time.Second},
		"one connection is cut":         {true, false, 7 * time.Second},
		"a new call on that connection": {true, true, 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPair(t)
				defer p.close(t)
				cut := time.Now().Add(time.Minute)
				conn, err := remote.NewConn(remote.ConnConfig{
					Addr: serverAddr,
					Dial: func(ctx context.Context, addr string) (net.Conn, error) {
						return p.net.Host("10.0.0.2").Dial(ctx, addr)
					},
					LastHeard: func() time.Time {
						if c.heartbeats || time.Now().Before(cut) {
							return time.Now()
						}
						return cut
					},
				})
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				result := make(chan error, 2)
				call := func() {
					_, err := rpc.Call(t.Context(), conn, hang, &thing{})
					result <- err
				}
				go call()
				time.Sleep(time.Minute)
				if n := p.net.Total().StreamBytes; n > 2000 {
					t.Errorf("a minute of waiting takes %d bytes", n)
				}
				p.net.Cut("10.0.0.1", "10.0.0.2")
				if c.newCall {
					go call()
				}
				if err := <-result; !remote.Lost(err) || time.Since(cut) > c.within {
					t.Errorf("%v after the cut: %v", time.Since(cut), err)
				}
			})
		})
	}
}

// layer wraps a connection, as TLS does.
type layer struct{ net.Conn }

func (l layer) NetConn() net.Conn { return l.Conn }

// TestLostCallDoesNotArriveLater checks that a request which has failed in a cut is not performed when the cut ends.
func TestLostCallDoesNotArriveLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close(t)
		p.net.SetDefault(memnet.Rule{Jitter: 50 * time.Millisecond}) // the server reads a request before the end of its stream
		conn := connect(t, func(ctx context.Context, addr string) (net.Conn, error) {
			c, err := p.net.Host("10.0.0.2").Dial(ctx, addr)
			return layer{layer{c}}, err
		})
		defer conn.Close()
		const cuts = 10
		for range cuts {
			if _, err := rpc.Call(t.Context(), conn, echo, &thing{}); err != nil {
				t.Fatal(err)
			}
			p.net.Cut("10.0.0.1", "10.0.0.2")
			if _, err := rpc.Call(t.Context(), conn, echo, &thing{}); !remote.Lost(err) {
				t.Fatalf("a call during the cut returned %v, want a lost connection", err)
			}
			time.Sleep(15 * time.Second)
			p.net.Heal("10.0.0.1", "10.0.0.2")
			time.Sleep(time.Minute)
		}
		if got := p.handler.calls.Load(); got != cuts {
			t.Errorf("the server performed %d calls, want only the %d that succeeded", got, cuts)
		}
	})
}
