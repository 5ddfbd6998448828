// Package capability lists what each release can do.
//
// An agent announces its Level in its gossip tags, and each log command and snapshot carries the level that it needs. A server stops
// at a command above its own level, because it cannot know what it would miss. A leader therefore writes no command above the level
// that all servers share, and omits newer fields (see fsm.Trim).
package capability

// Level orders the capabilities: an agent has all up to its own level. 0 means unknown. The numbers are stored and sent.
type Level uint16

// A release takes a new level if it adds a command, a field of a command, or a guarantee that agents rely on from each other.
const (
	// First is what every release supports.
	First Level = 1
	// Lease means that followers withhold their votes as leader leases require. It adds no commands.
	Lease Level = 2
	// Mesh has the commands and tables of the service mesh.
	Mesh Level = 3
	// Outage has the ID of the replicated data and the grace of sessions.
	Outage Level = 4
	// LenientRules means that servers parse all ACL rules that Consul accepts. It adds no commands.
	LenientRules = Outage
	// Steering has traffic policies, drains and the stamps of Warmup.
	Steering Level = 5
	// Federation has promotions, blocked tokens, and the protocols for real networks: links, gossip over the server port, the
	// handshake that names a datacenter, and shared heartbeats.
	Federation Level = 6
	// Zones has DNS zones and the ACL rule for them.
	Zones Level = 7
	// Continuity has forwarded and secondary zones, the jumps of zones' serials, the names that drains keep, the field Everywhere of
	// traffic policies, and a secondary's description of its copies.
	Continuity Level = 8

	// Latest is the level of this release.
	Latest = Continuity
)

// Release returns the first release that has the level.
func (l Level) Release() string {
	switch {
	case l <= First:
		return "0.1.0"
	case l <= Mesh:
		return "0.2.0"
	case l <= Zones:
		return "0.3.0"
	}
	return "0.4.0"
}
