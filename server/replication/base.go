package replication

import (
	"maps"

	"consul.internal/model/dnszone"
	"consul.internal/model/promotion"
)

// baseSums is a decoded promotion.Record.Base, which describes a datacenter's objects at its promotion. It is nil if there is no
// digest.
//
// Most entries map an object's key (see objects.byKey) to the hash of its content. The entries under zoneIndexKey, sourceKey and
// earlierZonesKey are metadata instead. They share the map because the stored format has no other field for them. A comparison
// never takes them for objects, because it looks up only the keys of objects that exist.
type baseSums map[promotion.Sum]promotion.Sum

func zoneIndexKey(name string) promotion.Sum {
	return promotion.SumOf([]byte("dns-zone-index " + name))
}

func sourceKey() promotion.Sum       { return promotion.SumOf([]byte("source-cluster")) }
func earlierZonesKey() promotion.Sum { return promotion.SumOf([]byte("earlier-zones")) }

// zoneIndex returns the ModifyIndex that a DNS zone had at the promotion, or 0 if the zone is not listed.
func (b baseSums) zoneIndex(name string) uint64 { return uint64(b[zoneIndexKey(name)]) }

// copiedFromOther reports whether the promoted datacenter is known to have replicated from a cluster other than the given one.
func (b baseSums) copiedFromOther(cluster string) bool {
	source, known := b[sourceKey()]
	return known && source != promotion.SumOf([]byte(cluster))
}

// hasEarlierZones reports whether the datacenter was promoted before it had copied the DNS zones of its last primary. The zone
// indexes then say nothing about that primary's writes.
func (b baseSums) hasEarlierZones() bool { return b[earlierZonesKey()] != 0 }

// digest returns the Base for a promotion of the local datacenter. source is the ID of the cluster that the local objects came
// from, or "" if unknown.
func (s *Replicator) digest(source string) promotion.Digest {
	all := map[promotion.Sum]object{}
	for _, kind := range s.copiedKinds() {
		maps.Copy(all, s.ownObjects(kind).byKey())
	}
	sums := make(baseSums, len(all))
	for key, o := range all {
		sums[key] = o.content
		if z, ok := o.value.(dnszone.Info); ok {
			sums[zoneIndexKey(z.Name)] = promotion.Sum(z.ModifyIndex)
		}
	}
	if source != "" {
		sums[sourceKey()] = promotion.SumOf([]byte(source))
	}
	if s.replica().EarlierZones {
		sums[earlierZonesKey()] = 1
	}
	return promotion.NewDigest(sums)
}

// isRebuiltSince reports whether this cluster was restored from a backup and is not the cluster that the new primary replicated
// from. If so, the two clusters have used the same raft indexes for different writes, and indexes cannot show which records the new
// primary has.
func (s *Replicator) isRebuiltSince(base baseSums) bool {
	c := s.Store.State().Cluster()
	return c.Origin != "" && base.copiedFromOther(c.ID)
}
