package authdns

import (
	"errors"

	"consul.internal/model/catalog"
	"consul.internal/model/lookups"
)

// This file finds Reply.Hits. Only the first own name of a chain counts, because the servers know where it leads.

// InCatalog returns the service, node or prepared query that n asks for. The result has a datacenter only if n spells one.
func (n *Name) InCatalog() (name lookups.Name, ok bool) {
	name = lookups.Name{Datacenter: n.Datacenter, Label: n.Label}
	switch n.Kind {
	case Service, Mesh:
		name.Kind = lookups.Service
	case Node:
		name.Kind = lookups.Node
	case Query:
		name.Kind = lookups.Query
	}
	if n.SpansDatacenters() {
		name.Datacenter = lookups.Any
	}
	return name, name.Kind != 0
}

// SpansDatacenters reports whether n has "any" or "all" in place of a datacenter.
func (n *Name) SpansDatacenters() bool { return n.Datacenter == labelAny || n.Datacenter == labelAll }

// asked returns the current name, which must belong to the catalog.
func (q *query) asked() lookups.Name {
	name, _ := q.name.InCatalog()
	if name.Datacenter == lookups.Any && name.Kind == lookups.Service {
		return name
	}
	return name.In(catalog.Fold(q.z.datacenterOf(q.name)))
}

func (q *query) setHits(hits [2]lookups.Hit) {
	if q.hits[0].Presence == lookups.Missing {
		q.hits = hits
	}
}

// found notes that the current name exists, whatever the answer is.
func (q *query) found(exists bool) {
	if exists {
		q.setHits([2]lookups.Hit{q.asked().Hit(lookups.Found)})
	}
}

// foundHere is like found for a name in the client's datacenter.
func (q *query) foundHere(kind lookups.Kind, label string) {
	q.setHits([2]lookups.Hit{lookups.NameOf(kind, q.z.opt.Datacenter, label).Hit(lookups.Found)})
}

// hitsOf returns the hits of the finished reply r.
func (q *query) hitsOf(r *Reply) [2]lookups.Hit {
	if r.Err == nil {
		return q.hits
	}
	if _, ok := q.name.InCatalog(); ok {
		q.setHits(q.asked().FailedHits())
	} else if e, ok := errors.AsType[*ZoneError](r.Err); ok && e.Zone != "" {
		q.setHits(lookups.NameOf(lookups.Record, q.z.opt.Datacenter, q.name.Owner).FailedHits())
	}
	return q.hits
}
