package fsm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"consul.internal/model/capability"
	"consul.internal/model/catalog"
	"consul.internal/model/query"
	"consul.internal/store/state"
)

// randomCommand returns a random command of any type. It uses few names that differ in case,
// and nil or empty lists and maps, so that records collide.
func randomCommand(r *rand.Rand, n int) (Type, any) {
	pick := func(list ...string) string { return list[r.IntN(len(list))] }
	node := pick("n1", "N1", "n2", "n3", "n4", "n5")
	service := pick("web", "Web", "db", "cache")
	tags := [][]string{nil, {}, {"a"}, {"a", "b"}, {"b", "a"}}[r.IntN(5)]
	meta := []map[string]string{nil, {}, {"k": "v"}, {"k": "v", "l": ""}}[r.IntN(4)]
	switch r.IntN(10) {
	case 0:
		return TypeDeregister, &catalog.Deregistration{Node: node, ServiceID: pick("", service)}
	case 1:
		return TypeCoordinates,
			&UpdateCoordinates{Nodes: []catalog.NodeCoordinate{{Node: node,
				Coord: &catalog.Coordinate{Vec: make([]float64, 8), Error: 1.5, Height: r.Float64()}}}}
	case 2:
		id := fmt.Sprintf("00000000-0000-0000-0000-%012d", r.IntN(3))
		return TypeQuery, &ChangeQuery{Query: &query.Query{ID: id, Name: pick("q1", "q2", ""), Service: query.Service{Service: service, Tags: tags}}}
	case 3:
		return TypeCheckpoint, &Checkpoint{}
	case 4:
		return TypeAutopilot, &SetAutopilot{Config: catalog.Autopilot{MaxTrailingLogs: uint64(r.IntN(9))}}
	case 5:
		return TypeCluster, &InitCluster{ID: "the-cluster", Expect: 3}
	}
	in := &catalog.Registration{Node: &catalog.Node{Name: node, Address: pick("10.0.0.1", "10.0.0.2"), Datacenter: "dc1", Meta: meta}}
	if r.IntN(4) > 0 {
		in.Service = &catalog.Service{ID: pick("", service+"-1", service+"-2"), Name: service, Port: r.IntN(3), Tags: tags, Meta: meta}
		if r.IntN(4) == 0 {
			in.Service.Proxy.Config = map[string]any{"n": 1.5, "list": []any{"x", true, nil}, "none": map[string]any{}}
		}
		id := in.Service.ID
		if id == "" {
			id = service
		}
		in.Checks = append(in.Checks, &catalog.Check{
			CheckID: "c-" + id, Name: "alive", Status: catalog.Status(pick("passing", "critical")), ServiceID: id, Output: pick("", "fine"),
		})
	}
	if r.IntN(3) == 0 {
		in.Checks = append(in.Checks, &catalog.Check{CheckID: fmt.Sprint("c", n%7), Status: catalog.Passing})
	}
	return TypeRegister, in
}

