package zones_test

import (
	"fmt"
	"os"
	"testing"
	"time"

	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/store"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/test/zones"
)

// hasSerial looks at the serial of a zone in the stores of servers.
func hasSerial(s *lab.Sites, keys, apex string, want uint32) lab.Look {
	return s.Each(keys, func(n *lab.Node) error {
		if _, z := n.Store.State().Zone(nil, apex); z == nil || z.Serial != want {
			return fmt.Errorf("the zone is %+v, want the serial %d", z, want)
		}
		return nil
	})
}

func TestSerialsAfterRestoreAndRecovery(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 2s1", func(string) string { return `primary_datacenter = "dc1"` }, func(s *lab.Sites) {
		const apex, dated = "corp.example.", 2026122701
		serial := func(key string) uint32 {
			_, z := s.Nodes[key].Store.State().Zone(nil, apex)
			return z.Serial
		}
		restoreOwn := func(key string) {
			f, err := os.Open(s.Archive(key))
			harness.Must(s.T, err)
			harness.Must(s.T, s.Nodes[key].Store.Restore(s.T.Context(), f), f.Close())
		}
		recoverAlone := func(key string) {
			s.Down(key)
			r, err := store.OpenRecovery(s.Nodes[key].Dir())
			harness.Must(s.T, err)
			harness.Must(s.T, r.Write(r.Servers), r.Close())
			s.Up(key)
		}
		soa := zones.Change(s.T, "set corp.example SOA a. b. 2026122701 1 2 3 4")
		lab.Insist(s, "1s1", rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: apex, Create: true, Changes: []dnszone.Change{soa}})
		s.Eventually(time.Minute, "the zone is copied", hasSerial(s, "2s1", apex, dated))

		s.Sever("1s1", "2s1")
		restoreOwn("2s1")
		recoverAlone("2s1")
		s.Settle("2")
		s.Consistently(time.Minute, "a secondary makes up no serial", hasSerial(s, "2s1", apex, dated))
		s.Mend("1s1", "2s1")
		for name, lose := range map[string]func(string){"restore": restoreOwn, "recovery": recoverAlone} {
			before := serial("1s1")
			lose("1s1")
			grown := func() error {
				if growth := serial("1s1") - before; growth < 1_000_000 || growth > 1_001_000 || serial("2s1") != serial("1s1") {
					return fmt.Errorf("the serial has grown by %d to %d, and dc2 has %d; want a million more in both", growth, serial("1s1"), serial("2s1"))
				}
				return nil
			}
			s.Eventually(2*time.Minute, "after the "+name, grown)
			s.Consistently(lab.Recovery, "after the "+name, grown)
		}
	})
}
