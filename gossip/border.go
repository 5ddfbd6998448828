package gossip

import (
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// Border translates the gossip on links between a hub and its branches, which have different keys. A message crosses such a link in
// plain text, inside TLS. The hub also filters it; see branchFilter.
type Border struct {
	pool   *Pool
	keys   *verifier
	deps   BorderDeps
	local  Member
	latest atomic.Pointer[lamportTimes]
	spread spreadLog

	filtersMu sync.Mutex
	filters   map[string]*branchFilter // by datacenter
}

type BorderDeps struct {
	IsBranch func(datacenter string) bool
	// UsedOutside reports whether a node ID is used by a server outside the given datacenter.
	UsedOutside func(datacenter, id string) bool
	// Send sends a packet to a member, which may be this server. It must not block.
	Send func(to netip.AddrPort, packet []byte)
}

// Neighbor is the server at the other end of a link.
type Neighbor struct {
	Datacenter string
	Addr       netip.AddrPort
}

// NewBorder returns the Border of an open pool, or nil if the pool has no keys.
func (p *Pool) NewBorder(deps BorderDeps) *Border {
	if p.transport.verifier == nil {
		return nil
	}
	return &Border{pool: p, keys: p.transport.verifier, deps: deps, local: p.Local(), filters: map[string]*branchFilter{}}
}

// Export converts a gossip packet into a message for a link. It returns nil if there is nothing to send.
func (b *Border) Export(to Neighbor, packet []byte) []byte {
	plain, err := b.keys.decryptPacket(packet)
	if err != nil {
		return nil
	}
	msg := plain[len(b.keys.header):]
	if f := b.filter(to.Datacenter); f != nil {
		return f.exportPacket(msg)
	}
	return msg
}

// Import converts a message from a link into a gossip packet. It returns nil if there is nothing to deliver.
func (b *Border) Import(from Neighbor, msg []byte) []byte {
	if f := b.filter(from.Datacenter); f != nil {
		msg = f.importPacket(from, msg)
	}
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

// send sends a message to a member that may differ from the recipient of the packet that triggered the message.
func (b *Border) send(to netip.AddrPort, msg []byte) {
	if packet := b.seal(msg); packet != nil {
		b.deps.Send(to, packet)
	}
}

// filter returns the filter of a branch, or nil for any other datacenter. The ledger bounds the number of branches.
func (b *Border) filter(datacenter string) *branchFilter {
	if !b.deps.IsBranch(datacenter) {
		return nil
	}
	b.filtersMu.Lock()
	defer b.filtersMu.Unlock()
	if b.filters[datacenter] == nil {
		b.filters[datacenter] = &branchFilter{
			Border: b, datacenter: datacenter, reading: make(chan struct{}, maxBranchStreams), names: map[string]time.Time{},
		}
	}
	return b.filters[datacenter]
}

// maxClockStep is how far branches can advance a Lamport clock in a second.
// It is far below the 512 steps after which serf considers an event too old.
const maxClockStep = 64

// lamportTimes are the latest Lamport times that a branch may use.
type lamportTimes struct {
	members, events uint64
	expires         time.Time
}

// latestTimes returns the current limits. They stay below maxLeap, because a starting member would refuse all later times.
func (b *Border) latestTimes() *lamportTimes {
	if t := b.latest.Load(); t != nil && time.Now().Before(t.expires) {
		return t
	}
	stats := b.pool.serf.Stats()
	limit := func(clock string) uint64 {
		now, _ := strconv.ParseUint(stats[clock], 10, 64) // serf shows its clocks only as text
		return min(now+maxClockStep, maxLeap/2)
	}
	t := &lamportTimes{limit("member_time"), limit("event_time"), time.Now().Add(time.Second)}
	b.latest.Store(t)
	return t
}
