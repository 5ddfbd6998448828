package promotion

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"
)

// Sum is a short hash. The zero value means that an object does not exist.
type Sum uint64

// SumOf hashes the key or the content of an object.
func SumOf(data []byte) Sum {
	sum := sha256.Sum256(data)
	return Sum(binary.BigEndian.Uint64(sum[:]) | 1)
}

// Digest has the sums of the key and the content of each object in a set, in 16 bytes an object.
type Digest []byte

const (
	digestEntry = 16
	// maxDigest keeps a Record below the size of a raft command. It is enough for 196,608 objects.
	maxDigest = 3 << 20
)

// NewDigest encodes the sums of contents by the sums of their keys. It returns nil if they are too many.
func NewDigest(sums map[Sum]Sum) Digest {
	if len(sums)*digestEntry > maxDigest {
		return nil
	}
	entries := make([][]byte, 0, len(sums))
	for key, content := range sums {
		entries = append(entries, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(key)), uint64(content)))
	}
	slices.SortFunc(entries, bytes.Compare)
	return append(make(Digest, digestEntry), slices.Concat(entries...)...) // the zero entry tells an empty set from no digest
}

// Sums decodes d. It returns nil if there is no digest.
func (d Digest) Sums() map[Sum]Sum {
	if len(d) == 0 {
		return nil
	}
	sums := map[Sum]Sum{}
	for ; len(d) >= digestEntry; d = d[digestEntry:] {
		sums[Sum(binary.BigEndian.Uint64(d))] = Sum(binary.BigEndian.Uint64(d[digestEntry/2:]))
	}
	return sums
}
