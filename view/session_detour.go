package view

// Detour describes the relays between a server and a remote datacenter. The zero value is a direct connection.
//
// A server that subscribes at a relay names a limit for the relay's own Detour, and counts one relay more than that for
// itself. Its session ends when the relay's does. The count therefore falls along every chain, so relays form no loops.
type Detour struct {
	Relays int  `cbor:",omitempty"`
	Lossy  bool `cbor:",omitempty"` // one of them runs release 0.2.0 or earlier, and drops drains and traffic policies
}

// within reports whether d keeps a subscriber's limit.
func (d Detour) within(limit Detour) bool {
	return d.Relays <= limit.Relays && (limit.Lossy || !d.Lossy)
}

// Detour returns the detour of a session with p.
func (p Peer) Detour() Detour {
	if !p.Relayed {
		return Detour{}
	}
	return Detour{Relays: p.Limit.Relays + 1, Lossy: p.Limit.Lossy || !p.Full}
}
