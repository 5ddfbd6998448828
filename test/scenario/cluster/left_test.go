package cluster_test

import (
	"errors"
	"testing"
	"time"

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
