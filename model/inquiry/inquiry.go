// Package inquiry says why an agent's answer is missing.
//
// An inquiry is one question to all agents of all datacenters. Package server/inquiryops asks it, and rpc.Question lists what can
// be asked.
package inquiry

import "fmt"

// Cause says why a member or a datacenter has given no usable answer. The values are part of the protocol and of the HTTP API.
type Cause string

// Causes at a member.
const (
	Disconnected Cause = "disconnected"
	Late         Cause = "late"
	Starting     Cause = "starting"
	NoRight      Cause = "no-right"
	Failed       Cause = "failed"
	OldAgent     Cause = "old-agent"
	OldServer    Cause = "old-server"
)

// Causes at a datacenter.
const (
	Silent        Cause = "silent"
	OldDatacenter Cause = "old-datacenter"
	Refuses       Cause = "refuses"
	FromBranch    Cause = "from-branch"
	Unlisted      Cause = "unlisted"
)

// IsUnknown reports whether c says only that an answer cannot be had. Any other cause is a fault of a live agent.
func (c Cause) IsUnknown() bool { return c.Lasts() || c == Failed || c == Silent || c == Unlisted }

// Lasts reports whether asking again is pointless until an operator has acted.
func (c Cause) Lasts() bool {
	return c == OldAgent || c == OldServer || c == OldDatacenter || c == Refuses || c == FromBranch
}

// Text returns the words that follow the name of the member or datacenter.
func (c Cause) Text() string {
	switch c {
	case Disconnected:
		return "runs, but is connected to no server"
	case Late:
		return "has not answered in time"
	case Starting:
		return "is starting or leaving"
	case NoRight:
		return "cannot answer, because its agent token lacks node:write"
	case Failed:
		return "has failed"
	case OldAgent:
		return "runs a release before 0.7.0, which cannot be asked"
	case OldServer:
		return "is connected to a server of a release before 0.7.0, which cannot ask it"
	case Silent:
		return "the datacenter has no leader, or does not answer"
	case OldDatacenter:
		return "a server there, or on the way there, runs a release before 0.7.0"
	case Refuses:
		return "the datacenter refuses the leader's DNS token, which must be global and have node:read for all nodes"
	case FromBranch:
		return "a branch may not ask other datacenters"
	case Unlisted:
		return "its leader may not know all other datacenters yet"
	}
	return fmt.Sprintf("reports %.40q", string(c)) // a later release, or a compromised agent
}

// Gaps holds the causes by folded node name.
type Gaps map[string]Cause

// Add records a cause, and shortens one that is too long to be real.
func (g *Gaps) Add(node string, c Cause) {
	const longest = 40
	if *g == nil {
		*g = Gaps{}
	}
	(*g)[node] = c[:min(len(c), longest)]
}

// Merge adds the causes of o.
func (g *Gaps) Merge(o Gaps) {
	for node, c := range o {
		g.Add(node, c)
	}
}
