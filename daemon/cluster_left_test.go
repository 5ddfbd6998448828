package daemon_test

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestLeaveFromBeforeReboot reboots a client agent and the only server together. A third agent has heard only the client's leave,
// and tells the server about it when the client is already back.
func TestLeaveFromBeforeReboot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k := &sessionCluster{cluster: newCluster(t)}
		server := k.add(spec{key: "s1", server: true, expect: 1})
		client, witness := k.add(spec{key: "c1", join: []string{"s1"}}), k.add(spec{key: "c2", join: []string{"s1"}})
		for _, key := range k.order {
			must(k, k.start(k.nodes[key]))
		}
		must(k, client.register("web", 80))
		time.Sleep(10 * time.Second)

		must(k, k.leave(client))
		must(k, k.stop(server))
		k.net.Isolate(witness.ip)
		for range 3 { // the order of gossip decides whether the leave's Lamport time is above that of the next join, so raise it
			must(k, witness.d.Pool().ForceLeave("c1", false))
		}
		must(k, k.start(server))
		must(k, k.start(client))
		if !k.await(10*time.Second, func() bool { return k.hasWeb("c1") }) {
			t.Fatal("the service has not returned")
		}
		time.Sleep(3 * time.Second)

		k.net.HealAll()
		_, err := server.d.Pool().Join(t.Context(), []string{witness.ip})
		must(k, err)
		if k.await(time.Minute, func() bool { return !k.hasWeb("c1") }) {
			t.Error("the service of the running client agent has left the catalog")
		}
		if found := server.logs.FilterMessage("deregistering member").All(); len(found) > 0 {
			t.Errorf("the server has logged %v", found)
		}
	})
}
