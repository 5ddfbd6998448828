package enrolment_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"consul.internal/model/trust"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestEnrolledClientFindsMovedServer checks that retry_join is enough for an agent whose gossip key and saved addresses are outdated.
func TestEnrolledClientFindsMovedServer(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("c", trust.Client, "fra")
		client, server := f.Nodes["c"], f.Nodes["fra1"]
		harness.Must(f.T, f.Stop(client))
		f.Insist("fra1", "PUT /v1/enrolment/replace-root", "")
		awaitOtherKey(f, "fra1", f.Identity("c").Ledger.LAN.Keys[0])
		harness.Must(f.T, f.Stop(server))
		f.Move(server, "")
		client.Args = append(client.Args, "-retry-join=fra1")
		harness.Must(f.T, f.Start(server), f.Start(client))
		f.WantNode("c", "fra1", "fra")
	})
}

// TestClientAsksServerInUseForKey has an agent that learns its server's new address only by gossip, and then misses a gossip key.
func TestClientAsksServerInUseForKey(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("c", trust.Client, "fra")
		f.WantNode("c", "fra1", "fra")
		client, server, former := f.Nodes["c"], f.Nodes["fra1"], f.Identity("c").Ledger.LAN.Keys[0]
		harness.Must(f.T, f.Stop(server))
		f.Move(server, "")
		f.Net.CutPort(client.IP, server.IP, 8300)
		harness.Must(f.T, f.Start(server))
		f.Retry("the new address", func() error {
			if addrs := client.Pools.OtherAddrs(); !slices.Contains(addrs, server.IP+":8300") {
				return fmt.Errorf("the agent uses %v", addrs)
			}
			return nil
		})
		harness.Must(f.T, f.Stop(client))
		f.Insist("fra1", "PUT /v1/enrolment/replace-root", "")
		awaitOtherKey(f, "fra1", former)
		f.Net.HealAll()
		harness.Must(f.T, f.Start(client))
		awaitOtherKey(f, "c", former)
	})
}

func awaitOtherKey(f *lab.Fleet, node, former string) {
	f.T.Helper()
	f.Retry("a new gossip key at "+node, func() error {
		if slices.Contains(f.Identity(node).Ledger.LAN.Keys, former) {
			return errors.New("it has the former one")
		}
		return nil
	})
}
