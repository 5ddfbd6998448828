package lookups

import (
	"cmp"
	"slices"
	"strings"

	"consul.internal/model/dnszone"
	"consul.internal/model/inquiry"
)

// Link says that something depends on a name.
//
// An empty datacenter is the client's, and To.Datacenter may be Any. If To is the service Any, the link holds for each service, and From
// is a record, that service, or the query whose name is From.Label followed by the service's.
type Link struct {
	From Name   `cbor:"f,omitempty"` // its lookups may be answered with To; zero for a mere reference
	To   Name   `cbor:"t"`
	Note string `cbor:"n,omitempty"` // for "Referred to by", or the subject of Doubt
	// Doubt says why To may have users that no agent sees.
	Doubt inquiry.Cause `cbor:"u,omitempty"`
}

// Site describes the names of one datacenter, as far as a token may read them.
type Site struct {
	Names     []Name   // services, nodes and queries, without a datacenter
	Templates []string // the labels of those queries that are templates
	Links     []Link
	Hidden    bool // the token may not read all services, queries and zones
}

// TemplatesFor returns the labels of the templates that match a query name. s may be nil.
func (s *Site) TemplatesFor(name string) []string {
	if s == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.Templates), func(label string) bool { return label != Any && !strings.HasPrefix(name, label) })
}

// Graph finds the names that lead to a name. It may find too many, such as the failover of a failover, but never too few.
type Graph struct {
	datacenters []string
	into        map[Name][]Link
}

func NewGraph(datacenters []string) *Graph {
	return &Graph{datacenters: datacenters, into: map[Name][]Link{}}
}

// Add adds a link that holds in all datacenters, unless it names one.
func (g *Graph) Add(l Link) { g.into[l.To] = append(g.into[l.To], l) }

// AddFrom adds a link that another datacenter has reported. A datacenter speaks only for its own names.
func (g *Graph) AddFrom(datacenter string, l Link) {
	if l.From.Kind != 0 {
		if l.From.Datacenter = cmp.Or(l.From.Datacenter, datacenter); l.From.Datacenter != datacenter {
			return
		}
		l.To.Datacenter = cmp.Or(l.To.Datacenter, datacenter)
	}
	g.Add(l)
}

// Reach is all that depends on some names.
type Reach struct {
	Names  []Name // those names, and all that lead to them
	Notes  map[string]bool
	Doubts map[Link]bool // with only Doubt and Note
}

// Reach follows the links backwards from the targets. A target without a datacenter means that name in each one.
func (g *Graph) Reach(targets []Name) Reach {
	r, seen := Reach{Notes: map[string]bool{}, Doubts: map[Link]bool{}}, map[Name]bool{}
	add := func(n Name) {
		datacenters := g.datacenters
		if n.Datacenter != "" {
			datacenters = []string{n.Datacenter}
		}
		for _, dc := range datacenters {
			if !seen[n.In(dc)] {
				seen[n.In(dc)], r.Names = true, append(r.Names, n.In(dc))
			}
		}
	}
	for _, n := range targets {
		add(n)
	}
	for i := 0; i < len(r.Names) && len(r.Names) <= MaxKeys; i++ {
		n := r.Names[i]
		if n.Kind == Service {
			add(n.In(Any))
		}
		for _, l := range g.linksInto(n) {
			switch {
			case l.Doubt != "":
				r.Doubts[Link{Doubt: l.Doubt, Note: l.Note}] = true
			case l.Note != "":
				r.Notes[l.Note] = true
			}
			if l.From.Kind != 0 {
				add(l.source(n))
			}
		}
	}
	return r
}

// linksInto returns the links whose To covers n.
func (g *Graph) linksInto(n Name) []Link {
	if n.Datacenter == Any { // the same name in a datacenter has these links too
		return nil
	}
	covering := []Name{n}
	switch n.Kind {
	case Record:
		for above := range dnszone.Upwards(n.Label) {
			covering = append(covering, Name{Kind: Subtree, Label: above})
		}
	case Service:
		covering = append(covering, Name{Kind: Subtree}, Name{Kind: Service, Label: Any})
	default:
		covering = append(covering, Name{Kind: Subtree})
	}
	var links []Link
	for _, to := range covering {
		for _, dc := range [...]string{n.Datacenter, "", Any} {
			links = append(links, g.into[to.In(dc)]...)
		}
	}
	return links
}

// source returns the name that leads to n through l.
func (l Link) source(n Name) Name {
	from := l.From
	switch {
	case !l.To.IsListing():
	case from.Kind == Service:
		from.Label = n.Label
	case from.Kind == Query:
		from.Label += n.Label
	}
	if l.To.Datacenter == "" {
		from.Datacenter = cmp.Or(from.Datacenter, n.Datacenter)
	}
	return from
}
