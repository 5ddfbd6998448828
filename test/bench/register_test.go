package bench_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

const (
	// registrars is the number of goroutines that register services at the same time.
	registrars = 64
	// registrations is the number of services that each goroutine registers.
	registrations = 40
)

// BenchmarkRegister registers services with a TTL check at a server with a data
// directory and at a client agent, with 64 concurrent writers and with one. It reports
// the registrations per second.
func BenchmarkRegister(b *testing.B) {
	bin, addr, other := harness.Binary(b), harness.Loopback(b), harness.Loopback(b)
	server := spawnLeader(b, bin, addr, b.TempDir())
	defer server.Kill(b)
	client := lab.Spawn(b, bin, other, b.TempDir(), "-server=false", "-bootstrap-expect=0", "-node=node-b", "-retry-join="+addr)
	defer client.Kill(b)
	harness.Await(b, "the client in the catalog", func() bool {
		n, _, err := server.Client.Catalog().Node("node-b", nil)
		return err == nil && n != nil
	})
	for range b.N {
		for _, at := range []struct {
			unit string
			p    *lab.Process
		}{{"server", server}, {"client", client}} {
			b.ReportMetric(registerRate(b, at.p.Addr, registrars), at.unit+"/s")
			b.ReportMetric(registerRate(b, at.p.Addr, 1), at.unit+"-one-writer/s")
		}
	}
}

// registerRate registers services with the given number of writers and returns the
// registrations per second.
func registerRate(b *testing.B, addr string, writers int) float64 {
	b.Helper()
	client := http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: writers}}
	defer client.CloseIdleConnections()
	began := time.Now()
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			for i := range registrations {
				id := fmt.Sprintf("s-%d-%d-%d", writers, w, i)
				body := fmt.Sprintf(`{"Name":%q,"Port":80,"Check":{"TTL":"1h","Status":"passing"}}`, id)
				req, err := http.NewRequestWithContext(b.Context(), http.MethodPut,
					"http://"+addr+":8500"+"/v1/agent/service/register", strings.NewReader(body))
				if err != nil {
					b.Error(err)
					return
				}
				r, err := client.Do(req)
				if err != nil {
					b.Error(err)
					return
				}
				_ = r.Body.Close()
				if r.StatusCode != http.StatusOK {
					b.Errorf("%s: status %d", id, r.StatusCode)
				}
			}
		})
	}
	wg.Wait()
	return float64(writers*registrations) / time.Since(began).Seconds()
}
