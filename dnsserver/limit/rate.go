package limit

import (
	"encoding/binary"
	"hash/maphash"
	"net/netip"
	"sync/atomic"
	"time"
)

// Verdict is the rate limiter's decision about a reply.
type Verdict uint8

// Pass sends the reply. Slip sends a truncated one instead, so that a genuine client retries
// over TCP. Drop sends nothing.
const (
	Pass Verdict = iota
	Slip
	Drop
)

// slip controls how often a reply over the limit is truncated rather than dropped: one in two.
// A truncated reply is as short as its query and therefore useless for amplification.
const slip = 2

// Rates counts replies per second by key. If two keys collide in a slot, only the key seen
// first in each second is counted.
type Rates struct {
	seed  maphash.Seed
	slots [rateSlots]atomic.Uint64
}

const (
	// rateSlots is more than the number of networks that query a server in a second. The slots
	// take 128 KB.
	rateSlots = 1 << 14

	// Each slot packs three fields, from high bits to low: a tag identifying the key, a timestamp
	// in seconds, and the count for that second.
	countBits  = 24
	secondBits = 16
	countMask  = 1<<countBits - 1
	secondMask = 1<<secondBits - 1
)

// NewRates returns an empty Rates with a random hash seed.
func NewRates() *Rates { return &Rates{seed: maphash.MakeSeed()} }

// Key returns the key for a network and a name. It uses a random seed, so that clients cannot
// provoke collisions.
func (r *Rates) Key(network netip.Addr, what []byte) uint64 {
	var b [24]byte
	a := network.As16()
	copy(b[:], a[:])
	binary.LittleEndian.PutUint64(b[16:], maphash.Bytes(r.seed, what))
	return maphash.Bytes(r.seed, b[:])
}

// Take counts a reply for key and returns the verdict, given a limit in replies per second.
func (r *Rates) Take(key uint64, limit int, now time.Time) Verdict {
	slot, mine := r.slot(key, now)
	for {
		was := slot.Load()
		n := was & countMask
		switch {
		case was>>countBits == mine:
		case was>>countBits&secondMask == mine&secondMask:
			return Pass // another key uses the slot in this second
		default:
			n = 0
		}
		if n < countMask && !slot.CompareAndSwap(was, mine<<countBits|(n+1)) {
			continue
		}
		switch over := int(n) - limit; {
		case over < 0:
			return Pass
		case over%slip == 0:
			return Slip
		default:
			return Drop
		}
	}
}

// Exceeded reports whether key has reached limit in the current second, without counting a reply.
func (r *Rates) Exceeded(key uint64, limit int, now time.Time) bool {
	slot, mine := r.slot(key, now)
	was := slot.Load()
	return was>>countBits == mine && int(was&countMask) >= limit
}

// slot returns key's slot and the tag and timestamp bits that mark it as currently owned by key.
func (r *Rates) slot(key uint64, now time.Time) (*atomic.Uint64, uint64) {
	tag := key >> (countBits + secondBits)
	return &r.slots[key%rateSlots], tag<<secondBits | uint64(now.Unix())&secondMask
}

// Network masks an address to the prefix that rate limits treat as one client: /24 for IPv4
// and /56 for IPv6. A client can usually send from any address in its prefix (RFC 6177).
func Network(a netip.Addr) netip.Addr {
	n := 24
	if !a.IsValid() {
		return netip.IPv6Unspecified()
	}
	if a = a.Unmap(); a.Is6() {
		n = 56
	}
	p, _ := a.WithZone("").Prefix(n) // n is valid for the address
	return p.Addr()
}
