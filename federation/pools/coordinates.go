package pools

import (
	"strings"

	"consul.internal/gossip"
	"consul.internal/lan"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/wan"
)

// Coordinates implements server.Pools. It returns the WAN coordinates of all live servers or,
// without a WAN pool, the LAN coordinates of the local ones.
func (p *Pools) Coordinates() []rpc.CoordinateDatacenter {
	if w := p.wan.Load(); w != nil {
		return wanCoordinates(w, p.self.ID)
	}
	out := rpc.CoordinateDatacenter{Datacenter: p.self.Datacenter, AreaID: rpc.AreaWAN}
	if pool := p.lan.Load(); pool != nil {
		out.Coordinates = lanCoordinates(pool, p.self.ID)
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
		if m.Server == nil || m.Status != gossip.StatusAlive || pool.IsDuplicate(m.Server) {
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
