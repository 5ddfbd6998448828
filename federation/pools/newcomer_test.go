package pools

import (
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
			if got := returned.Roster().Partial; got != step.joining {
				t.Errorf("after another %v, Partial = %t with the datacenters %v, want %t", step.after, got, returned.Datacenters(), step.joining)
			}
		}
	})
}
