package federation_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/rpc"
)

// A relay of release 0.2.0 cannot tell two clusters of one name apart, so it is used only while there is one.
func TestOldRelayIsNotUsedForContestedName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newFederation(t, "dc1", "dc2", "dc3")
		defer e.close(t)
		e.cut("dc1", "dc2")
		from := e.of("dc1")[0].router
		for _, tt := range []struct{ contested, upgraded, reached bool }{
			{false, false, true}, {true, false, false}, {true, true, true}, {false, false, true},
		} {
			servers := slices.Clone(e.all)
			for i, sv := range servers {
				servers[i].Contested, servers[i].Handshakes = tt.contested && sv.Datacenter == "dc2", tt.upgraded && sv.Datacenter == "dc3"
			}
			from.SetServers(servers)
			_, _ = getIn(t.Context(), from, "dc2", rpc.Stale) // finds the cut
			time.Sleep(15 * time.Second)
			if _, err := getIn(t.Context(), from, "dc2", rpc.Stale); (err == nil) != tt.reached {
				t.Errorf("%+v: read in dc2 = %v, want success: %t", tt, err, tt.reached)
			}
		}
	})
}
