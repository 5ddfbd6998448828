// Package lookups describes who has asked for a name.
//
// Each agent records a Key for the first own Name of a lookup. To find the users of a name, the leader builds a Graph of the names that
// lead to it, sends their keys to the agents as a Question, and turns the Tally of each datacenter into a Report.
package lookups

import (
	"cmp"
	"strings"

	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/model/query"
)

// Kind says what a Name means. The values are part of the keys that agents save.
type Kind uint8

const (
	Service Kind = iota + 1
	Node
	Query
	Record
	// Subtree means the records at and below its label, or without a label for the names of the catalog. Only links use it.
	Subtree
)

// Any is the datacenter of names below any.consul and all.consul, the label of a read that lists all services, and the label of the
// template for all query names.
const Any = "*"

// Unanswered is the label of all query names for which no server could say which template matches.
const Unanswered = "?"

// Name is what a lookup has found. Its texts are folded.
type Name struct {
	Kind Kind `cbor:"k,omitempty"`
	// Datacenter is the client's for a record, because the record's target may depend on it.
	Datacenter string `cbor:"d,omitempty"`
	Label      string `cbor:"l,omitempty"` // for a record, its canonical owner
}

// NameOf returns a Name with folded texts.
func NameOf(kind Kind, datacenter, label string) Name {
	return Name{kind, catalog.Fold(datacenter), catalog.Fold(label)}
}

// In returns n in another datacenter.
func (n Name) In(datacenter string) Name { return Name{n.Kind, datacenter, n.Label} }

// IsListing reports whether n means the reads that list all services.
func (n Name) IsListing() bool { return n.Kind == Service && n.Label == Any }

// Key is the hash of a Name. Agents keep and send only keys, so a row has a fixed size and no text. A collision can only add a user.
type Key uint64

// Key returns the FNV-1a hash of n. It must never change, because agents of different releases compare it.
func (n Name) Key() Key {
	const offset, prime = 14695981039346656037, 1099511628211
	k := (offset ^ Key(n.Kind)) * prime
	for _, text := range [...]string{n.Datacenter, "/", n.Label} {
		for i := range len(text) {
			k = (k ^ Key(text[i])) * prime
		}
	}
	return k
}

// TextAt returns n as a client in a datacenter would write it, without the agent's domain.
func (n Name) TextAt(datacenter string) string {
	where := ""
	if n.Datacenter != datacenter {
		where = "." + strings.ReplaceAll(n.Datacenter, Any, "any")
	}
	switch {
	case n.Kind == Record:
		return dnszone.Display(n.Label)
	case n.Kind == Node:
		return n.Label + ".node" + where
	case n.Kind == Query:
		return n.Label + ".query" + where
	case where != "":
		return n.Label + ".service" + where
	}
	return n.Label
}

// Presence says whether a name exists.
type Presence uint8

const (
	Missing Presence = iota
	// Unsure means that the agent could not tell, as during an outage. The client has needed the name all the same.
	Unsure
	Found
)

// Hit is a name that a client has asked for. The zero value is no name.
type Hit struct {
	Key      Key
	Presence Presence
}

// Hit returns the Hit for n.
func (n Name) Hit(p Presence) Hit { return Hit{n.Key(), p} }

// FailedHits returns what to record for a name that could not be answered.
func (n Name) FailedHits() (hits [2]Hit) {
	switch hits[0] = n.Hit(Unsure); n.Kind {
	case Query:
		hits[1] = Name{Query, n.Datacenter, Unanswered}.Hit(Unsure)
	case Record:
		_, parent, _ := strings.Cut(n.Label, ".")
		hits[1] = Name{Record, n.Datacenter, "*." + parent}.Hit(Unsure)
	}
	return hits
}

// Execution says which prepared query a server has executed.
type Execution struct {
	Label string `cbor:",omitempty"` // see QueryLabel
	// Varying is set if the query is a template that has derived an existing service from the name.
	Varying bool `cbor:",omitempty"`
}

// QueryLabel returns the label under which a query's lookups are recorded. All names of a template share it.
func QueryLabel(q *query.Query) string {
	if q.IsTemplate() {
		return catalog.Fold(cmp.Or(q.Name, Any))
	}
	return catalog.Fold(cmp.Or(q.Name, q.ID))
}

// Hits returns what to record for the query name asked. result is the service that has answered, or has no label.
func (e Execution) Hits(asked, result Name) (hits [2]Hit) {
	if e.Label == "" {
		if hits[0] = asked.Hit(Unsure); result.Label != "" {
			hits[1] = result.Hit(Unsure)
		}
		return hits
	}
	hits[0] = Name{Query, asked.Datacenter, e.Label}.Hit(Found)
	if e.Varying {
		hits[1] = Name{Query, asked.Datacenter, strings.TrimSuffix(e.Label, Any) + result.Label}.Hit(Found)
	}
	return hits
}
