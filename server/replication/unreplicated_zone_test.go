package replication_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/store"
	"consul.internal/test/servertest"
)

// zoneSite is a datacenter with one server.
type zoneSite struct {
	*server.Server
	store *store.Store
	dir   string
	link  *servertest.ZoneLink // to the other datacenter
}

// openSites starts the primary dc1 and the secondary dc2.
func openSites(t *testing.T) (one, two *zoneSite) {
	start := func(own, other string) *zoneSite {
		s := &zoneSite{dir: t.TempDir(), link: new(servertest.ZoneLink)}
		s.Server, s.store = servertest.OpenAs(t, true, 5*time.Second, func(c *backend.Config, d *server.Deps) {
			c.Datacenter, c.PrimaryDatacenter, c.DataDir, d.Remote, d.Datacenters = own, "dc1", s.dir, s.link, servertest.ThreeDatacenters{}
			d.RemoteServers = func() []backend.RemoteServer {
				return []backend.RemoteServer{{ID: other, Name: "s." + other, Datacenter: other, Level: capability.Zones}}
			}
		})
		return s
	}
	one, two = start("dc1", "dc2"), start("dc2", "dc1")
	one.link.Lead(two)
	two.link.Lead(one)
	servertest.Background(t, one.RunWithPrimary, one.Replicator.SpreadPromotions, two.RunWithPrimary, two.Replicator.SpreadPromotions)
	return one, two
}

// uncopied returns the content of the site's only file of unreplicated changes.
func (s *zoneSite) uncopied(t *testing.T) []byte {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(s.dir, "uncopied-*"))
	if len(files) != 1 {
		t.Fatalf("the files of unreplicated changes are %v, want one", files)
	}
	text, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestUncopiedRecordsAreSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, two := openSites(t)
		servertest.EditZone(t, one.Server, "a.example", "set kept.a.example A 10.0.0.1", "set old.a.example A 10.0.0.2")
		servertest.EditZone(t, one.Server, "gone.example")
		servertest.EditZone(t, one.Server, "theirs.example")
		<-time.After(5 * time.Second)

		two.link.Lead(nil)
		one.link.Lead(nil)
		servertest.EditZone(t, one.Server, "a.example", "delete old.a.example", "set@dc2 new.a.example A 10.0.0.3")
		servertest.EditZone(t, one.Server, "new.example", "set new.example TXT text")
		servertest.Do(t, one.Server, rpc.ZoneDelete, &rpc.ZoneDeleteRequest{Zone: "gone.example."})
		<-time.After(time.Minute)
		out := servertest.Do(t, two.Server, rpc.Promote, &rpc.PromoteRequest{})
		if c := out.Copies[len(out.Copies)-2]; c.What != "DNS zones" || c.Count != 3 || c.Age < time.Minute {
			t.Errorf("the copies are %+v", out.Copies)
		}
		servertest.EditZone(t, two.Server, "theirs.example", "set theirs.example A 10.0.0.4")
		servertest.EditZone(t, two.Server, "a.example", "set kept.a.example A 10.0.0.5", "set theirs.a.example A 10.0.0.6") // not to be undone
		two.link.Lead(one)
		one.link.Lead(two)
		<-time.After(10 * time.Minute)
		if got := servertest.ZoneSums(one.store); len(got) != 3 || !slices.Equal(got, servertest.ZoneSums(two.store)) {
			t.Errorf("the former primary has %v, the new one %v", got, servertest.ZoneSums(two.store))
		}
		var saved struct {
			Changes []struct {
				Kind, ID, Change string
				Object           struct{ Changes []map[string]any }
			}
		}
		want := fmt.Sprintf(`[{dns-zone a.example changed {[map[Name:old.a.example. Type:A Verb:delete] `+
			`map[Data:[10.0.0.3] Datacenter:dc2 Name:new.a.example. TTL:%d Type:A Verb:set]]}} {dns-zone gone.example deleted {[]}} `+
			`{dns-zone new.example created {[map[Data:["text"] Name:new.example. TTL:%[1]d Type:TXT Verb:set]]}}]`, dnszone.DefaultTTL)
		if err := json.Unmarshal(one.uncopied(t), &saved); err != nil || fmt.Sprint(saved.Changes) != want {
			t.Errorf("saved %v, %v", saved.Changes, err)
		}

		servertest.EditZone(t, two.Server, "a.example", "set last.a.example A 10.0.0.5") // a handover copies it
		out = servertest.Do(t, one.Server, rpc.Promote, &rpc.PromoteRequest{})
		if _, z := one.store.State().Zone(nil, "a.example."); !out.Handover || z.At("last.a.example.") == nil {
			t.Errorf("after %+v the last record is missing", out)
		}
		<-time.After(time.Minute) // the raised serials are copied back
		if !slices.Equal(servertest.ZoneSums(one.store), servertest.ZoneSums(two.store)) {
			t.Errorf("the zones are %v and %v", servertest.ZoneSums(one.store), servertest.ZoneSums(two.store))
		}
	})
}

// cutAfterSave is a link that fails once the calling site has saved its unreplicated changes.
type cutAfterSave struct{ from, to *zoneSite }

func (c cutAfterSave) Call(ctx context.Context, method string, in, out any) error {
	if len(c.from.store.State().Cluster().Replica.Saved) > 0 {
		return fault.Newf(fault.Unavailable, "the link is cut")
	}
	return c.to.Call(ctx, method, in, out)
}

// TestPromotedBack promotes dc1 again after it has saved its own records, whose indexes are above those of dc2's writes. dc2 must
// save the record that dc1 lacks. It may mark the zone as inherited only if dc1 has never copied it.
func TestPromotedBack(t *testing.T) {
	for name, copied := range map[string]bool{"before the copy": false, "after the copy": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				one, two := openSites(t)
				connect := func(toOne, toTwo rpc.Caller) {
					two.link.Lead(toOne)
					one.link.Lead(toTwo)
					<-time.After(3 * time.Minute)
				}
				servertest.EditZone(t, one.Server, "a.example")
				connect(one, two)
				connect(nil, nil)
				for i := range 100 {
					servertest.EditZone(t, one.Server, "a.example", fmt.Sprintf("set busy.a.example A 10.0.1.%d", i))
				}
				servertest.Do(t, two.Server, rpc.Promote, &rpc.PromoteRequest{})
				connect(one, cutAfterSave{one, two})
				one.uncopied(t)
				if copied {
					connect(one, two)
				}
				connect(nil, nil)
				servertest.EditZone(t, two.Server, "a.example", "set late.a.example A 10.0.2.1")
				servertest.Do(t, one.Server, rpc.Promote, &rpc.PromoteRequest{Force: true})
				connect(one, two)
				if text := string(two.uncopied(t)); !strings.Contains(text, "10.0.2.1") || strings.Contains(text, "Inherited") == copied {
					t.Errorf("dc2 has saved %s", text)
				}
			})
		})
	}
}
