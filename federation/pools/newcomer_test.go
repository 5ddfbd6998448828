package pools

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/test/memnet"
)

// TestWaitForPeersEnds starts a server that has had a cluster, and that finds another datacenter but none of its peers. It may be
// unsure of the list of datacenters for learnLimit, counted from that meeting.
func TestWaitForPeersEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New(1)
		defer net.Close()
		open := func(c Config, ip string) *Pools {
			d := deps(t)
			d.Network, d.Leads, d.ClusterID = net.Host(ip), func() bool { return false }, func() string { return c.LAN.Identity.Datacenter }
			p := New(c, d)
			p.Use(&fakeRouter{}, &fakeViews{})
			if err := p.Open(t.Context()); err != nil {
				t.Fatal(err)
			}
			return p
		}
		returned := open(config("s1", nodeID(1), "10.0.0.1", true), "10.0.0.1")
		defer returned.Close()
		time.Sleep(2 * learnLimit)

		c := config("s2", nodeID(2), "10.0.0.2", true)
		c.LAN.Identity.Datacenter, c.WAN.Identity.Datacenter, c.WAN.RetryJoin = "dc2", "dc2", []string{"10.0.0.1"}
		defer open(c, "10.0.0.2").Close()
		for _, step := range []struct {
			after   time.Duration
			joining bool
		}{{learnLimit - time.Second, true}, {3 * time.Second, false}} {
			time.Sleep(step.after)
			if got := returned.Joining(); got != step.joining {
				t.Errorf("after another %v, Joining() = %t with the datacenters %v, want %t", step.after, got, returned.Datacenters(), step.joining)
			}
		}
	})
}

// TestRestoredHubWaitsForBranches checks that a restored hub denies no datacenter while a branch of its ledger has not dialed it.
func TestRestoredHubWaitsForBranches(t *testing.T) {
	for name, c := range map[string]struct {
		restored bool
		branches []string
		want     time.Duration
	}{
		"a branch is missing":      {true, []string{"dc2", "shop"}, branchesReturn},
		"all branches have dialed": {true, []string{"dc2"}, linksReturn / 2},
		"the hub was not restored": {false, []string{"dc2", "shop"}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg, d := config("s1", nodeID(1), "10.0.0.1", true), deps(t)
			cfg.AcceptsLinks, cfg.LAN.Identity.Restore = true, c.restored
			d.Branches = func() []string { return slices.Clone(c.branches) }
			p := New(cfg, d)
			p.saved = []string{"dc2"}
			if got := p.Problems(); (len(got) == 1 && got[0].Datacenter == "shop") != (c.want == branchesReturn) {
				t.Errorf("%s: Problems() = %v, want one problem for shop only while that branch is awaited", name, got)
			}
			var last time.Duration
			for began := time.Now(); time.Since(began) < 2*branchesReturn; time.Sleep(time.Second) {
				if _, err := p.Known(t.Context(), "shop"); err != nil {
					last = time.Since(began)
				}
			}
			if last != c.want {
				t.Errorf("%s: Known(shop) failed until %v after the start, want %v", name, last, c.want)
			}
		})
	}
}
