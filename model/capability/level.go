// Package capability lists the features that each release supports.
//
// An agent announces its capability Level in its gossip tags. Each raft command and snapshot carries the level that it requires. A
// server stops at a command above its own level, because it cannot know what skipping the command would lose. The leader therefore
// writes only commands that all servers support, and omits newer fields (see fsm.Trim).
package capability

// Level is a capability level. An agent supports the features of its level and of all lower levels; 0 means unknown. The numbers
// are persisted and sent between agents, so they must not change.
type Level uint16

// Capability levels. A release needs a new level if it adds a raft command, a field in a command, or a guarantee that other agents
// rely on.
const (
	// First is what every release supports.
	First Level = 1
	// Lease means that followers withhold their votes as leader leases require. It adds no commands.
	Lease Level = 2
	// Mesh adds the commands and tables of the service mesh.
	Mesh Level = 3
	// Outage adds the grace period for sessions of unresponsive nodes. It also adds the data ID, which tells a secondary datacenter
	// which cluster created the ACLs and config entries that it replicates.
	Outage Level = 4
	// Steering adds traffic policies, drains, and the HealthySince timestamps that Warmup uses.
	Steering Level = 5
	// Federation adds datacenter promotion, blocked tokens, and these WAN protocols: hub links, gossip over the server port, the
	// cluster handshake, and shared heartbeats.
	Federation Level = 6
	// Zones adds DNS zones and their ACL rule.
	Zones Level = 7
	// Continuity adds:
	//   - forwarded and secondary DNS zones
	//   - jumps of a zone's serial number after changes may have been lost
	//   - keeping the name of a drained service that has lost its instances
	//   - the Everywhere field of traffic policies
	//   - the config entry client-networks
	//   - a secondary datacenter's record of the data that it has replicated
	Continuity Level = 8
	// Threshold adds the LastResortBelow field of traffic policies.
	Threshold Level = 9
	// Renames adds conditions to registrations and deregistrations, and moves the services of a renamed agent to its new name.
	Renames Level = 10
	// SignOn adds auth methods of type oidc.
	SignOn Level = 11
	// KeptCopies lets a secondary datacenter delete an auth method without its copies of global tokens. It also adds the
	// ECDHCurves of mesh entries, and the record of the failed servers that were removed without an operator.
	KeptCopies Level = 12

	// Oldest is the level of version.Oldest, which every supported agent has. Lower levels only label stored data, so no feature
	// waits for them; test/arch checks that.
	Oldest = KeptCopies
	// Latest is the level of this release.
	Latest = KeptCopies
)

// IsUnsupported reports whether l is known, and belongs to a release for which version.IsUnsupported holds.
func (l Level) IsUnsupported() bool { return l != 0 && l < Oldest }

// Release returns the first release that supports l.
func (l Level) Release() string {
	switch {
	case l <= First:
		return "0.1.0"
	case l <= Mesh:
		return "0.2.0"
	case l <= Zones:
		return "0.3.0"
	case l <= Continuity:
		return "0.4.0"
	case l <= Threshold:
		return "0.5.0"
	case l <= Renames:
		return "0.6.0"
	case l <= SignOn:
		return "0.7.0"
	}
	return "0.8.0"
}
