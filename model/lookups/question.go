package lookups

import (
	"net/netip"
	"slices"
	"time"

	"consul.internal/model/inquiry"
)

const (
	// Retention is how long an agent remembers a lookup.
	Retention = 100 * 24 * time.Hour
	// MaxKeys limits the names that an agent records, and the keys of a Question.
	MaxKeys = 1 << 16
	// MaxSources limits the addresses that an agent keeps for a name.
	MaxSources = 8
	// MaxAgentRows and MaxRows limit the rows of one agent and of one datacenter.
	MaxAgentRows, MaxRows = 2000, 20_000
	// maxTallied limits the keys of one datacenter, so that they fit into a reply.
	maxTallied = 400_000
)

// OnlyNodeChecks is the filter for a list of checks that concerns no service. Such a read is no lookup.
const OnlyNodeChecks = `ServiceID == ""`

// OnlyNodeStates is like OnlyNodeChecks, and selects at most two short checks of each node.
const OnlyNodeStates = `CheckID == "serfHealth" or CheckID == "_node_maintenance"`

// Mode is the value of record_lookups.
type Mode string

const (
	Off       Mode = "off"
	Agents    Mode = "agents"
	Addresses Mode = "addresses"
)

// Way says how a lookup has reached the agent.
type Way uint8

const (
	ByDNS      Way = 0
	ByHTTP     Way = 1 // includes new connections of the mesh
	FromOthers Way = 2 // is added to either
	Ways           = 4
)

// Age is the number of seconds since an event. Agents send ages, so their clocks need not agree.
type Age uint32

// Before returns the time of the event.
func (a Age) Before(now time.Time) time.Time { return now.Add(-time.Duration(a) * time.Second) }

// Question asks an agent for its lookups.
type Question struct {
	Keys   []Key `cbor:",omitempty"` // without keys, the agent sends Answer.Last for all its names, and no rows
	Within Age   // older lookups get no row, and older events are no doubt
}

// Row is the last lookup of a name in one way.
type Row struct {
	Key         Key          `cbor:"k"`
	Way         Way          `cbor:"w,omitempty"`
	Age         Age          `cbor:"a,omitempty"`
	Sources     []netip.Addr `cbor:"s,omitempty"`
	MoreSources bool         `cbor:"m,omitempty"`
}

// Answer is what an agent has recorded.
type Answer struct {
	Last map[Key]Age `cbor:",omitempty"`
	Rows []Row       `cbor:",omitempty"`
	// Doubt says why lookups may be missing, and DoubtAge until when.
	Doubt    inquiry.Cause `cbor:",omitempty"`
	DoubtAge Age           `cbor:",omitempty"`
	// Transfers is set by a server whose domain secondary name servers may copy.
	Transfers bool `cbor:",omitempty"`
}

// Tally combines the answers of many agents. The zero value is ready.
type Tally struct {
	Last      map[Key]Age           `cbor:",omitempty"`
	Rows      map[string][]Row      `cbor:",omitempty"` // by node
	Doubts    inquiry.Gaps          `cbor:",omitempty"`
	DoubtAges map[inquiry.Cause]Age `cbor:",omitempty"` // the lowest
	Transfers bool                  `cbor:",omitempty"`
	Cut       bool                  `cbor:",omitempty"` // rows or keys did not fit

	rows int
}

// Add counts the answer of a node.
func (t *Tally) Add(node string, server bool, a *Answer) {
	one := Tally{Last: a.Last, Rows: map[string][]Row{node: a.Rows}, Transfers: server && a.Transfers}
	if a.Doubt != "" {
		one.Doubts.Add(node, a.Doubt)
		one.DoubtAges = map[inquiry.Cause]Age{one.Doubts[node]: a.DoubtAge}
	}
	t.Merge(&one)
}

// Merge adds o within the limits. It trusts no size in o, which may come from a compromised agent or branch.
func (t *Tally) Merge(o *Tally) {
	if t.Last == nil {
		t.Last, t.Rows, t.DoubtAges = map[Key]Age{}, map[string][]Row{}, map[inquiry.Cause]Age{}
	}
	t.Doubts.Merge(o.Doubts)
	t.Transfers, t.Cut = t.Transfers || o.Transfers, t.Cut || o.Cut
	for cause, age := range o.DoubtAges {
		lower(t.DoubtAges, cause, age)
	}
	for key, age := range o.Last {
		if _, known := t.Last[key]; known || len(t.Last) < maxTallied {
			lower(t.Last, key, age)
		} else {
			t.Cut = true
		}
	}
	for node, rows := range o.Rows {
		if t.Rows[node] != nil { // an agent that changes its server can answer twice
			continue
		}
		fit := min(len(rows), MaxAgentRows, MaxRows-t.rows)
		t.rows, t.Cut = t.rows+fit, t.Cut || fit < len(rows)
		for _, r := range rows[:fit] {
			t.Rows[node] = append(t.Rows[node], r.limited())
		}
	}
}

func (r Row) limited() Row {
	r.Sources = slices.Clone(r.Sources[:min(len(r.Sources), MaxSources)])
	for i, a := range r.Sources {
		r.Sources[i] = a.WithZone("") // a zone is any text
	}
	return r
}

func lower[K comparable](ages map[K]Age, key K, age Age) {
	if old, known := ages[key]; !known || age < old {
		ages[key] = age
	}
}
