package authdns_test

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/catalog"
	"consul.internal/model/clientnet"
	"consul.internal/steer"
)

func TestQueryIsSteeredForEachAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all []*catalog.Instance
		for n, zone := range []string{"b", "a", "a"} {
			i := inst(fmt.Sprint("n", n), fmt.Sprint("10.0.1.", n), "web", "", 80)
			i.Node.Locality, i.Service.Weights = &catalog.Locality{Zone: zone}, catalog.Weights{Passing: []int{1, 1, 9}[n]}
			all = append(all, i)
		}
		found := &steer.Candidates{
			Policy: &catalog.Policy{Weighted: true, Prefer: catalog.PreferZone}, Sites: []steer.Site{{Datacenter: "dc1", Instances: all}},
		}
		opt := options()
		opt.Agent.Locality.Zone, opt.Random = "a", rand.New(rand.NewPCG(1, 2)).Uint64
		opt.ClientLocalities = map[string]clientnet.Network{"10.9.0.0/16": {Zone: "b"}}
		opt.Execute = func(context.Context, authdns.PreparedQuery) (authdns.Result, error) {
			return authdns.Result{Service: "web", Datacenter: "dc1", Instances: all, TTL: 9 * time.Second, HasTTL: true, Candidates: found}, nil
		}
		z := newZone(opt)
		expect := func(client string, qtype uint16, want map[string]float64) {
			t.Helper()
			got := map[string]float64{}
			for range 2000 {
				var parts []string
				for _, rr := range z.AnswerTo(t.Context(), z.Parse("q.query.consul."), qtype, netip.MustParseAddr(client)).Answer {
					fields := strings.Fields(rr.String())
					parts = append(parts, fields[1]+"s "+strings.Join(fields[4:min(len(fields), 6)], " "))
				}
				slices.Sort(parts)
				got[strings.Join(parts, ", ")] += 1.0 / 2000
			}
			for answer, share := range got {
				if want[answer] == 0 || math.Abs(share-want[answer]) > 0.02 {
					t.Fatalf("got %v, want %v", got, want)
				}
			}
		}
		expect("127.0.0.1", dns.TypeA, map[string]float64{"9s 10.0.1.1": 0.1, "9s 10.0.1.2": 0.9})
		expect("127.0.0.1", dns.TypeSRV, map[string]float64{"9s 1 65535, 9s 1 7282": 1})
		expect("10.9.0.1", dns.TypeA, map[string]float64{"9s 10.0.1.0": 1})
		found.Sorted = true
		expect("127.0.0.1", dns.TypeA, map[string]float64{"9s 10.0.1.1": 1})
		expect("127.0.0.1", dns.TypeSRV, map[string]float64{"9s 1 1, 9s 1 9": 1})

		found.Policy, found.Sites[0].Drains = nil, []*catalog.Drain{{Zone: "a", Until: time.Now().Add(time.Hour)}}
		expect("127.0.0.1", dns.TypeA, map[string]float64{"9s 10.0.1.0": 1})
		time.Sleep(time.Hour)
		expect("127.0.0.1", dns.TypeA, map[string]float64{"9s 10.0.1.0, 9s 10.0.1.1, 9s 10.0.1.2": 1})
	})
}
