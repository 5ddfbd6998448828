package limit

import (
	"hash/maphash"
	"net/netip"
	"sync/atomic"
	"time"
)

// UnknownNames counts the distinct nonexistent names that each network queries per second.
// Repeats are not counted, so a client retrying one wrong name is not mistaken for a client
// guessing names.
type UnknownNames struct {
	seed     maphash.Seed
	sketches [networks]sketch
}

// sketch estimates the number of distinct names by hashing each name to one bit. The head field
// is laid out like a Rates slot, and its count is the number of bits set.
type sketch struct {
	head atomic.Uint64
	bits [sketchBits / 64]atomic.Uint64
}

const (
	// networks is the number of sketches, 270 KB in total. If two networks collide in a sketch,
	// only the network seen first in each second is counted.
	networks = 512
	// sketchBits is the size of a sketch. With maxMarks names, about one name in nine collides with an earlier name and is not
	// counted. A client can exceed the limit by that fraction.
	sketchBits = 4096
	maxMarks   = sketchBits / 4
)

// NewUnknownNames returns an empty UnknownNames with a random hash seed.
func NewUnknownNames() *UnknownNames { return &UnknownNames{seed: maphash.MakeSeed()} }

// Take records a query for a nonexistent name, which must be case-folded. It reports false if
// the network's estimated count for the current second has already reached limit.
func (u *UnknownNames) Take(network netip.Addr, name []byte, limit int, now time.Time) bool {
	a := network.As16()
	key := maphash.Bytes(u.seed, a[:])
	s := &u.sketches[key%networks]
	mine := key>>(countBits+secondBits)<<secondBits | uint64(now.Unix())&secondMask
	was := s.head.Load()
	if was>>countBits != mine {
		if was>>countBits&secondMask == mine&secondMask {
			return true // another network uses the sketch in this second
		}
		if !s.head.CompareAndSwap(was, mine<<countBits) {
			return true // another goroutine is resetting the sketch
		}
		for i := range s.bits {
			s.bits[i].Store(0)
		}
		was = mine << countBits
	}
	// For large limits, only one name in 2^skip is counted.
	skip := 0
	for limit>>skip > maxMarks {
		skip++
	}
	if was&countMask >= uint64(max(limit>>skip, 1)) {
		return false
	}
	h := maphash.Bytes(u.seed, name)
	if h&(1<<skip-1) != 0 {
		return true
	}
	bit := h >> 32 % sketchBits
	if mark := uint64(1) << (bit % 64); s.bits[bit/64].Or(mark)&mark == 0 {
		s.head.Add(1)
	}
	return true
}
