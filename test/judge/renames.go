package judge

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing/synctest"
	"time"

	"consul.internal/store/state"
	"consul.internal/test/judge/model"
)

// This file has the changes in place: objects that keep their IDs, and get another name or another location.

const (
	// The mean pauses in a datacenter between two renames of the ledger's objects, between two renames of instances that the agents
	// are asked for, and between two moves of steered nodes.
	renamePause, instanceRenamePause, movePause = 3 * time.Second, 6 * time.Second, 10 * time.Second
	// renamedBlock is the first block of the renamed instances' addresses.
	renamedBlock = 96
)

// renamedKinds returns the kinds of objects whose value is in their name, so that each change is a rename.
func renamedKinds() []*objectKind {
	byID := func(r rights, path string) func(write) call {
		return func(x write) call { return x.byID(r, path, object{"Name": x.label()}) }
	}
	split := func(found func(string, stored), name, id string) {
		name, value, _ := strings.Cut(name, "_")
		found(name, stored{value, id})
	}
	return []*objectKind{
		{
			name: "instance", objects: 2,
			call: func(x write) call {
				return x.onNode("ServiceID", object{"Service": object{"ID": x.name, "Service": x.value}})
			},
			read: func(s *state.State, found func(string, stored)) {
				_, _, all := s.NodeServices(nil, ledgerNode)
				for _, service := range all {
					found(service.ID, stored{value: service.Name})
				}
			},
		},
		{
			name: "check", objects: 1,
			call: func(x write) call {
				return x.onNode("CheckID", object{"Check": object{"CheckID": x.name, "Name": x.value, "Status": "passing"}})
			},
			read: func(s *state.State, found func(string, stored)) {
				_, all := s.NodeChecks(nil, ledgerNode)
				for _, c := range all {
					found(c.CheckID, stored{value: c.Name})
				}
			},
		},
		{
			name: "host", objects: 1,
			call: func(x write) call {
				if x.value == "" {
					return put(mayWriteNodes, "/v1/catalog/deregister", object{"Node": x.old.value})
				}
				return put(mayWriteNodes, "/v1/catalog/register", object{
					"ID": "00000000-0000-4000-d000-0000000000" + x.name[len(x.name)-2:], "Node": x.value, "Address": "10.9.0.6",
					"NodeMeta": object{"object": x.name},
				})
			},
			read: func(s *state.State, found func(string, stored)) {
				_, all := s.Nodes(nil)
				for _, n := range all {
					found(n.Meta["object"], stored{value: n.Name})
				}
			},
		},
		{
			name: "renamed-query", part: "queries", objects: 1,
			call: func(x write) call { return x.query(object{"Name": x.label(), "Service": object{"Service": "none"}}) },
			read: func(s *state.State, found func(string, stored)) {
				_, all := s.Queries().List(nil)
				for _, q := range all {
					split(found, q.Name, q.ID)
				}
			},
		},
		{
			name: "renamed-policy", scope: global, part: "policies", objects: 2, call: byID(mayManageACLs, "/v1/acl/policy"),
			read: func(s *state.State, found func(string, stored)) {
				_, all := s.ACLs(nil).Policies()
				for _, p := range all {
					split(found, p.Name, p.ID)
				}
			},
		},
		{
			name: "renamed-role", scope: global, part: "roles", objects: 2, call: byID(mayManageACLs, "/v1/acl/role"),
			read: func(s *state.State, found func(string, stored)) {
				_, all := s.ACLs(nil).Roles()
				for _, r := range all {
					split(found, r.Name, r.ID)
				}
			},
		},
	}
}

// label returns a name that contains the object's name in the ledger, and its value.
func (x write) label() string { return x.name + "_" + x.value }

// ledgerNode has the ledger's instances and checks.
const ledgerNode = "ledger"

// onNode returns the call for a part of ledgerNode. idField is the field that selects the part in a deregistration.
func (x write) onNode(idField string, registration object) call {
	if x.value == "" {
		return put(mayAll, "/v1/catalog/deregister", object{"Node": ledgerNode, idField: x.name})
	}
	registration["Node"], registration["Address"] = ledgerNode, "10.9.0.6"
	return put(mayAll, "/v1/catalog/register", registration)
}

// startRenames creates the objects of renamedKinds, so that the first round can rename them. It then writes them as startLedger does.
func (w *world) startRenames(ctx context.Context, wg *sync.WaitGroup) {
	entries := w.addEntries(renamedKinds())
	for i, e := range entries {
		x := write{name: e.name, value: fmt.Sprintf("first%d", i)}
		w.await(func() error {
			if contentsOf(w.stateOf(e.dc))[e.name].value != "" { // an earlier attempt has succeeded without a reply
				return nil
			}
			return w.apply(ctx, w.servers(e.dc)[0], e.kind, x)
		})
	}
	synctest.Wait() // for watchCatalog
	all := w.allContents()
	for _, e := range entries {
		e.settled = all[e.dc][e.name]
	}
	for dc := range w.layout.datacenters() {
		usable := writableIn(dc, entries)
		w.repeat(ctx, wg, w.generator(renameStream, int(dc)), renamePause, func(r *rand.Rand) {
			w.write(ctx, pick(r, usable), pick(r, w.all(dc)), r.IntN(5) == 0)
		})
	}
}

// startInstanceRenames registers the IDs of the workload's instances under the names of other services, until ctx is done.
func (w *world) startInstanceRenames(ctx context.Context, wg *sync.WaitGroup, dc model.Datacenter) {
	c := &changer{world: w, ctx: ctx, dc: dc, addresses: (renamedBlock - firstChangeBlock) * 256}
	w.repeat(ctx, wg, w.generator(instanceRenameStream, int(dc)), instanceRenamePause, func(r *rand.Rand) {
		if !w.paused.Load() {
			place := r.IntN(placesPerService) // of web, because the other services often have no instance to rename
			c.registerAs(r, instanceID("web", place), pick(r, []string{"web", "web", "pay", "api", "db"}), place)
		}
	})
}

// startMoves moves the steered nodes under running drains, until ctx is done.
func (w *world) startMoves(ctx context.Context, wg *sync.WaitGroup, dc model.Datacenter) {
	c := &changer{world: w, ctx: ctx, dc: dc}
	w.repeat(ctx, wg, w.generator(moveStream, int(dc)), movePause, c.moveUnderDrain)
}

// moveUnderDrain drains a zone or a rack in which no node is at home, and then moves a node there. The next write of an instance on
// that node moves it back.
func (c *changer) moveUnderDrain(random *rand.Rand) {
	node, drain := steeredNode(c.dc, 1+random.IntN(places(shop)-1)), object{"For": "8s"}
	if random.IntN(2) == 0 {
		drain["Zone"], node["Locality"] = "e", object{"Region": region(c.dc), "Zone": "e"}
	} else {
		drain["NodeMeta"], node["NodeMeta"] = object{"rack": "2"}, object{"rack": "2"}
	}
	if anyone := pick(random, c.all(c.dc)); !c.paused.Load() {
		c.put(anyone, "/v1/drain", drain)
		c.put(anyone, "/v1/catalog/register", node)
	}
}
