package daemon

import (
	"context"
	"slices"
	"strings"

	"consul.internal/gossip"
	"consul.internal/internal/fault"
	"consul.internal/lan"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/wan"
)

// poolOperations performs the operations that need the gossip pools.
type poolOperations struct{ p *pools }

var _ server.Pools = poolOperations{}

// Operations returns an adapter that implements server.Pools.
func (p *pools) Operations() poolOperations { return poolOperations{p} }

// Keyring implements server.Pools.
func (o poolOperations) Keyring(ctx context.Context, in *rpc.KeyringRequest) []rpc.KeyringPool {
	if in.Op == rpc.KeyringRemove {
		if refusal := o.checkRemoval(ctx, in); refusal != nil {
			return refusal
		}
	}
	op := map[rpc.KeyringOp]gossip.KeyOp{
		rpc.KeyringList: gossip.ListKeys, rpc.KeyringInstall: gossip.InstallKey,
		rpc.KeyringUse: gossip.UseKey, rpc.KeyringRemove: gossip.RemoveKey,
	}[in.Op]
	var out []rpc.KeyringPool
	ask := func(pool keyed, isWAN bool) {
		one := rpc.KeyringPool{Datacenter: o.p.cfg.Node.Datacenter, WAN: isWAN}
		res, err := pool.Keyring(ctx, op, in.Key, in.RelayFactor)
		one.Keys, one.PrimaryKeys, one.Messages, one.NumNodes = res.Keys, res.PrimaryKeys, res.Messages, res.NumNodes
		if err != nil {
			one.Error = err.Error()
		}
		out = append(out, one)
	}
	if w := o.p.wan.Load(); w != nil && !in.LocalOnly {
		ask(w, true)
	}
	if pool := o.p.lan.Load(); pool != nil {
		ask(pool, false)
	}
	return out
}

// checkRemoval returns nil if the key can be removed safely, or else the refusal from the first
// pool that still needs it.
func (o poolOperations) checkRemoval(ctx context.Context, in *rpc.KeyringRequest) []rpc.KeyringPool {
	answer := rpc.KeyringPool{Datacenter: o.p.cfg.Node.Datacenter}
	var err error
	if pool := o.p.lan.Load(); pool != nil {
		answer.Messages, err = pool.CheckRemoval(ctx, in.Key, in.RelayFactor)
	}
	if w := o.p.wan.Load(); err == nil && w != nil && !in.LocalOnly {
		answer.WAN = true
		answer.Messages, err = w.CheckRemoval(ctx, in.Key, in.RelayFactor)
	}
	if err == nil {
		return nil
	}
	answer.Error = err.Error()
	return []rpc.KeyringPool{answer}
}

// keyed is the keyring interface shared by the LAN and WAN pools.
type keyed interface {
	Keyring(ctx context.Context, op gossip.KeyOp, key string, relay uint8) (gossip.KeyResult, error)
}

// ForceLeave implements server.Pools.
func (o poolOperations) ForceLeave(_ context.Context, in *rpc.ForceLeaveRequest) error {
	pool, w := o.p.lan.Load(), o.p.wan.Load()
	if pool == nil || in.WAN && w == nil {
		return fault.Newf(fault.Unavailable, "this agent is starting and has not opened its gossip pool yet; try again in a few seconds")
	}
	known := func(members []lan.Member, name string) bool {
		return slices.ContainsFunc(members, func(m lan.Member) bool { return m.Name == name })
	}
	found := false
	// Remove a server from both pools, unless the request is limited to the WAN pool.
	if !in.WAN && known(pool.Members(), in.Node) {
		found = true
		if err := pool.ForceLeave(in.Node, in.Prune); err != nil {
			return err
		}
	}
	if w != nil {
		for _, name := range []string{in.Node, in.Node + "." + o.p.cfg.Node.Datacenter} {
			if known(w.Members(), name) {
				return w.ForceLeave(name, in.Prune)
			}
		}
	}
	if !found {
		return fault.Newf(fault.NotFound, "agent: No node found with name '%s'", in.Node)
	}
	return nil
}

// Fire implements server.Pools. It broadcasts a user event to the LAN pool.
func (o poolOperations) Fire(name string, payload []byte) error {
	pool := o.p.lan.Load()
	if pool == nil {
		return fault.Newf(fault.Unavailable, "the event was not fired, because this agent is starting; try again in a few seconds")
	}
	return pool.UserEvent(name, payload, false)
}

// Datacenters returns the known datacenters: the local one first, then the rest by distance.
func (o poolOperations) Datacenters() []string { return o.p.serverDatacenters() }

// ForgetDatacenter removes a datacenter permanently.
func (o poolOperations) ForgetDatacenter(dc string) error {
	pool := o.p.wan.Load()
	if pool == nil {
		return fault.Newf(fault.Unavailable, "this server is not in the WAN pool; set ports.serf_wan")
	}
	return pool.RemoveDatacenter(dc)
}

// Coordinates implements server.Pools. It returns the WAN coordinates of all live servers or,
// without a WAN pool, the LAN coordinates of the local ones.
func (o poolOperations) Coordinates() []rpc.CoordinateDatacenter {
	if w := o.p.wan.Load(); w != nil {
		return wanCoordinates(w, o.p.nodeID)
	}
	out := rpc.CoordinateDatacenter{Datacenter: o.p.cfg.Node.Datacenter, AreaID: rpc.AreaWAN}
	if pool := o.p.lan.Load(); pool != nil {
		out.Coordinates = lanCoordinates(pool, o.p.nodeID)
	}
	return []rpc.CoordinateDatacenter{out}
}

// coordinatePool is a pool that knows the coordinates of its members.
type coordinatePool interface {
	Coordinate() (gossip.Coordinate, error)
	CachedCoordinate(name string) (gossip.Coordinate, bool)
}

func coordinateOf(pool coordinatePool, member string, own bool) *catalog.Coordinate {
	at, known := pool.CachedCoordinate(member)
	if own {
		var err error
		at, err = pool.Coordinate()
		known = err == nil
	}
	if !known {
		return nil
	}
	place := catalog.Coordinate(at)
	return &place
}

// wanCoordinates returns the live servers' coordinates grouped by datacenter, nearest first.
func wanCoordinates(pool *wan.Pool, self string) (out []rpc.CoordinateDatacenter) {
	at := map[string]int{}
	for i, dc := range pool.Datacenters() {
		at[dc.Name] = i
		out = append(out, rpc.CoordinateDatacenter{Datacenter: dc.Name, AreaID: rpc.AreaWAN})
	}
	for _, m := range pool.Members() {
		if m.Server == nil || m.Status != gossip.StatusAlive {
			continue
		}
		if i, ok := at[m.Server.Datacenter]; ok {
			if place := coordinateOf(pool, m.Name, m.ID == self); place != nil {
				name := strings.TrimSuffix(m.Name, "."+m.Server.Datacenter) // the node name used in its own datacenter
				out[i].Coordinates = append(out[i].Coordinates, &catalog.NodeCoordinate{Node: name, Coord: place})
			}
		}
	}
	return out
}

// lanCoordinates returns the known coordinates of the live servers in the LAN pool.
func lanCoordinates(pool *lan.Pool, self string) []*catalog.NodeCoordinate {
	var out []*catalog.NodeCoordinate
	for _, sv := range pool.Servers() {
		if place := coordinateOf(pool, sv.Name, sv.ID == self); place != nil && sv.Status == gossip.StatusAlive {
			out = append(out, &catalog.NodeCoordinate{Node: sv.Name, Coord: place})
		}
	}
	return out
}
