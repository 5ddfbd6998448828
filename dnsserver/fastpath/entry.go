package fastpath

import (
	"bytes"
	"time"
	"unsafe"

	"consul.internal/internal/fault"
)

// Dependency describes one name lookup that was used to build a packed answer.
type Dependency struct {
	Stamp   uint64 // the state of the datacenter before the lookup
	Slot    uint32 // index of the counter in Versions that tracks the name
	Version uint32 // the counter's value before the lookup
	Source  uint16 // identifies what Stamp describes: a datacenter, or the list of datacenters
	Absent  bool   // the name was not found
}

// Validity records what a packed answer depends on, so that outdated answers can be detected.
type Validity struct {
	Dependencies []Dependency
	Expires      time.Duration // when the answer must be packed again, on a clock of the caller's choice
	Row          uint32        // where the caller records the lookups of the answer
	Watched      uint64        // the caller's key for the name, or 0
}

// Entry is a query with its packed answer. It is immutable.
//
// The struct is the header of a single memory block that also contains the dependencies, the key
// and the answer, so looking up an entry that is not in the CPU cache stalls on memory only once.
type Entry struct {
	hash    uint64
	watched uint64
	expires time.Duration
	size    uint32 // size of the whole block in bytes
	keyAt   uint16 // offset of the key, which follows the dependencies
	keyLen  uint16
	row     uint32
}

const (
	headSize       = int(unsafe.Sizeof(Entry{}))
	dependencySize = int(unsafe.Sizeof(Dependency{}))
	word           = 8
	// maxEntry is far above the size of the largest answer; anything larger is a bug.
	maxEntry = 1 << 20
)

// newEntry allocates the block and copies its parts.
func newEntry(hash uint64, key, answer []byte, m Validity) (*Entry, error) {
	keyAt := headSize + len(m.Dependencies)*dependencySize
	size := keyAt + len(key) + len(answer)
	if size > maxEntry || max(keyAt, len(key)) > maxField {
		return nil, fault.Newf(fault.Invalid,
			"a DNS answer of %d bytes is too large to be cached in encoded form; it is built for each query instead", len(answer))
	}
	block := make([]uint64, (size+word-1)/word) // pointer-free and suitably aligned for Entry
	e := (*Entry)(unsafe.Pointer(unsafe.SliceData(block)))
	*e = Entry{hash: hash, watched: m.Watched, expires: m.Expires, size: uint32(size), keyAt: uint16(keyAt), keyLen: uint16(len(key)), row: m.Row}
	copy(e.Dependencies(), m.Dependencies)
	copy(e.key(), key)
	copy(e.Answer(), answer)
	return e, nil
}

func (e *Entry) block() []byte { return unsafe.Slice((*byte)(unsafe.Pointer(e)), e.size) }

func (e *Entry) key() []byte { return e.block()[e.keyAt:][:e.keyLen] }

func (e *Entry) Answer() Answer { return e.block()[int(e.keyAt)+int(e.keyLen):] }

// Dependencies returns the lookups that were used to build the answer. The caller must not modify them.
func (e *Entry) Dependencies() []Dependency {
	if int(e.keyAt) == headSize {
		return nil
	}
	return unsafe.Slice((*Dependency)(unsafe.Add(unsafe.Pointer(e), headSize)), (int(e.keyAt)-headSize)/dependencySize)
}

// Expires returns when the answer must be packed again, on the clock of Validity.Expires.
func (e *Entry) Expires() time.Duration { return e.expires }

// Watched returns Validity.Watched.
func (e *Entry) Watched() uint64 { return e.watched }

// Row returns Validity.Row.
func (e *Entry) Row() uint32 { return e.row }

func (e *Entry) matches(hash uint64, key []byte) bool {
	return e.hash == hash && int(e.keyLen) == len(key) && bytes.Equal(e.key(), key)
}
