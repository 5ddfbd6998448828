package enrolment_test

import (
	"errors"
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
		f.Retry("a new gossip key", func() error {
			if slices.Contains(f.Identity("fra1").Ledger.LAN.Keys, f.Identity("c").Ledger.LAN.Keys[0]) {
				return errors.New("the server has the former one")
			}
			return nil
		})
		harness.Must(f.T, f.Stop(server))
		f.Move(server, "")
		client.Args = append(client.Args, "-retry-join=fra1")
		harness.Must(f.T, f.Start(server), f.Start(client))
		f.WantNode("c", "fra1", "fra")
	})
}
