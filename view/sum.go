package view

import (
	"crypto/sha256"
	"encoding/binary"
)

// sum returns a fingerprint of the service's instances and whether it has rules. Hashing keys and
// ModifyIndexes suffices, because they determine a record's content within a cluster epoch. It
// returns 0 if s is nil or any instance lacks a ModifyIndex.
func (s *Service) sum() uint64 {
	if s == nil {
		return 0
	}
	h := sha256.New()
	if s.Rules != nil {
		h.Write([]byte{0})
	}
	var b []byte
	for _, i := range s.Instances {
		if i.Service.ModifyIndex == 0 {
			return 0
		}
		b = appendVersion(b[:0], i.Node.Name, i.Node.ModifyIndex)
		b = appendVersion(b, i.Service.ID, i.Service.ModifyIndex)
		b = binary.AppendUvarint(b, uint64(len(i.Checks)))
		for _, c := range i.Checks {
			b = appendVersion(b, c.CheckID, c.ModifyIndex)
		}
		if i.HealthySince != 0 { // release 0.2.0 drops the stamp, so its copy must not match
			b = binary.AppendVarint(b, i.HealthySince)
		}
		if i.DestinationInMaintenance { // it changes no index of the instance
			b = append(b, 1)
		}
		h.Write(b)
	}
	return binary.BigEndian.Uint64(h.Sum(b[:0]))
}

func appendVersion(b []byte, key string, index uint64) []byte {
	b = binary.AppendUvarint(b, uint64(len(key)))
	return binary.AppendUvarint(append(b, key...), index)
}
