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

// Digest summarizes a set of objects. For each object it holds a hash of the key and a hash of the content, 16 bytes in all.
type Digest []byte

const (
	digestEntry = 16
	// maxDigest keeps a Record below the size limit of a raft command. It is enough for 196,608 objects.
	maxDigest = 3 << 20
)

// NewDigest encodes a map from key hashes to content hashes. It returns nil if the entries exceed maxDigest.
func NewDigest(sums map[Sum]Sum) Digest {
	if len(sums)*digestEntry > maxDigest {
		return nil
	}
	entries := make([][]byte, 0, len(sums))
	for key, content := range sums {
		entries = append(entries, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(key)), uint64(content)))
	}
	slices.SortFunc(entries, bytes.Compare)
	// The leading zero entry distinguishes an empty set from a missing digest.
	return append(make(Digest, digestEntry), slices.Concat(entries...)...)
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
