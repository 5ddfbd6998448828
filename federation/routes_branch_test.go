package federation

import (
	"testing"

	"go.uber.org/zap"

	"consul.internal/federation/border"
	"consul.internal/model/trust"
)

// TestBranchIsNoRelay gives the branch the gossip tags of an ordinary datacenter, and the node ID of another site's server.
func TestBranchIsNoRelay(t *testing.T) {
	for _, branch := range []bool{false, true} {
		ledger := trust.Of(&trust.Machine{Server: true, Site: trust.NewSite("shop", branch)})
		gate := &border.Gate{Site: trust.NewSite("fra", false), Ledger: func() *trust.Ledger { return ledger }}
		r, err := New(Config{Datacenter: "fra"}, Deps{Local: struct{ Local }{}, Gate: gate, Logger: zap.NewNop()})
		if err != nil {
			t.Fatal(err)
		}
		r.SetServers([]Server{{ID: "1", Datacenter: "ams"}, {ID: "1", Datacenter: "shop"}})
		routes, err := r.routes("ams", 0)
		if relays := len(routes) > 1; err != nil || relays == branch {
			t.Errorf("shop is a branch: %t; got the routes %+v and %v", branch, routes, err)
		}
		if dialed := r.pool.latest(Server{ID: "1"}).Datacenter; (dialed == "ams") != branch {
			t.Errorf("shop is a branch: %t; the connection to ams would dial %s", branch, dialed)
		}
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	}
}
