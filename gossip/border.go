package gossip

import (
	"net/netip"
	"slices"
)

// Border translates the gossip on links between a hub and its branches, which have different keys. A message crosses such a link in
// plain text, inside TLS.
type Border struct {
	pool *Pool
	keys *verifier
}

// Neighbor is the server at the other end of a link.
type Neighbor struct {
	Datacenter string
	Addr       netip.AddrPort
	Branch     bool
}

// NewBorder returns the Border of an open pool, or nil if the pool has no keys.
func (p *Pool) NewBorder() *Border {
	if p.transport.verifier == nil {
		return nil
	}
	return &Border{pool: p, keys: p.transport.verifier}
}

// Export turns a packet of the pool into a message for a link. It returns nil if there is nothing to send.
func (b *Border) Export(to Neighbor, packet []byte) []byte {
	plain, err := b.keys.decryptPacket(packet)
	if err != nil {
		return nil
	}
	msg := plain[len(b.keys.header):]
	return msg
}

// Import turns a message from a link into a packet of the pool. It returns nil if there is nothing to deliver.
func (b *Border) Import(from Neighbor, msg []byte) []byte {
	return b.seal(msg)
}

// seal returns the encrypted packet for a message, or nil if the message is empty or too large.
func (b *Border) seal(msg []byte) []byte {
	gcm, err := newGCM(b.keys.keys.GetPrimaryKey())
	if err != nil || len(msg) == 0 || len(b.keys.header)+payloadOverhead+len(msg) > maxPacket {
		return nil
	}
	return gcm.Seal(slices.Concat(b.keys.header, []byte{payloadVersion}), nil, msg, []byte(b.keys.label))
}
