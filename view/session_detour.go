package view

// Detour describes the chain of relays between a server and a remote datacenter. The zero value is a direct connection.
//
// A server that subscribes to a relay sends a limit for the relay's own Detour. The server's Detour is then that limit plus one
// relay. The server's session ends when the relay's upstream session ends. The relay count therefore strictly decreases towards the
// remote datacenter, so relays cannot form a loop.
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
