package remote

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/roundtrip"
	"consul.internal/internal/sleep"
)

// TestDialParallel checks that a server over a WAN is connected soon after it is
// reachable again, even in the middle of an attempt, and that the other attempts end.
func TestDialParallel(t *testing.T) {
	for _, c := range []struct {
		name    string
		healed  time.Duration // packets before that are lost
		refused bool
		limit   time.Duration
		want    time.Duration // when the attempt ends
		ok      bool
	}{
		{"answers", 0, false, time.Second, 100 * time.Millisecond, true},
		{"answers later", 400 * time.Millisecond, false, time.Second, 2*redialInterval + 100*time.Millisecond, true},
		{"never", time.Hour, false, time.Second, time.Second, false},
		{"refuses", 0, true, time.Second, 100 * time.Millisecond, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				var open atomic.Int64
				conn := &Conn{cfg: ConnConfig{Dial: func(ctx context.Context, _ string) (net.Conn, error) {
					if time.Since(began) < c.healed {
						<-ctx.Done()
						return nil, context.Cause(ctx)
					}
					select {
					case <-time.After(100 * time.Millisecond): // a round trip
					case <-ctx.Done():
						return nil, context.Cause(ctx)
					}
					if c.refused {
						return nil, errors.New("refused")
					}
					open.Add(1)
					one, other := net.Pipe()
					go func() { // ends with the connection
						_, _ = other.Read(make([]byte, 1))
						open.Add(-1)
					}()
					return one, nil
				}}}
				ctx, cancel := context.WithTimeout(t.Context(), c.limit)
				defer cancel()
				got, err := conn.dialParallel(ctx, "")
				if took := time.Since(began); (err == nil) != c.ok || took != c.want {
					t.Errorf("%v, %v after %v", got, err, took)
				}
				synctest.Wait()
				if n := open.Load(); (err == nil && n != 1) || (err != nil && n != 0) {
					t.Errorf("%d connections are open", n)
				}
				if got != nil {
					if err := got.Close(); err != nil {
						t.Error(err)
					}
				}
			})
		})
	}
}

// TestDialParallelShakesHandsOnce checks that a server which is slow to answer gets one TLS handshake, and not one for each interval.
func TestDialParallelShakesHandsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var handshakes atomic.Int64
		conn := &Conn{cfg: ConnConfig{Dial: func(ctx context.Context, _ string) (net.Conn, error) {
			if sleep.For(ctx, 700*time.Millisecond) {
				roundtrip.Connected(ctx, 700*time.Millisecond)
				handshakes.Add(1)
			}
			if !sleep.For(ctx, 4*time.Second) {
				return nil, context.Cause(ctx)
			}
			one, _ := net.Pipe()
			return one, nil
		}}}
		if _, err := conn.dialParallel(t.Context(), ""); err != nil || handshakes.Load() != 1 {
			t.Errorf("dialParallel returned %v after %d handshakes, want a connection after one", err, handshakes.Load())
		}
	})
}
