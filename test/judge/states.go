package judge

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing/synctest"

	"consul.internal/model/generic"
	"consul.internal/model/trust"
	"consul.internal/store/fsm"
	"consul.internal/store/state"
	"consul.internal/test/judge/model"
)

// This file compares the states of a datacenter's servers with each other, and with the state that a snapshot gives.
//
// The servers' own comparison (store/checkpoint) reads the records as a snapshot does, so it misses what snapshots leave out. The judge
// therefore also reads each state as requests do. A restore builds all indexes, lists and counts again from the tables, so the comparison
// with a restored state also finds those that a change has left behind.

// frequentSnapshots lets each server take a snapshot about every 15 s, so that most restarts begin with one. With the default, only
// a backup would cause one.
const frequentSnapshots = "raft_snapshot_threshold = 100"

// compareStates checks the states of all datacenters. It first starts a drain in each, because most layouts would have none in
// their snapshots.
func (w *world) compareStates() {
	for dc := range w.layout.datacenters() {
		w.must(w.servers(dc)[0], http.MethodPut, "/v1/drain", object{"Zone": "unused", "Service": "unused", "For": "30s"})
		w.await(func() error { return w.haveOneIndex(dc) })
		first := w.servers(dc)[0]
		want := w.read(first.agent.Store.State())
		for _, m := range w.servers(dc)[1:] {
			w.compare(first.Name, want, m.Name, w.read(m.agent.Store.State()))
		}
		w.compare(first.Name, want, "its snapshot", w.read(w.throughSnapshot(first.agent.Store.State())))
	}
}

// haveOneIndex returns an error unless all servers of a datacenter have applied the same entries. Their states then stand still until
// the caller lets time pass.
func (w *world) haveOneIndex(dc model.Datacenter) error {
	synctest.Wait()
	servers := w.servers(dc)
	for _, m := range servers {
		if a, b := servers[0].agent.Store.Index(), m.agent.Store.Index(); a != b {
			return fmt.Errorf("%s has applied the index %d, and %s has applied %d", servers[0], a, m, b)
		}
	}
	return nil
}

// codec returns an FSM for its snapshots and checksums.
func (w *world) codec() *fsm.FSM {
	f, err := fsm.New(state.New(nil), func(error) {}) // it applies no entries
	if err != nil {
		w.abort(Simulation, "could not create an FSM: %v", err)
	}
	return f
}

// throughSnapshot returns the state that a server would have after a restart from a snapshot of s.
func (w *world) throughSnapshot(s *state.State) *state.State {
	var image bytes.Buffer
	f, restored := w.codec(), state.New(nil)
	err := f.WriteImage(&image, s.Snapshot(), s.Index())
	if err == nil {
		_, err = f.ReadImage(&image, restored)
	}
	if err != nil {
		w.abort(States, "a state does not pass through a snapshot: %v", err)
	}
	return restored
}

// readings has the results of many reads of one state as JSON, by the name of the read.
type readings map[string]string

// under returns a function that stores the results of a read.
func (r readings) under(name string) func(results ...any) {
	return func(results ...any) {
		text, err := json.Marshal(results)
		if r[name] = string(text); err != nil {
			r[name] = err.Error()
		}
	}
}

// read returns all that a state shows, with the indexes that blocking queries use.
func (w *world) read(s *state.State) readings {
	r, acls := readings{}, s.ACLs(nil)
	r.under("the cluster")(s.Cluster())
	r.under("the catalog")(s.Inventory(nil).Nodes(""))
	r.under("the counts")(s.Counts(nil))
	r.under("the counts of queries and config entries")(s.Queries().Count(), s.ConfigEntries().Count())
	r.under("the summary")(s.Summary())
	r.under("the coordinates")(s.Coordinates(nil))
	r.under("the names for DNS and the mesh")(s.AllChanges())
	r.under("the drains")(s.Drains(nil))
	r.under("the names that drains keep")(s.KeptNames())
	r.under("the keys")(s.Keys().List(nil, ""))
	r.under("the lock delays")(s.Keys().Delays(nil))
	r.under("the sessions")(s.Sessions().List(nil))
	r.under("the queries")(s.Queries().List(nil))
	r.under("the config entries")(s.ConfigEntries().List(nil, ""))
	r.under("the tokens")(acls.Tokens())
	r.under("the policies")(acls.Policies())
	r.under("the roles")(acls.Roles())
	r.under("the auth methods")(acls.Methods())
	r.under("the binding rules")(acls.Bindings(""))
	r.under("the blocks")(acls.Blocks())
	r.under("the CA")(s.CA(nil))
	r.under("the TSIG keys")(s.TSIGKeys(nil))
	for _, kind := range append(generic.Kinds(), trust.KindLedger, trust.KindRevoked) {
		r.under("the objects of the kind " + kind)(s.Objects(nil, kind))
	}
	_, zones := s.Zones(nil)
	for _, z := range zones {
		r.under("the zone "+z.Name)(z.Head, z.Sum())
	}
	index, services := s.Services(nil)
	r.under("the list of services")(index, services)
	for _, name := range slices.Sorted(maps.Keys(services)) {
		r.under("the instances of " + name)(s.ServiceInstances(nil, name, false))
		r.under("the checks of " + name)(s.ServiceChecks(nil, name))
	}
	sum, err := w.codec().Sum(context.Background(), 0, s.Snapshot())
	if err != nil {
		w.abort(States, "a state has no checksum: %v", err)
	}
	r.under("the checksums of the tables")(sum.Tables)
	return r
}

// compare ends the run unless two states have the same readings.
func (w *world) compare(one string, a readings, other string, b readings) {
	// A restore may turn a missing list into an empty one, and the reverse.
	alike := strings.NewReplacer("[]", "null", "{}", "null")
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(a)), slices.Sorted(maps.Keys(b))) {
		if a[name] == b[name] {
			continue
		}
		if x, y := alike.Replace(a[name]), alike.Replace(b[name]); x != y {
			x, y = fromDifference(x, y)
			w.abort(States, "%s and %s differ in %s:\n%.600s\n%.600s", one, other, name, x, y)
		}
	}
}

// fromDifference returns two texts from shortly before their first difference.
func fromDifference(a, b string) (string, string) {
	const context = 200
	same := 0
	for same < min(len(a), len(b)) && a[same] == b[same] {
		same++
	}
	from := max(same-context, 0)
	return a[from:], b[from:]
}
