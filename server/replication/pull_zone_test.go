package replication_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/acl"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/server/replication"
	"consul.internal/test/servertest"
	"consul.internal/test/zones"
)

func zoneStatus(s *server.Server) (status replication.ReplicationStatus) {
	for _, r := range s.Replicator.Replications() {
		if r.What == "DNS zones" {
			status = r
		}
	}
	return status
}

// TestSourceIsCopiedDespiteEqualSum gives a copy another source under the same fingerprint, as a restore of the primary can.
func TestSourceIsCopiedDespiteEqualSum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		primary, theirs := servertest.Open(t, true, time.Second)
		copied, ours := servertest.Secondary(t, primary)
		settings := &dnszone.Settings{Source: dnszone.Source{Primaries: []string{"127.0.0.9"}}}
		servertest.Do(t, primary, rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: "a.example.", Create: true, Settings: settings})
		_, want := theirs.State().Zone(nil, "a.example.")
		lost := want.PatchFrom(nil)
		lost.Head.Settings.Source.Primaries = []string{"127.0.0.10:53"}
		if _, err := ours.PatchZone(t.Context(), lost); err != nil {
			t.Fatal(err)
		}
		servertest.Background(t, copied.Replicator.Replicate)
		time.Sleep(5 * time.Second)
		if _, got := ours.State().Zone(nil, "a.example."); !got.Settings.Same(want.Settings) {
			t.Errorf("the copy has the source %v, want %v", got.Settings.Source, want.Settings.Source)
		}
	})
}

func TestZonesAreCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		primary, theirs := servertest.Open(t, true, time.Second)
		link := &servertest.ZoneLink{To: primary}
		copied, ours := servertest.Secondary(t, link)
		servertest.Background(t, copied.Replicator.Replicate)
		same := func(after time.Duration, n int) {
			t.Helper()
			time.Sleep(after)
			if got, want := servertest.ZoneSums(ours), servertest.ZoneSums(theirs); len(got) != n || !slices.Equal(got, want) || !zoneStatus(copied).Current {
				t.Fatalf("the copies are %v, want %d: %v; %+v", got, n, want, zoneStatus(copied))
			}
		}
		time.Sleep(150 * time.Second)
		if got := link.Take(); got != [3]int{} || zoneStatus(copied).What != "" {
			t.Errorf("without zones: %v, %+v", got, zoneStatus(copied))
		}
		servertest.EditZone(t, copied, "a.example", zones.Hosts("a.example", 100)...)
		servertest.EditZone(t, primary, "b.example")
		same(time.Second, 2)

		link.Take()
		servertest.EditZone(t, primary, "a.example", "set db.a.example A 10.0.0.1")
		same(time.Second, 2)
		time.Sleep(150 * time.Second)
		if got := link.Take(); got != [3]int{3, 1, 1} {
			t.Errorf("one change and two idle minutes took %v lists, listed zones and sets", got)
		}
		servertest.Do(t, copied, rpc.ZoneDelete, &rpc.ZoneDeleteRequest{Zone: "b.example."})
		same(time.Second, 1)

		link.Lead(nil)
		servertest.Do(t, primary, rpc.ZoneDelete, &rpc.ZoneDeleteRequest{Zone: "a.example."})
		servertest.EditZone(t, primary, "a.example", "set other.a.example A 10.0.0.2")
		time.Sleep(5 * time.Minute)
		if c := zoneStatus(copied); c.Current || c.Lag(time.Now()) < 4*time.Minute {
			t.Errorf("cut off: %+v", c)
		}
		link.Lead(primary)
		same(time.Minute, 1)

		empty, _ := servertest.Open(t, true, time.Second)
		link.Lead(empty)
		time.Sleep(5 * time.Minute)
		if len(servertest.ZoneSums(ours)) != 1 || !copied.Replicator.ReplicationStopped() {
			t.Errorf("with an empty primary the copies are %v", servertest.ZoneSums(ours))
		}
	})
}

func TestHiddenZonesAreNotDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		primary, theirs := servertest.OpenGuarded(t, func(*server.Deps) {})
		var id string
		grant := func(zone string) {
			t.Helper()
			out, err := servertest.SetPolicy(t, primary, id, fmt.Sprintf(`dns_zone %q { policy = "read" }`, zone))
			if err != nil {
				t.Fatal(err)
			}
			id = out.Policy.ID
			time.Sleep(2 * time.Minute)
		}
		grant("a.example")
		in := &rpc.ACLTokenSetRequest{Set: acl.Token{Policies: []acl.Link{{ID: id}}}}
		in.Token = servertest.ZonesRoot
		secret := servertest.Do(t, primary, rpc.ACLTokenSet, in).Token.SecretID
		copied, ours := servertest.OpenAs(t, true, time.Second, func(c *backend.Config, d *server.Deps) {
			c.Datacenter, c.PrimaryDatacenter, d.Remote = "dc2", "dc1", primary
			c.ACL.ReplicationToken = func() string { return secret }
		})
		servertest.Background(t, copied.Replicator.Replicate)
		servertest.EditZone(t, primary, "a.example")
		servertest.EditZone(t, primary, "b.example")
		grant("")
		grant("a.example")
		if c := zoneStatus(copied); !slices.Equal(servertest.ZoneSums(ours), servertest.ZoneSums(theirs)) || !strings.Contains(c.Error, `needs dns_zone ""`) {
			t.Errorf("the copies are %v: %+v", servertest.ZoneSums(ours), c)
		}

		filter, err := primary.NameFilter(t.Context(), secret)
		if err != nil || !filter.Zone("a.example.") || filter.Zone("b.example.") {
			t.Errorf("the filter is wrong: %v", err)
		}
	})
}
