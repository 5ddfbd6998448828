package fastpath

import (
	"bytes"
	"unsafe"

	"consul.internal/internal/fault"
)

// Validity says when an answer becomes outdated.
type Validity struct {
	Slot       uint32 // index of the version that changes with the answer's data
	Version    uint32 // its value when the answer was made
	Datacenter uint8  // number of the datacenter that the data is from
	Session    uint64 // session of the view that the data is from
	Expires    int64  // when the view must be asked again, in seconds since 1970; 0 means never
}

// Entry is a query with its packed answer. It is immutable.
//
// It is the header of a memory block that also has the key and the answer. A lookup therefore
// waits for memory only once if the entry is not in the CPU's cache.
type Entry struct {
	hash     uint64
	validity Validity
	size     uint32 // of the whole block
	keyLen   uint16
}

const (
	headSize = int(unsafe.Sizeof(Entry{}))
	word     = 8
	// maxEntry is far above the size of the largest answer; anything larger is a bug.
	maxEntry = 1 << 20
)

// newEntry allocates the block and copies key and answer.
func newEntry(hash uint64, key, answer []byte, m Validity) (*Entry, error) {
	size := headSize + len(key) + len(answer)
	if size > maxEntry || len(key) > 1<<16-1 {
		return nil, fault.Newf(fault.Invalid, "a DNS answer of %d bytes is too large to be cached in encoded form; it is built for each query instead", len(answer))
	}
	block := make([]uint64, (size+word-1)/word) // without pointers, and aligned for Entry
	e := (*Entry)(unsafe.Pointer(unsafe.SliceData(block)))
	e.hash, e.validity, e.size, e.keyLen = hash, m, uint32(size), uint16(len(key))
	b := e.block()
	copy(b[headSize:], key)
	copy(b[headSize+len(key):], answer)
	return e, nil
}

func (e *Entry) block() []byte { return unsafe.Slice((*byte)(unsafe.Pointer(e)), e.size) }

func (e *Entry) key() []byte { return e.block()[headSize : headSize+int(e.keyLen)] }

// Answer returns the packed answer.
func (e *Entry) Answer() []byte { return e.block()[headSize+int(e.keyLen):] }

// Validity returns the validity of the answer.
func (e *Entry) Validity() Validity { return e.validity }

func (e *Entry) matches(hash uint64, key []byte) bool {
	return e.hash == hash && int(e.keyLen) == len(key) && bytes.Equal(e.key(), key)
}
