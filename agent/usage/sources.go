package usage

import (
	"encoding/binary"
	"net/netip"
	"sync"
	"sync/atomic"

	"consul.internal/model/lookups"
)

// sources holds the most recent addresses that have asked for a name.
type sources struct {
	// replacing is held to give a slot to another address, and to read the slots. A lookup never waits for it.
	replacing sync.Mutex
	slots     [lookups.MaxSources]slot
	others    atomic.Uint32 // the last lookup from an address that has no slot
}

type slot struct {
	high, low atomic.Uint64
	way, last atomic.Uint32
}

// source is the content of a slot.
type source struct {
	Addr netip.Addr
	Way  lookups.Way
	Last stamp
}

// address is a netip.Addr without its zone, which is quicker to compare.
type address struct{ high, low uint64 }

func addressOf(a netip.Addr) address {
	bytes := a.As16()
	return address{binary.BigEndian.Uint64(bytes[:8]), binary.BigEndian.Uint64(bytes[8:])}
}

func (s *sources) add(from address, way lookups.Way, now stamp) {
	oldest := &s.slots[0]
	for i := range s.slots {
		at := &s.slots[i]
		if at.low.Load() == from.low && at.high.Load() == from.high && at.way.Load() == uint32(way) {
			raise(&at.last, now)
			return
		}
		if at.last.Load() < oldest.last.Load() {
			oldest = at
		}
	}
	if oldest.last.Load() >= now || !s.replacing.TryLock() {
		raise(&s.others, now)
		return
	}
	defer s.replacing.Unlock()
	oldest.high.Store(from.high)
	oldest.low.Store(from.low)
	oldest.way.Store(uint32(way))
	raise(&s.others, oldest.last.Swap(now))
}

// since returns the addresses that have asked since a time. s may be nil.
func (s *sources) since(first stamp) (list []source, others stamp) {
	if s == nil {
		return nil, 0
	}
	s.replacing.Lock()
	defer s.replacing.Unlock()
	for i := range s.slots {
		if at := &s.slots[i]; at.last.Load() >= first {
			var bytes [16]byte
			binary.BigEndian.PutUint64(bytes[:8], at.high.Load())
			binary.BigEndian.PutUint64(bytes[8:], at.low.Load())
			list = append(list, source{netip.AddrFrom16(bytes).Unmap(), lookups.Way(at.way.Load()), at.last.Load()})
		}
	}
	return list, s.others.Load()
}