func sumOf(t *testing.T, f *FSM) Sum {
	t.Helper()
	sum, err := f.Sum(t.Context(), 1, f.state.Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	return sum
}

// TestSums checks that equal states have equal checksums, whether they were built entry by
// entry, by a replay, or from a snapshot and the rest of the log, and that another entry
// changes the checksum.
func TestSums(t *testing.T) {
	for seed := range uint64(4) {
		r := rand.New(rand.NewPCG(seed, 1))
		one := newFSM(t, state.New(nil))
		var log []*raft.Log
		var image bytes.Buffer
		at := 50 + r.IntN(200)
		var passed []uint64
		one.OnCheckpoint(func(index uint64, _ Checkpoint, snap *state.Snapshot) {
			if snap.Index() != index {
				t.Errorf("the state at checkpoint %d is that of %d", index, snap.Index())
			}
			passed = append(passed, index)
		})
		for n := range 300 {
			typ, body := randomCommand(r, n)
			cmd, err := one.Encode(typ, body, capability.Latest)
			if err != nil {
				t.Fatal(err)
			}
			e := &raft.Log{Index: uint64(n + 1), Term: 1, Type: raft.LogCommand, Data: cmd}
			log = append(log, e)
			one.Apply(e)
			if n == at {
				if err := one.WriteImage(&image, one.state.Snapshot(), e.Index); err != nil {
					t.Fatal(err)
				}
			}
		}
		if len(passed) == 0 {
			t.Error("no checkpoint was told")
		}
		want := sumOf(t, one)
		if tables := slices.Sorted(maps.Keys(want.Tables)); len(tables) < 7 {
			t.Fatalf("seed %d: only these tables have records: %v", seed, tables)
		}

		two := newFSM(t, state.New(nil))
		two.OnCheckpoint(func(uint64, Checkpoint, *state.Snapshot) { t.Error("a replay reports checkpoints") })
		err := two.Replay(t.Context(), ReplayLog{
			First: 1, Last: uint64(len(log)), Committed: uint64(len(log)),
			Read:  func(i uint64, into *raft.Log) error { *into = *log[i-1]; return nil },
			Visit: func(*raft.Log) error { return nil },
		})
		if err != nil {
			t.Fatal(err)
		}
		three := newFSM(t, state.New(nil))
		if err := three.Restore(io.NopCloser(&image)); err != nil {
			t.Fatal(err)
		}
		three.ApplyBatch(log)
		for how, f := range map[string]*FSM{"a replay": two, "a snapshot": three} {
			got := sumOf(t, f)
			for table := range want.Tables {
				if got.Tables[table] != want.Tables[table] {
					t.Errorf("seed %d: %s: table %s has another checksum", seed, how, table)
				}
			}
			if got.Whole != want.Whole {
				t.Errorf("seed %d: %s: the checksum is %s, want %s\n%s\n%s", seed, how, got.Whole, want.Whole, dump(one.state), dump(f.state))
			}
		}

		cmd, err := one.Encode(TypeRegister, registration(int(seed)), capability.Latest)
		if err != nil {
			t.Fatal(err)
		}
		one.Apply(&raft.Log{Index: 301, Type: raft.LogCommand, Data: cmd})
		if sumOf(t, one).Whole == want.Whole {
			t.Error("another registration did not change the checksum")
		}
	}
}

// TestSumOfFields checks that the checksum covers every field of every record.
func TestSumOfFields(t *testing.T) {
	base := sumOf(t, newFSM(t, state.New(nil)))
	seen := map[string]string{base.Whole: "nothing"}
	for name, change := range map[string]func(*catalog.Registration){
		"as it is":    func(*catalog.Registration) {},
		"port":        func(r *catalog.Registration) { r.Service.Port++ },
		"tag":         func(r *catalog.Registration) { r.Service.Tags = []string{"b"} },
		"meta":        func(r *catalog.Registration) { r.Service.Meta["k"] = "w" },
		"address":     func(r *catalog.Registration) { r.Node.Address = "10.0.0.2" },
		"status":      func(r *catalog.Registration) { r.Checks[0].Status = catalog.Critical },
		"output":      func(r *catalog.Registration) { r.Checks[0].Output = "x" },
		"case":        func(r *catalog.Registration) { r.Service.Name = "Web"; r.Service.ID = "web" },
		"free fields": func(r *catalog.Registration) { r.Service.Proxy.Config = map[string]any{"a": 1.0} },
	} {
		f := newFSM(t, state.New(nil))
		in := registration(1)
		change(in)
		tx := f.state.Begin(1)
		if err := tx.EnsureRegistration(in); err != nil {
			t.Fatal(err)
		}
		tx.Commit()
		sum := sumOf(t, f).Whole
		if other, ok := seen[sum]; ok {
			t.Errorf("%s and %s have one sum", name, other)
		}
		seen[sum] = name
	}
}

func TestSumGivesUp(t *testing.T) {
	f := newFSM(t, state.New(nil))
	for n := range sumCheckInterval {
		tx := f.state.Begin(uint64(n + 1))
		if err := tx.EnsureRegistration(registration(n)); err != nil {
			t.Fatal(err)
		}
		tx.Commit()
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	why := errors.New("closing")
	cancel(why)
	if _, err := f.Sum(ctx, 1, f.state.Snapshot()); !errors.Is(err, why) {
		t.Errorf("got %v", err)
	}
}
