package authdns

import (
	"encoding/binary"
	"net/netip"

	"consul.internal/model/catalog"
	"consul.internal/model/clientnet"
	"consul.internal/steer"
)

// Agent identifies this agent and its locality. Clients that Zone.Networks does not list are assumed to be on the
// agent's node.
type Agent struct {
	Node, ID string
	Locality catalog.Locality
}

// Networks returns the networks of Settings.ClientLocalities and Options.EntryNetworks.
func (z *Zone) Networks() *clientnet.Table { return z.networks }

func halves(a netip.Addr) (high, low uint64) {
	b := a.As16()
	return binary.BigEndian.Uint64(b[:8]), binary.BigEndian.Uint64(b[8:])
}

// ClientAt returns the location of a client address: that of its network, or else the agent's node and locality.
func (z *Zone) ClientAt(client netip.Addr) steer.Client {
	if p := z.networks.Find(client); p.Number != 0 {
		return steer.Client{Datacenter: z.opt.Datacenter, Locality: p.Locality}
	}
	return steer.Client{Datacenter: z.opt.Datacenter, Node: z.opt.Agent.Node, Locality: z.opt.Agent.Locality}
}

// ClientKey returns the hash by which sticky traffic policies identify a client. It hashes the client's address, or the agent's
// node ID if that address is loopback or unknown. It does not allocate.
func (z *Zone) ClientKey(client netip.Addr) uint64 {
	if !client.IsValid() || client.IsLoopback() {
		return z.agentKey
	}
	high, low := halves(client)
	return steer.Mix(steer.Mix(high) ^ low)
}
