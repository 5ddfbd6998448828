package view

// Detour describes the chain of relays between a server and a remote datacenter. The zero value is a direct connection.
//
// Relays cannot form a loop, because the relay count strictly decreases towards the remote datacenter. A subscribing server tells
// the relay how long the relay's chain may be, and counts its own chain as that limit plus one. The relay ends the session when its
// upstream session ends, since its next chain may be longer.
//
// This release opens no session at a server of release 0.2.0. Lossy remains because release 0.4.0 still does: as a relay it may offer
// a lossy chain, and as a subscriber it sends Lossy in its limit.
type Detour struct {
	Relays int  `cbor:",omitempty"`
	Lossy  bool `cbor:",omitempty"` // a relay runs release 0.2.0 or earlier, which drops drains and traffic policies
}

// within reports whether d satisfies a subscriber's limit.
func (d Detour) within(limit Detour) bool {
	return d.Relays <= limit.Relays && (limit.Lossy || !d.Lossy)
}

// Detour returns the relay chain of a session with p.
func (p Peer) Detour() Detour {
	if !p.Relayed {
		return Detour{}
	}
	return Detour{Relays: p.Limit.Relays + 1, Lossy: p.Limit.Lossy || !p.Full}
}
