package view

import (
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

// sum returns a fingerprint of the service's instances and of whether it has rules. It returns 0 if s is nil or any instance lacks
// a ModifyIndex.
//
// Within a cluster epoch, a key and a ModifyIndex normally determine a record's content. But indexes are reused if the servers'
// disks are rolled back, so the fingerprint also covers the fields that DNS answers depend on.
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
		b = appendAnswer(b, i)
		b = binary.AppendUvarint(b, uint64(len(i.Checks)))
		for _, c := range i.Checks {
			b = appendTexts(appendVersion(b, c.CheckID, c.ModifyIndex), string(c.Status))
		}
		if i.HealthySince != 0 { // release 0.2.0 drops HealthySince, so a copy from that release must not match
			b = binary.AppendVarint(b, i.HealthySince)
		}
		if i.DestinationInMaintenance { // this flag changes without raising any ModifyIndex of the instance
			b = append(b, 1)
		}
		h.Write(b)
	}
	return binary.BigEndian.Uint64(h.Sum(b[:0]))
}

// appendAnswer appends the node and service fields that appear in a DNS answer or decide whether the instance is selected.
func appendAnswer(b []byte, i *catalog.Instance) []byte {
	s, at := i.Service, i.Locality()
	b = appendTexts(b, i.Node.Address, s.Address, at.Region, at.Zone)
	for _, n := range [...]int{s.Port, s.Weights.Passing, s.Weights.Warning, len(s.Tags), len(s.Ports)} {
		b = binary.AppendVarint(b, int64(n))
	}
	b = appendTexts(b, s.Tags...)
	for _, p := range s.Ports {
		b = appendVersion(b, p.Name, uint64(p.Port))
	}
	for _, m := range [...]map[string]string{i.Node.TaggedAddresses, i.Node.Meta, s.Meta} {
		b = appendMap(b, m, func(b []byte, v string) []byte { return appendTexts(b, v) })
	}
	return appendMap(b, s.TaggedAddresses, func(b []byte, a catalog.ServiceAddress) []byte {
		return appendVersion(b, a.Address, uint64(a.Port))
	})
}

// appendMap appends the sum of the checksums of m's entries, which does not depend on their order.
func appendMap[V any](b []byte, m map[string]V, appendValue func([]byte, V) []byte) []byte {
	var sum uint64
	end := len(b)
	for k, v := range m {
		b = appendValue(appendTexts(b[:end], k), v)
		sum += uint64(crc32.ChecksumIEEE(b[end:]))
	}
	return binary.AppendUvarint(b[:end], sum)
}

func appendVersion(b []byte, key string, index uint64) []byte {
	return binary.AppendUvarint(appendTexts(b, key), index)
}

func appendTexts(b []byte, texts ...string) []byte {
	for _, t := range texts {
		b = append(binary.AppendUvarint(b, uint64(len(t))), t...)
	}
	return b
}

// unchanged returns the changes for a subscriber whose fingerprint matches. Only the rules are resent, because the fingerprint does
// not cover their content.
func (s *Service) unchanged() []changefeed.Change {
	if s.Rules == nil {
		return nil
	}
	return []changefeed.Change{s.rulesChange()}
}
