// Package inquiry says why an agent's answer is missing.
//
// An inquiry is one question to all agents of all datacenters. Package server/inquiryops asks it, and rpc.Question lists what can
// be asked.
package inquiry

import (
	"cmp"
	"fmt"
	"slices"

	"consul.internal/internal/shell"
)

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
	Vanished     Cause = "vanished" // during a wait; also a cause at a datacenter
	Replaced     Cause = "replaced" // during a wait, by another agent with its name
	Removed      Cause = "removed"  // by autopilot
	Left         Cause = "left"     // within the period of a report on lookups
)

// Causes at a datacenter.
const (
	Silent        Cause = "silent"
	OldDatacenter Cause = "old-datacenter"
	Refuses       Cause = "refuses"
	FromBranch    Cause = "from-branch"
	Unlisted      Cause = "unlisted"
	ServersLeft   Cause = "servers-left"
	RateLimited   Cause = "rate-limited"
	Erred         Cause = "error"
)

// MembersChanged is a cause at a whole wait. Only the command reports it.
const MembersChanged Cause = "members-changed"

// IsUnknown reports whether c says only that an answer cannot be had. Any other cause is a fault of a live agent.
func (c Cause) IsUnknown() bool {
	return c.Lasts() || slices.Contains([]Cause{Failed, Vanished, Replaced, Removed, Left, Silent, Unlisted, ServersLeft, RateLimited, Erred}, c)
}

// Lasts reports whether asking again is pointless until an operator has acted.
func (c Cause) Lasts() bool {
	return slices.Contains([]Cause{OldAgent, OldDatacenter, Refuses, FromBranch, MembersChanged}, c)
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
	case Vanished:
		return "left or was removed before it had confirmed"
	case Replaced:
		return "has not confirmed, and may still run; another machine answers under its name"
	case MembersChanged:
		return "has continued at a new leader with other members, so an unconfirmed agent may have vanished"
	case Removed:
		return "is a server that autopilot has removed, and that may still run"
	case Left:
		return "has left, and may have asked within the period"
	case ServersLeft:
		return "its servers have all left, but its client agents may still run"
	case RateLimited:
		return "the datacenter refuses the question because of a rate limit or its load"
	case Erred:
		return "the datacenter answers with an error, which the log of the asking leader shows"
	case OldAgent:
		return "runs an unsupported release, which cannot be asked"
	case Silent:
		return "the datacenter has no leader, or does not answer"
	case OldDatacenter:
		return "a server there, or on the way there, runs an unsupported release"
	case Refuses:
		return "the datacenter refuses the leader's DNS token, which must be global and have node:read for all nodes"
	case FromBranch:
		return "a branch may not ask other datacenters"
	case Unlisted:
		return "its leader may not know all other datacenters yet"
	}
	return fmt.Sprintf("reports %.40q", string(c)) // a later release, or a compromised agent
}

// Remedy returns the words that follow Text if a command ends the gap, or "". node is empty for a datacenter or for unnamed members.
func (c Cause) Remedy(datacenter, node string, role Enrolled) string {
	const gone = "; if it is gone for good, run "
	name := cmp.Or(node, "NAME")
	switch {
	case c == Silent, c == ServersLeft:
		return fmt.Sprintf(gone+`"consul federation forget %s"`, shell.Args(datacenter))
	case c != Removed && c != Failed:
		return ""
	case role == EnrolledServer:
		return fmt.Sprintf(gone+`"consul revoke -datacenter=%s %s"`, shell.Word(datacenter), shell.Args(name))
	case role == EnrolledClient:
		return fmt.Sprintf(gone+`"consul revoke -datacenter=%s -keep-invitation %s"`, shell.Word(datacenter), shell.Args(name))
	}
	return fmt.Sprintf(gone+`"consul force-leave %s" in %s`, shell.Args(name), datacenter)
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
