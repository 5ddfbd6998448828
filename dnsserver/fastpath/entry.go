package fastpath

import (
	"bytes"
	"unsafe"

	"consul.internal/internal/fault"
)

// Validity records what a packed answer depends on, so that outdated answers can be detected.
type Validity struct {
	Slot       uint32 // index of the counter in Versions that tracks the answer's data
	Version    uint32 // the counter's value when the answer was built
	Datacenter uint8  // index of the datacenter that supplied the data
	Session    uint64 // view session that supplied the data
	Expires    int64  // Unix time at which the view must be consulted again; 0 means never
}

// Entry is a query with its packed answer. It is immutable.
//
// The struct is the header of a single memory block that also contains the key and the answer,
// so looking up an entry that is not in the CPU cache stalls on memory only once.
type Entry struct {
	hash     uint64
	validity Validity
	size     uint32 // size of the whole block in bytes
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
		return nil, fault.Newf(fault.Invalid,
			"a DNS answer of %d bytes is too large to be cached in encoded form; it is built for each query instead", len(answer))
	}
	block := make([]uint64, (size+word-1)/word) // pointer-free and suitably aligned for Entry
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

// Validity returns the conditions under which the entry's answer may still be served.
func (e *Entry) Validity() Validity { return e.validity }

func (e *Entry) matches(hash uint64, key []byte) bool {
	return e.hash == hash && int(e.keyLen) == len(key) && bytes.Equal(e.key(), key)
}
