package checkscheduler

import (
	"context"
	"slices"

	"github.com/hashicorp/go-memdb"

	"consul.internal/model/catalog"
	"consul.internal/model/extcheck"
	"consul.internal/model/kv"
	"consul.internal/store"
)

// check is an external check or probe in the catalog.
type check struct {
	extcheck.Task
	Service string // the name of its service; "" for a check of the node
	Unrun   bool   // the check has no output yet: it is new or was registered again
	// Restored changes when a snapshot is restored, which brings back an old status.
	Restored uint64
}

// source lists the external checks of the catalog.
type source struct {
	store *store.Store
	read  chan memdb.WatchSet // the watch set of the last call to list; capacity 1
	// pinged maps each node to the address that its stored ping result refers to.
	pinged map[string]string
}

func newSource(s *store.Store) *source { return &source{store: s, read: make(chan memdb.WatchSet, 1)} }

// list returns all external checks. It also deletes the ping checks of nodes that no longer request one.
func (s *source) list(ctx context.Context) map[extcheck.Key]check {
	state, ws := s.store.State(), memdb.NewWatchSet()
	all, pinged := map[extcheck.Key]check{}, map[string]string{}
	_, nodes := state.Nodes(ws)
	if slices.ContainsFunc(nodes, extcheck.IsNode) { // datacenters without external nodes avoid a wake-up on every check change
		state.WatchChecks(ws)
	}
	inventory := state.Inventory(nil)
	for _, n := range nodes {
		if n.Meta[catalog.VersionMetaKey] != "" && !extcheck.IsNode(n) {
			continue
		}
		if _, hasAgent := inventory.Check(n.Name, catalog.SerfHealth); hasAgent { // its agent would undo every write
			continue
		}
		if extcheck.IsNode(n) {
			_, checks := state.NodeChecks(nil, n.Name)
			for _, c := range checks {
				if task, ok := extcheck.TaskOf(c); ok {
					all[extcheck.Key{Node: n.Name, CheckID: c.CheckID}] = check{task, c.ServiceName, c.Output == "", state.Restored()}
				}
			}
		}
		result, probed := inventory.Check(n.Name, extcheck.ProbeID)
		if task, wanted := extcheck.ProbeOf(n); wanted && (!probed || result.Definition.Type() == "") {
			pinged[n.Name] = n.Address
			if former := s.pinged[n.Name]; probed && former != "" && former != n.Address {
				if result = s.forget(ctx, result); result.Status != catalog.Critical {
					pinged[n.Name] = former // the next list tries again
				}
			}
			all[extcheck.Key{Node: n.Name, CheckID: extcheck.ProbeID}] = check{task, "", !probed || result.Output == "", state.Restored()}
		} else if probed && result.Type == extcheck.ProbeType && n.Meta[catalog.MetaFollowed] == "" {
			_, _ = s.store.Transact(ctx, []kv.Op{{Check: &kv.CheckOp{Verb: kv.DeleteCAS, Check: *result}}}) // the next list tries again
		}
	}
	s.pinged = pinged
	select {
	case <-s.read:
	default:
	}
	s.read <- ws
	return all
}

// forget resets a ping check to critical, because its result refers to the node's previous address. It returns the updated check,
// or probe itself if the write fails.
func (s *source) forget(ctx context.Context, probe *catalog.Check) *catalog.Check {
	c := *probe
	c.Status, c.Output = catalog.Critical, ""
	if _, err := s.store.Transact(ctx, []kv.Op{{Check: &kv.CheckOp{Verb: kv.CAS, Check: c}}}); err != nil {
		return probe
	}
	return &c
}

// watch calls changed whenever the last result of list may be out of date.
func (s *source) watch(ctx context.Context, changed func()) {
	for {
		select {
		case ws := <-s.read:
			if ws.WatchCtx(ctx) == nil {
				changed()
			}
		case <-ctx.Done():
			return
		}
	}
}
