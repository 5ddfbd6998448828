package federation_test

import (
	"context"
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/test/memnet"
)

var wanAgents = flag.Int("wan.agents", 12, "number of agents that use names of another datacenter")

// sharedNames is the number of names of dc2 that all agents use.
const sharedNames = 20

// traffic is the traffic between the datacenters, in bytes without packet headers.
type traffic struct {
	count           int // datagrams and segments
	gossip, streams int64
}

func (t traffic) String() string {
	return fmt.Sprintf("%d + %d bytes (gossip + streams, %d packets)", t.gossip, t.streams, t.count)
}

// TestAgentsShareTheWAN checks that each server subscribes only once to a name of
// another datacenter, however many agents use it. Many agents must cause hardly more
// WAN traffic than one agent for each server.
func TestAgentsShareTheWAN(t *testing.T) {
	harness.Long(t, "eighteen agents for minutes of fake time")
	t.Parallel()
	harness.Heavy(t)
	lab.Bubble(t, func(t *testing.T) {
		c := lab.NewCluster(t)
		var here, there []*lab.Node
		start := func(s lab.Spec) *lab.Node {
			t.Helper()
			n := c.Add(s)
			if err := c.Start(n); err != nil {
				t.Fatal(err)
			}
			return n
		}
		for i := range 3 {
			expect := 0
			if i == 0 {
				expect = 3
			}
			here = append(here, start(lab.Spec{
				Key: fmt.Sprintf("s%d", i+1), Server: true, Expect: expect, Join: []string{"s1"}, Flags: []string{"-datacenter=dc1"},
			}))
			there = append(there, start(lab.Spec{
				Key: fmt.Sprintf("t%d", i+1), Server: true, Expect: expect, Join: []string{"t1"}, Flags: []string{"-datacenter=dc2", "-retry-join-wan=s1"},
			}))
		}
		for _, a := range here {
			for _, b := range there {
				c.Net.SetLink(a.IP, b.IP, memnet.Rule{Delay: 50 * time.Millisecond})
			}
		}
		name := func(i int) string { return fmt.Sprintf("web-%d", i) }
		change := func(n int) error {
			i := n % sharedNames
			_, err := rpc.Call(t.Context(), there[0].Caller, rpc.CatalogRegister, &rpc.RegisterRequest{
				Registration: catalog.Registration{Node: &catalog.Node{Name: "host", Address: "10.9.0.1"},
					Service: &catalog.Service{Name: name(i), Port: 1 + n}},
			})
			return err
		}
		for i := range sharedNames {
			c.Eventually(time.Minute, "a write in dc2", func() error { return change(i) })
		}
		// shared returns the smallest and the largest number of names of dc2 that a
		// server subscribes to.
		shared := func() (least, most int) {
			least = sharedNames
			for _, s := range here {
				st, ok := s.Views.Stats("dc2")
				if !ok {
					return 0, 0
				}
				least, most = min(least, st.Names), max(most, st.Names)
			}
			return least, most
		}
		asks := func(n *lab.Node) error {
			for i := range sharedNames {
				ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
				v, _, err := n.Views.Service(ctx, "dc2", name(i))
				cancel()
				if err != nil || v == nil {
					return fmt.Errorf("%s lacks %s: %v", n.Key, name(i), err)
				}
			}
			return nil
		}
		agents := 0
		add := func() {
			t.Helper()
			n := start(lab.Spec{Key: fmt.Sprintf("c%d", agents+1), Memory: true, Join: []string{"s1", "s2", "s3"}, Flags: []string{"-datacenter=dc1"}})
			agents++
			c.Eventually(time.Minute, "a new agent resolves the names", func() error { return asks(n) })
		}
		// cost returns the traffic between the datacenters in a minute with a change
		// each second.
		cost := func() (sum traffic) {
			t.Helper()
			count := func(sign int) {
				for _, a := range here {
					for _, b := range there {
						for _, x := range []memnet.Counters{c.Net.Counters(a.IP, b.IP), c.Net.Counters(b.IP, a.IP)} {
							sum.count += sign * (x.Packets + x.Segments)
							sum.gossip += int64(sign) * x.PacketBytes
							sum.streams += int64(sign) * x.StreamBytes
						}
					}
				}
			}
			time.Sleep(10 * time.Second) // until earlier traffic has ended
			count(-1)
			for i := range 60 {
				if err := change(i); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
			}
			count(1)
			return sum
		}
		without := cost()
		for least, _ := shared(); least < sharedNames; least, _ = shared() {
			add()
		}
		few, one := agents, cost()
		for agents < *wanAgents {
			add()
		}
		many := cost()
		if least, most := shared(); least != sharedNames || most != sharedNames {
			t.Errorf("the servers subscribe to %d to %d names, want %d each", least, most, sharedNames)
		}
		t.Logf("in a minute: no agent %v, %d agents %v, %d agents %v", without, few, one, agents, many)
		if many.streams > one.streams*12/10 || many.streams+many.gossip > (one.streams+one.gossip)*12/10 {
			t.Errorf("%d agents cost %v, %d agents %v", agents, many, few, one)
		}
		var all sync.WaitGroup
		for _, n := range c.Nodes {
			if !n.Server {
				all.Go(func() {
					if err := asks(n); err != nil {
						t.Error(err)
					}
				})
			}
		}
		all.Wait()
	})
}
