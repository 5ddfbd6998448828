package daemon_test

import (
	"errors"
	"slices"
	"testing"

	"consul.internal/model/trust"
)

// TestEnrolledClientFindsMovedServer checks that retry_join is enough for an agent whose gossip key and saved addresses are outdated.
func TestEnrolledClientFindsMovedServer(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("c", trust.Client, "fra")
		client, server := f.nodes["c"], f.nodes["fra1"]
		mustSucceed(f.t, f.stop(client))
		f.must("fra1", "PUT /v1/enrolment/replace-root", "")
		f.eventually("a new gossip key", func() error {
			if slices.Contains(f.identity("fra1").Ledger.LAN.Keys, f.identity("c").Ledger.LAN.Keys[0]) {
				return errors.New("the server has the former one")
			}
			return nil
		})
		mustSucceed(f.t, f.stop(server))
		f.move(server, "")
		client.args = append(client.args, "-retry-join=fra1")
		mustSucceed(f.t, f.start(server), f.start(client))
		f.wantNode("c", "fra1", "fra")
	})
}
