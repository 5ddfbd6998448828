package view

// Detour describes the chain of relays between a server and a remote datacenter. The zero value is a direct connection.
//
// Relays cannot form a loop, because the relay count strictly decreases towards the remote datacenter. A subscribing server tells
// the relay how long the relay's chain may be, and counts its own chain as that limit plus one. The relay ends the session when its
// upstream session ends, since its next chain may be longer.
type Detour struct {
	Relays int `cbor:",omitempty"`
}

// within reports whether d satisfies a subscriber's limit.
func (d Detour) within(limit Detour) bool { return d.Relays <= limit.Relays }

// Detour returns the relay chain of a session with p.
func (p Peer) Detour() Detour {
	if !p.Relayed {
		return Detour{}
	}
	return Detour{Relays: p.Limit.Relays + 1}
}
