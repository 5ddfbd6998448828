// Package zonecopy copies secondary zones from their primaries.
//
// A Copier runs on the leader of the primary datacenter, and has one follower for each zone. A follower asks the primaries for
// their serial by the timers of the SOA record and after a NOTIFY, and fetches a newer version by IXFR or AXFR. All messages go
// over TCP. What a new leader must know is in the zone's dnszone.CopyStatus.
package zonecopy
