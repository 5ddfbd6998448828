package replication_test

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/store"
	"consul.internal/test/servertest"
)

// datedSerial is far ahead of the fake clock, so that the clock cannot help.
const datedSerial, datedSOA = 2026122701, "set a.example SOA a. b. 2026122701 1 2 3 4"

func wantSerial(t *testing.T, st *store.Store, when string, want uint32) {
	t.Helper()
	if _, z := st.State().Zone(nil, "a.example."); z.Serial != want {
		t.Errorf("%s: the serial is %d, want %d", when, z.Serial, want)
	}
}

func TestSerialJumpsAfterLostChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, st := servertest.Open(t, true, time.Second)
		save := func() []byte {
			var b bytes.Buffer
			if err := st.Save(t.Context(), func(uint64) (io.Writer, error) { return &b, nil }); err != nil {
				t.Fatal(err)
			}
			return b.Bytes()
		}
		restore := func(into *store.Store, archive []byte) {
			if err := into.Restore(t.Context(), bytes.NewReader(archive)); err != nil {
				t.Fatal(err)
			}
		}
		without := save()
		servertest.EditZone(t, s, "a.example", datedSOA)
		with := save()
		time.Sleep(100 * time.Second)
		servertest.EditZone(t, s, "a.example", "set a.example SOA a. b. 2036122701 1 2 3 4")
		index := st.Index()

		_, rebuilt := servertest.Open(t, true, time.Second)
		restore(rebuilt, with)
		wantSerial(t, rebuilt, "rebuilt", datedSerial+1_000_100)
		if rebuilt.Index() < index+1_000_000 {
			t.Errorf("the catalog's serial is %d after the rebuild, and was %d", rebuilt.Index(), index)
		}

		restore(st, with)
		wantSerial(t, st, "restored", 2037122701)
		servertest.Do(t, s, rpc.ZoneDelete, &rpc.ZoneDeleteRequest{Zone: "a.example."})
		servertest.EditZone(t, s, "a.example")
		wantSerial(t, st, "created again", 2038122701)
		restore(st, without)
		servertest.EditZone(t, s, "a.example", datedSOA)
		wantSerial(t, st, "created after a restore without it", 2039122701)

		// The store of this test has no name for its datacenter.
		replaced := &promotion.Record{History: promotion.History{{Generation: 1, Datacenter: "dc2"}}, Overrides: []string{""}, Unsaved: true}
		if err := st.RecordPromotion(t.Context(), replaced, ""); err != nil {
			t.Fatal(err)
		}
		restore(st, with)
		wantSerial(t, st, "restored as a former primary that has not compared its zones", 2040122701)
	})
}

// TestJumpOutlivesTheLeader stores a promotion as a leader would that fails right after it.
func TestJumpOutlivesTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, st := servertest.Open(t, true, time.Second)
		servertest.EditZone(t, s, "a.example", datedSOA)
		promote := func() {
			if err := st.RecordOwnPromotion(t.Context(), new(promotion.Record), ""); err != nil || !st.State().JumpDue(nil) {
				t.Fatal(err)
			}
		}
		promote()
		servertest.EditZone(t, s, "a.example", "set a.example TXT text")
		wantSerial(t, st, "after a write", datedSerial+1_000_001)
		promote()
		servertest.Background(t, s.Zones.JumpSerials)
		time.Sleep(time.Minute)
		wantSerial(t, st, "without a write", datedSerial+2_000_001)
	})
}

func TestSerialJumpsAtPromotion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		primary, _ := servertest.Open(t, true, time.Second)
		link := &servertest.ZoneLink{To: primary}
		cfg := backend.Config{Datacenter: "dc2", PrimaryDatacenter: "dc1"}
		s, st := servertest.OpenConfigured(t, cfg, server.Deps{Remote: link, Datacenters: servertest.ThreeDatacenters{}})
		servertest.Background(t, s.RunWithPrimary)
		servertest.EditZone(t, primary, "a.example", datedSOA)
		time.Sleep(time.Minute)
		link.Lead(nil)
		servertest.Do(t, s, rpc.Promote, &rpc.PromoteRequest{Force: true})
		wantSerial(t, st, "promoted", datedSerial+1_000_060)
	})
}
