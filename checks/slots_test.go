package checks

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

func TestHangingChecksDelayNoOther(t *testing.T) {
	for _, tt := range []struct {
		name           string
		hanging, limit int // a limit of 0 is the default
		scripts        bool
		longestGap     time.Duration
	}{
		{"scripts", 70, 0, true, time.Second},
		{"probes", 600, 0, false, time.Second + quickRun},
		{"more than the limit", 90, 80, false, time.Second + quickRun},
		{"many more than the limit", 400, 80, false, time.Second + 17*quickRun}, // each passes the 20 reserved slots once
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sink := newRecord()
				r := newTestRunner(t, sink, func(c *Config, _ *Deps) { c.MaxProbes = tt.limit })
				start := func(id string, timeout time.Duration, p probe) {
					c := withProbe(r, id, &definition.Check{Interval: time.Second, Timeout: timeout}, p)
					if tt.scripts {
						c.slots = r.scripts
					}
					if err := r.start(c, 0); err != nil {
						t.Fatal(err)
					}
				}
				var mu sync.Mutex
				var running, most int
				var runs []time.Time
				outage := time.Now().Add(5 * time.Second) // until then all checks are quick
				for i := range tt.hanging {
					start(fmt.Sprint("hangs-", i), 30*time.Second, func(ctx context.Context) (catalog.Status, string) {
						began := time.Now()
						if began.Before(outage) {
							return catalog.Passing, ""
						}
						mu.Lock()
						running++
						most = max(most, running)
						mu.Unlock()
						<-ctx.Done()
						mu.Lock()
						defer mu.Unlock()
						running--
						return catalog.Critical, "after " + time.Since(began).String()
					})
				}
				start("quick", time.Second, func(context.Context) (catalog.Status, string) {
					mu.Lock()
					defer mu.Unlock()
					runs = append(runs, time.Now())
					return catalog.Passing, ""
				})
				time.Sleep(5 * time.Minute)
				mu.Lock()
				defer mu.Unlock()
				for i, at := range append(slices.Clone(runs[1:]), time.Now()) {
					if gap := at.Sub(runs[i]); gap > tt.longestGap || (gap > time.Second && runs[i].Sub(outage) > 10*time.Second) {
						t.Fatalf("%v after the others began to hang, the quick check did not run for %v", runs[i].Sub(outage), gap)
					}
				}
				if tt.limit > 0 && most > tt.limit {
					t.Errorf("%d runs at once, want at most %d", most, tt.limit)
				}
				failed := map[string]bool{}
				for _, line := range sink.take() {
					if f := strings.Fields(line); f[2] == "critical" {
						failed[f[1]] = true
						if !strings.HasSuffix(line, "after 30s") {
							t.Fatalf("a check failed before its timeout: %s", line)
						}
					}
				}
				if len(failed) != tt.hanging {
					t.Errorf("%d of %d hanging checks reported their timeout", len(failed), tt.hanging)
				}
			})
		})
	}
}

// TestHangingProbeLeavesNoConnection ends each probe while the service is silent. It hangs if the
// connection stays open.
func TestHangingProbeLeavesNoConnection(t *testing.T) {
	for name, define := range map[string]func(addr string) *definition.Check{
		"http":     func(addr string) *definition.Check { return &definition.Check{HTTP: "http://" + addr} },
		"https":    func(addr string) *definition.Check { return &definition.Check{HTTP: "https://" + addr} },
		"tls":      func(addr string) *definition.Check { return &definition.Check{TCP: addr, TCPUseTLS: true} },
		"grpc":     func(addr string) *definition.Check { return &definition.Check{GRPC: addr} },
		"grpc tls": func(addr string) *definition.Check { return &definition.Check{GRPC: addr, GRPCUseTLS: true} },
		"h2ping":   func(addr string) *definition.Check { return &definition.Check{H2PING: addr} },
	} {
		t.Run(name, func(t *testing.T) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			def := define(l.Addr().String())
			c := &check{def: def, kind: def.Kind(), maxSize: DefaultOutputMaxSize}
			if err := newTestRunner(t, newRecord(), func(*Config, *Deps) {}).prepare(c); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var wg sync.WaitGroup
			wg.Go(func() { c.probe(ctx) })
			conn, err := l.Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if _, err := conn.Read(make([]byte, 1)); err != nil {
				t.Fatal(err)
			}
			cancel()
			wg.Wait()
			_, _ = io.Copy(io.Discard, conn) // a reset ends the connection too
		})
	}
}
