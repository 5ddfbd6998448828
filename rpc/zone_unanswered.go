package rpc

import (
	"fmt"
	"strings"

	"consul.internal/model/condition"
)

// ZoneUnanswered lists the agents that do not answer queries for a DNS zone. It needs no leader, and waits OverviewWait for other servers.
var ZoneUnanswered = Method[UnansweredRequest, UnansweredReply]{Name: "Zone.Unanswered", Idempotent: true, Takes: 2 * OverviewWait}

// UnansweredRequest asks which agents cannot answer queries for DNS zones. It covers the zones for which the token has
// dns_zone:read, or all zones if the token has operator:read.
type UnansweredRequest struct {
	Target
	Names []string // canonical; if set, check only the closest enclosing zone of each name

	// Causes lists what to check for, in a request from one server to another. The receiver cannot derive the list itself, because
	// a new zone may not have been replicated to it yet.
	Causes []ZoneCause
	Local  bool // the other servers of the datacenter are not asked
}

// Lack is the missing permission or token that keeps an agent from answering queries for a DNS zone.
type Lack string

const (
	LacksZone    Lack = "dns_zone:read"
	LacksService Lack = "service:read" // needed when a zone is forwarded to a service
	LacksToken   Lack = "token"        // the anonymous token gets forwarded zones only if it may read a service
)

// ZoneCause is a reason why an agent might not answer queries for a DNS zone.
type ZoneCause struct {
	Zone    string // without the final dot
	Lacks   Lack
	Service string `cbor:",omitempty" json:",omitempty"` // with LacksService
}

// AffectedAgents lists the agents in one datacenter that are affected by a cause.
type AffectedAgents struct {
	ZoneCause
	Datacenter string
	Agents     int      // the number of affected agents
	Nodes      []string // the first few of their node names that the token may read
	Tokenless  bool     `cbor:",omitempty" json:",omitempty"` // some of them have no DNS token
}

// UnansweredReply is the reply of GET /v1/internal/dns/unanswered.
type UnansweredReply struct {
	Zones    []AffectedAgents // sorted by zone and datacenter
	NotAsked []string         // which servers and datacenters have not answered, and why
}

// Problem says which agents do not answer the zone, and why.
func (u *AffectedAgents) Problem() string {
	who := strings.Join(u.Nodes, ", ")
	switch more := u.Agents - len(u.Nodes); {
	case who == "":
		who = fmt.Sprintf("%d that the token may not read", more)
	case more > 0:
		who += fmt.Sprintf(" and %d more", more)
	}
	why := "their DNS token lacks dns_zone:read"
	switch u.Lacks {
	case LacksService:
		return fmt.Sprintf("agents of %s (%s) cannot find a server of DNS zone %s, because their DNS token lacks service:read for %s",
			u.Datacenter, who, u.Zone, u.Service)
	case LacksToken:
		why = "they have no DNS token"
	case LacksZone:
		if u.Tokenless {
			why = "they have no DNS token, or it lacks dns_zone:read"
		}
	}
	return fmt.Sprintf("agents of %s (%s) ignore DNS zone %s and may give public answers for its names, because %s",
		u.Datacenter, who, u.Zone, why)
}

// Remedy tells the operator how to fix the cause.
func (c ZoneCause) Remedy() string {
	switch c.Lacks {
	case LacksService:
		return fmt.Sprintf(`add service %q { policy = "read" } to that token`, c.Service)
	case LacksToken:
		return "set acl.tokens.dns there"
	case LacksZone:
	}
	return fmt.Sprintf(`add dns_zone %q { policy = "read" } to that token`, c.Zone)
}

// Conditions reports the agents that do not answer queries for a DNS zone.
func (r UnansweredReply) Conditions() (l condition.List) {
	const maxNamed = 10
	for _, u := range r.Zones[:min(len(r.Zones), maxNamed)] {
		severity, cure := condition.Advice, u.Remedy()
		switch {
		case u.Tokenless:
			severity, cure = condition.Degraded, ZoneCause{Lacks: LacksToken}.Remedy()
		case u.Lacks == LacksZone:
			cure = "unless that is intended, " + cure
		}
		l.Add(condition.ZoneUnanswered.As(severity).Detailed(cure), "%s", u.Problem())
	}
	if more := len(r.Zones) - maxNamed; more > 0 {
		l.Add(condition.MoreFindings, "there are %d more such findings", more)
	}
	if len(r.NotAsked) > 0 {
		l.Add(condition.Unchecked.Under("zones"),
			"could not check whether all agents answer the DNS zones: %s", strings.Join(r.NotAsked, "; "))
	}
	return l
}
