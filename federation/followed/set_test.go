package followed_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"
	"testing/synctest"

	"consul.internal/federation/bridge"
	"consul.internal/federation/followed"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/rpc"
	"consul.internal/store/state"
	"consul.internal/test/harness"
	"go.uber.org/zap"
)

// TestReload checks that a copy outlives a change of its source's address, and that its sessions end when the
// datacenter is no longer followed.
func TestReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sources := func(address string, datacenters ...string) followed.Sources {
			var all []bridge.Config
			for _, dc := range datacenters {
				all = append(all, bridge.Config{Source: bridge.Source{Addresses: []string{address}}, Datacenter: dc, Own: "dc1"})
			}
			s, err := followed.NewSources(all, func(context.Context, string) (net.Conn, error) { return nil, errors.New("no route") })
			if err != nil {
				t.Fatal(err)
			}
			return s
		}
		var set followed.Set
		set.Open(t.Context(), sources("http://192.0.2.1:8500", "dc1", "old"), followed.Deps{
			Datacenter: "dc1", Log: zap.NewNop(), Serve: func(followed.Copy) rpc.Caller { return nil },
			WAN: func() []string { return nil },
		})
		defer set.Close()
		feed := set.Feed("old")
		if names := set.Names(); feed == nil || set.Feed("dc1") != nil || !slices.Equal(names, []string{"dc1", "old"}) {
			t.Fatalf("datacenters %v; only the remote one must have a copy in memory", names)
		}
		session, err := feed.Session(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		set.Reload(sources("http://192.0.2.2:8500", "old"))
		if _, err := session.Recv(); err != nil || set.Feed("old") != feed || len(set.Status()) != 1 {
			t.Errorf("a new address has replaced the copy: %v, %+v", err, set.Status())
		}
		set.Reload(sources(""))
		if _, err := session.Recv(); err == nil || set.Feed("old") != nil {
			t.Error("the copy outlives its source")
		}
	})
}

// countingStore counts the reads of a catalog, and refuses writes while it is broken.
type countingStore struct {
	state  *state.State
	reads  int
	broken bool
}

func (s *countingStore) State() *state.State {
	s.reads++
	return s.state
}

func (s *countingStore) Transact(_ context.Context, ops []kv.Op) ([]kv.Result, error) {
	if s.broken {
		return nil, fault.Unavailable
	}
	tx := s.state.Begin(s.state.Index() + 1)
	defer tx.Commit()
	return state.Operations{Txn: tx}.Apply(ops)
}

// TestReloadRepeatsOnlyFailedSweep checks that a reload reads the catalog only while followed nodes may be left in it.
func TestReloadRepeatsOnlyFailedSweep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &countingStore{state: state.New(nil), broken: true}
		tx := store.state.Begin(1)
		left := &catalog.Node{Name: "left", Address: "10.0.0.1", Meta: map[string]string{catalog.MetaFollowed: catalog.FollowedCurrent}}
		harness.Must(t, tx.EnsureRegistration(&catalog.Registration{Node: left}))
		tx.Commit()
		var set followed.Set
		set.Open(t.Context(), followed.Sources{}, followed.Deps{Datacenter: "dc1", Log: zap.NewNop(), Store: store})
		defer set.Close()
		go set.Lead(t.Context())
		synctest.Wait()

		store.broken = false
		set.Reload(followed.Sources{})
		synctest.Wait()
		if _, there := store.state.Node(left.Name); there {
			t.Fatal("a reload has not repeated the failed sweep")
		}
		before := store.reads
		set.Reload(followed.Sources{})
		synctest.Wait()
		if store.reads != before {
			t.Errorf("a reload after a successful sweep has read the catalog %d times, want 0", store.reads-before)
		}
	})
}
