package dnsserver

import (
	"github.com/miekg/dns"

	"consul.internal/dnsserver/recurse"
	"consul.internal/dnsserver/zone"
	"consul.internal/model/dnszone"
)

// ExplainedLookup is a query to other servers.
type ExplainedLookup struct {
	Name, Type string
	Zone       string `json:",omitempty"` // the forwarded zone or the delegation; empty for the recursors
	InFile     bool   `json:",omitempty"` // the agent's configuration forwards the zone
	Server     string `json:",omitempty"` // who has answered, now or when the answer was cached
	Status     string // the response code, or why there is no answer
	Cache      string // "miss", "hit" or "stale"
	Age, Left  int    // seconds since the server answered, and until the cached answer expires
}

// lookupTrace collects the lookups of one query.
type lookupTrace struct{ lookups []ExplainedLookup }

// add notes a lookup. The trace may be nil.
func (t *lookupTrace) add(q *recurse.Query, via zone.Via, a *recurse.Answer) {
	if t == nil {
		return
	}
	l := ExplainedLookup{
		Name: q.Question.Name, Type: dns.Type(q.Question.Qtype).String(), InFile: via.InFile,
		Cache: a.Cache.State.String(), Age: int(a.Cache.Age.Seconds()), Left: int(a.Cache.Left.Seconds()),
	}
	if via.Zone != "" {
		l.Zone = dnszone.Display(via.Zone)
	}
	if a.Msg != nil {
		l.Server, l.Status = a.Server.String(), dns.RcodeToString[a.Msg.Rcode]
	} else {
		l.Status = a.Err.Error()
	}
	t.lookups = append(t.lookups, l)
}
