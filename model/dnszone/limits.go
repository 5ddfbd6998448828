package dnszone

import "consul.internal/internal/fault"

// Limits on users' zones. Every agent may have to keep all zones in memory.
const (
	MaxZones       = 1000
	MaxZoneRecords = 100_000
	MaxRecords     = 200_000
	MaxBytes       = 48 << 20 // the Size of all zones
	MaxSetBytes    = 60_000   // the Size of a set, which must fit into one message
	MaxNameSets    = 256      // sets of one name, over all types and datacenters
	MaxTTL         = 1<<31 - 1
)

// CheckLimits returns an error if storing next, a new or changed zone, would exceed a limit. A change that does not increase any size
// always passes.
func CheckLimits(all []*Zone, next *Zone) error {
	zones, records, bytes, old := 1, next.records, next.bytes, new(Zone)
	for _, z := range all {
		if z.Name == next.Name {
			old = z
			continue
		}
		zones, records, bytes = zones+1, records+z.records, bytes+z.bytes
	}
	for _, limit := range []struct {
		name       string
		have, most int
		grows      bool
	}{
		{"DNS zones", zones, MaxZones, old.Name == ""},
		{"records in one DNS zone", next.records, MaxZoneRecords, next.records > old.records},
		{"records in all DNS zones", records, MaxRecords, next.records > old.records},
		{"bytes in all DNS zones", bytes, MaxBytes, next.bytes > old.bytes},
	} {
		if limit.grows && limit.have > limit.most {
			return fault.Newf(fault.Invalid, "DNS zone %s: the limit on %s is %d, and this change would make %d; delete some first",
				Display(next.Name), limit.name, limit.most, limit.have)
		}
	}
	return nil
}
