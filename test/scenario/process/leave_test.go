package process_test

import (
	"io"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/miekg/dns"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestLeaveAnswersWhatIsInFlight checks that the agent answers every request that it
// received before it left, over UDP, TCP and HTTP.
func TestLeaveAnswersWhatIsInFlight(t *testing.T) {
	bin, dir, addr := harness.Binary(t), t.TempDir(), harness.Loopback(t)
	p := lab.Spawn(t, bin, addr, dir)
	harness.Await(t, "a leader", func() bool {
		_, err := p.Register("web")
		return err == nil
	})
	var left atomic.Bool
	var wg sync.WaitGroup
	asked := map[string]*atomic.Int64{"udp": {}, "tcp": {}, "http": {}}
	for range 8 {
		for _, network := range []string{"udp", "tcp"} {
			wg.Go(func() {
				c := &dns.Client{Net: network}
				for !left.Load() {
					r, _, err := c.Exchange(new(dns.Msg).SetQuestion("web.service.consul.", dns.TypeSRV), addr+":8600")
					if err != nil || r.Rcode != dns.RcodeSuccess || len(r.Answer) != 1 {
						t.Errorf("query over %s = %v, %v; want NOERROR with one record", network, r, err)
						return
					}
					asked[network].Add(1)
				}
			})
		}
	}
	// Blocking queries end too, with the current result or with an error that the agent
	// is leaving.
	_, meta, err := p.Client.Catalog().Service("web", "", nil)
	if err != nil {
		t.Fatal(err)
	}
	waiting := make(chan struct{}, 4)
	for range cap(waiting) {
		wg.Go(func() {
			waiting <- struct{}{}
			r, err := http.Get("http://" + addr + ":8500/v1/catalog/service/web?wait=60s&index=" + strconv.FormatUint(meta.LastIndex, 10))
			if err != nil {
				t.Errorf("blocking query: %v", err)
				return
			}
			if _, err := io.Copy(io.Discard, r.Body); err != nil {
				t.Errorf("blocking query: %v", err)
			}
			_ = r.Body.Close()
			asked["http"].Add(1)
		})
	}
	for range cap(waiting) {
		<-waiting
	}
	harness.Await(t, "traffic", func() bool { return asked["udp"].Load() > 100 && asked["tcp"].Load() > 100 })
	client, err := api.NewClient(&api.Config{Address: addr + ":8500"})
	if err != nil {
		t.Fatal(err)
	}
	if err := client.Agent().Leave(); err != nil {
		t.Errorf("leave: %v", err)
	}
	left.Store(true)
	wg.Wait()
	if err := p.Cmd.Wait(); err != nil {
		t.Errorf("exit: %v", err)
	}
	t.Logf("answered: udp %d, tcp %d, blocking %d", asked["udp"].Load(), asked["tcp"].Load(), asked["http"].Load())
}
