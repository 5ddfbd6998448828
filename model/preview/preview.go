// Package preview describes a change that has not been made yet, and its effect on DNS.
package preview

import (
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
	"consul.internal/model/intention"
	"consul.internal/model/query"
)

// Path is the HTTP route that takes a Change and returns its Effect. It is not a parameter of the write routes, because an
// earlier release would ignore the parameter and make the write.
const Path = "/v1/internal/preview"

// NewID is a placeholder for the ID that the servers would give to a new object.
const NewID = "00000000-0000-0000-0000-000000000000"

// Change is a hypothetical write to preview. Exactly one field is set.
type Change struct {
	Entry       *Entry       `json:",omitempty"`
	Intention   *Intention   `json:",omitempty"`
	Query       *Query       `json:",omitempty"`
	Zone        *Zone        `json:",omitempty"`
	Deregister  []Instance   `json:",omitempty"`
	Maintenance *Maintenance `json:",omitempty"`
	EndDrain    string       `json:",omitempty"` // the drain's whole ID
}

// Entry writes the config entry in Put. If Put is unset, it deletes the entry identified by Kind and Name.
type Entry struct {
	Put        *configentry.Entry
	Kind, Name string
	CAS        *uint64
}

// Intention changes one intention.
type Intention struct {
	Op        intention.Op
	Intention intention.Intention
}

// Query replaces the prepared query identified by ID with Put. If ID is empty, it creates a query. If Put is unset, it deletes the query.
type Query struct {
	ID  string
	Put *query.Query
}

// Zone changes a DNS zone. If Name is empty, the closest zone that encloses the name in Step is used.
type Zone struct {
	Name           string
	Create, Delete bool
	Settings       *dnszone.Settings
	Step           *dnszone.Step
	Changes        []dnszone.Change `json:"-"` // replace Step in a preview that the leader asks of itself
}

// Instance selects an instance of a service. An empty Node means the node of the agent that gets the request.
type Instance struct{ Node, ServiceID string }

// Maintenance starts or ends the maintenance of an instance, or of its node if ServiceID is empty.
type Maintenance struct {
	Instance
	Enable bool
}

// Effect says how a Change would alter the answers in one datacenter.
type Effect struct {
	Datacenter string
	Changed    int // names that would answer differently
	Emptied    int // those of them that would lose their last address or record
	// Names lists the changed names that the token may read, starting with those whose answers become empty. The list may be truncated.
	Names []Name
	Risks []string `json:",omitempty"` // reasons to ask first, apart from emptied names
	Notes []string `json:",omitempty"` // effects outside DNS, and the warnings that the write would return
}

// Name describes the answer to a name before and after a change.
type Name struct {
	Name, Before, After string
	Emptied             bool `json:",omitempty"`
}
