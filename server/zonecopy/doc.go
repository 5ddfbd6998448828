// Package zonecopy copies secondary DNS zones from their primary name servers.
//
// A Copier runs on the leader of the primary datacenter, with one worker per zone. A worker asks the primary name servers for their
// serial when an SOA timer fires or a NOTIFY arrives, and fetches a newer version by IXFR or AXFR. All messages go over TCP. State
// that must survive a leader change is stored in the zone's dnszone.CopyStatus.
package zonecopy
