package cluster_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/test/lab"
)

// TestLeaveFromBeforeReboot reboots a client agent and the only server together. A third agent has heard only the client's leave,
// and tells the server about it when the client is already back.
func TestLeaveFromBeforeReboot(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		k := &sessionCluster{Cluster: lab.NewCluster(t)}
		server := k.Add(lab.Spec{Key: "s1", Server: true, Expect: 1})
		client, witness := k.Add(lab.Spec{Key: "c1", Join: []string{"s1"}}), k.Add(lab.Spec{Key: "c2", Join: []string{"s1"}})
		for _, key := range k.Order {
			k.Must(k.Start(k.Nodes[key]))
		}
		k.Must(register(client, "web", 80))
		k.Settle()

		k.Must(k.Leave(client))
		k.Must(k.Stop(server))
		k.Net.Isolate(witness.IP)
		for range 3 { // the order of gossip decides whether the leave's Lamport time is above that of the next join, so raise it
			k.Must(witness.Pools.LAN().ForceLeave("c1", false))
		}
		k.Must(k.Start(server))
		k.Must(k.Start(client))
		registered := func() error {
			if !k.hasWeb("c1") {
				return errors.New("the catalog lacks the service of c1")
			}
			return nil
		}
		k.Eventually(10*time.Second, "after the reboot", registered)
		k.Consistently(3*time.Second, "until the broadcasts of the join have ended", registered)

		k.Net.HealAll()
		_, err := server.Pools.LAN().Join(t.Context(), []string{witness.IP})
		k.Must(err)
		k.Consistently(time.Minute, "after the news of the leave", registered)
		if found := server.Logs.FilterMessage("deregistering member").All(); len(found) > 0 {
			t.Errorf("the server has logged %v", found)
		}
	})
}

// TestLeavingServerStaysOut lets one of two servers leave. The other one must lead alone from the removal on, so that the machine
// can be switched off at any time.
func TestLeavingServerStaysOut(t *testing.T) {
	for _, tt := range []struct {
		name, leaver, stayer string
		unheard              bool // gossip does not carry the leave
	}{
		{name: "leader", leaver: "s1", stayer: "s2"},
		{name: "follower", leaver: "s2", stayer: "s1"},
		{name: "leader without gossip", leaver: "s1", stayer: "s2", unheard: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			lab.Bubble(t, func(t *testing.T) {
				c := lab.NewCluster(t)
				c.Must(c.Start(c.Add(lab.Spec{Key: "s1", Server: true, Expect: 1})))
				c.Must(c.Start(c.Add(lab.Spec{Key: "s2", Server: true, Join: []string{"s1"}})))
				leaver, stayer := c.Nodes[tt.leaver], c.Nodes[tt.stayer]
				peers := func(want ...string) lab.Look {
					return func() error {
						got := c.PeersWith(stayer, "")
						return lab.Unless(slices.Equal(got, want), "raft has the servers %q, want %q", got, want)
					}
				}
				both, alone := peers("s1 voter", "s2 voter"), peers(tt.stayer+" voter")
				deregistered := func() error {
					_, found := stayer.Store.State().Inventory(nil).Check(tt.leaver, catalog.SerfHealth)
					return lab.Unless(!found, "the catalog has %s", tt.leaver)
				}
				c.Eventually(lab.Recovery, "both servers vote", both)
				c.Settle()

				out := lab.All(alone, deregistered)
				if tt.unheard {
					c.Net.CutPort(leaver.IP, stayer.IP, 8301)
					out = alone
				}
				left := make(chan error, 1)
				go func() { left <- leaver.Leave(t.Context()) }()
				c.Eventually(time.Second, "the leave begins", out)
				c.Consistently(15*time.Second, "during and after the leave", out)
				c.Must(<-left, c.Stop(leaver))

				c.Net.HealAll()
				leaver.Args = append(leaver.Args, "-retry-join="+tt.stayer)
				c.Must(c.Start(leaver))
				c.Eventually(lab.Recovery, "after the next start", both)
			})
		})
	}
}

// TestOnlyVoterLeaves retires a server just after another has joined, which takes over unless it must never vote.
func TestOnlyVoterLeaves(t *testing.T) {
	for flag, takesOver := range map[string]bool{"-read-replica=false": true, "-read-replica=true": false} {
		lab.Bubble(t, func(t *testing.T) {
			c := lab.NewCluster(t)
			first := c.Add(lab.Spec{Key: "s1", Server: true, Expect: 1})
			c.Must(c.Start(first))
			time.Sleep(time.Minute) // autopilot promotes at once while it is new
			second := c.Add(lab.Spec{Key: "s2", Server: true, Join: []string{"s1"}})
			second.Args = append(second.Args, flag)
			c.Must(c.Start(second))
			c.Eventually(lab.Recovery, "a server without a vote", func() error {
				got := c.PeersWith(first, "")
				return lab.Unless(len(got) == 2 && !slices.Contains(got, "s2 voter"), "raft has the servers %q", got)
			})
			c.Must(first.Leave(t.Context()), c.Stop(first))
			time.Sleep(lab.Recovery)
			if got := second.Store.IsLeader(); got != takesOver {
				t.Errorf("with %s, the remaining server leads: %t, want %t", flag, got, takesOver)
			}
		})
	}
}
