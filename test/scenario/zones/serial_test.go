package zones_test

import (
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
			s.Nodes[key].AwaitExit()
			r, err := store.OpenRecovery(s.Nodes[key].Dir())
			harness.Must(s.T, err)
			harness.Must(s.T, r.Write(r.Servers), r.Close())
			s.Up(key)
		}
		soa := zones.Change(s.T, "set corp.example SOA a. b. 2026122701 1 2 3 4")
		lab.Insist(s, "1s1", rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: apex, Create: true, Changes: []dnszone.Change{soa}})
		time.Sleep(time.Minute)

		s.Sever("1s1", "2s1")
		restoreOwn("2s1")
		recoverAlone("2s1")
		time.Sleep(time.Minute)
		if got := serial("2s1"); got != dated {
			s.T.Errorf("a secondary datacenter has made up the serial %d", got)
		}
		s.Mend("1s1", "2s1")
		for name, lose := range map[string]func(string){"restore": restoreOwn, "recovery": recoverAlone} {
			before := serial("1s1")
			lose("1s1")
			time.Sleep(2 * time.Minute)
			if growth := serial("1s1") - before; growth < 1_000_000 || growth > 1_001_000 || serial("2s1") != serial("1s1") {
				s.T.Errorf("after the %s the serial has grown by %d to %d, and dc2 has %d", name, growth, serial("1s1"), serial("2s1"))
			}
		}
	})
}
