package fastpath

import (
	"hash/maphash"
	"sync/atomic"
)

// Versions keeps change counters for services, nodes and addresses. Names may share a counter,
// which can cause an unnecessary repack but never hides a change.
type Versions struct {
	seed   maphash.Seed
	counts []atomic.Uint32
}

// versionSlots is several times the number of names in a large catalog, so that a change rarely causes a repack of another name.
// The counters span 4 MB, but untouched pages use no memory.
const versionSlots = 1 << 20

func NewVersions() *Versions {
	return &Versions{maphash.MakeSeed(), make([]atomic.Uint32, versionSlots)}
}

// Of returns the index and current value of a name's counter. Call it before reading the
// name's data.
func (s *Versions) Of(source string, kind uint8, name string) (dep, stamp uint32) {
	var h maphash.Hash
	h.SetSeed(s.seed)
	_ = h.WriteByte(kind) // writes to a maphash.Hash never fail
	_, _ = h.WriteString(source)
	_ = h.WriteByte(0)
	_, _ = h.WriteString(name)
	dep = uint32(h.Sum64() % versionSlots)
	return dep, s.counts[dep].Load()
}

// Changed increments a name's counter. Call it after the change has become visible to readers.
func (s *Versions) Changed(source string, kind uint8, name string) {
	dep, _ := s.Of(source, kind, name)
	s.counts[dep].Add(1)
}

// Unchanged reports whether the version recorded in d is still current.
func (s *Versions) Unchanged(d *Dependency) bool { return s.counts[d.Slot].Load() == d.Version }

// Current reports whether all names that e depends on are unchanged since e was packed.
func (s *Versions) Current(e *Entry) bool {
	for _, d := range e.Dependencies() {
		if !s.Unchanged(&d) {
			return false
		}
	}
	return true
}
