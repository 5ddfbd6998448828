package view

import (
	"cmp"
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

// changes returns the changes needed to build s from scratch.
func (s *Service) changes() []changefeed.Change {
	if s == nil {
		return nil
	}
	out := make([]changefeed.Change, len(s.Instances), len(s.Instances)+1)
	for i, inst := range s.Instances {
		out[i] = changefeed.Change{Op: changefeed.InstanceSet, Instance: inst}
	}
	if s.Rules != nil {
		out = append(out, s.rulesChange())
	}
	return out
}

// changes returns the changes needed to build the Address from scratch.
func (a *Address) changes() []changefeed.Change {
	if a == nil {
		return nil
	}
	out := make([]changefeed.Change, 0, len(a.Nodes)+len(a.Services))
	for _, n := range a.Nodes {
		out = append(out, changefeed.Change{Op: changefeed.NodeSet, Node: n})
	}
	for _, i := range a.Services {
		out = append(out, changefeed.Change{Op: changefeed.InstanceSet, Instance: i})
	}
	return out
}

// goneInstance returns the change that removes an instance.
func goneInstance(i *catalog.Instance) changefeed.Change {
	return changefeed.Change{Op: changefeed.InstanceGone, Instance: &catalog.Instance{
		Node:    &catalog.Node{Name: i.Node.Name},
		Service: &catalog.Service{ID: i.Service.ID, Name: i.Service.Name},
	}}
}

// difference returns the changes between two versions of a service. Instances are compared by
// pointer.
func difference(old, now *Service) []changefeed.Change {
	var out []changefeed.Change
	if old.Rules != now.Rules {
		out = append(out, now.rulesChange())
	}
	a, b := old.Instances, now.Instances
	for len(a) > 0 && len(b) > 0 {
		if a[0] == b[0] {
			a, b = a[1:], b[1:]
			continue
		}
		switch c := instanceKey(a[0]).compare(instanceKey(b[0])); {
		case c < 0:
			out = append(out, goneInstance(a[0]))
			a = a[1:]
		case c > 0:
			out = append(out, changefeed.Change{Op: changefeed.InstanceSet, Instance: b[0]})
			b = b[1:]
		default:
			out = append(out, changefeed.Change{Op: changefeed.InstanceSet, Instance: b[0]})
			a, b = a[1:], b[1:]
		}
	}
	for _, i := range a {
		out = append(out, goneInstance(i))
	}
	for _, i := range b {
		out = append(out, changefeed.Change{Op: changefeed.InstanceSet, Instance: i})
	}
	return out
}

// memberChanges returns one change per key, carrying the instance's current content or its
// removal. The zero key stands for the service's rules.
func memberChanges(now *Service, keys map[key]struct{}) []changefeed.Change {
	out := make([]changefeed.Change, 0, len(keys))
	for k := range keys {
		if k == (key{}) {
			out = append(out, now.rulesChange())
			continue
		}
		at, found := slices.BinarySearchFunc(now.Instances, k, func(i *catalog.Instance, k key) int { return instanceKey(i).compare(k) })
		if found {
			out = append(out, changefeed.Change{Op: changefeed.InstanceSet, Instance: now.Instances[at]})
			continue
		}
		out = append(out, goneInstance(&catalog.Instance{
			Node: &catalog.Node{Name: k.node}, Service: &catalog.Service{ID: k.id, Name: now.Name},
		}))
	}
	return out
}

// Size limits for one part of a large event. A heartbeat waits for one part of a transfer, which takes about a quarter of a
// second at 512 kbit/s.
const (
	partChanges = 32
	partWeight  = 2 << 20 // keeps a part of large instances below the limit of a message
	partHashes  = 2 << 10
)

// split divides a large event into parts. Only the last part has the position.
func split(e Event) []Event {
	changes := partChanges
	if e.Subject.Kind == KindZone {
		changes = 1 // each change is already a patch part, bounded by dnszone.PartSize
	}
	if len(e.Changes) == fitting(e.Changes, changes) && len(e.Added) <= partHashes && len(e.Removed) <= partHashes {
		return []Event{e}
	}
	var out []Event
	rest := e
	for {
		p := Event{Subject: e.Subject, Seq: e.Seq, LeaderAge: e.LeaderAge, Reset: rest.Reset}
		p.Changes, rest.Changes = cut(rest.Changes, fitting(rest.Changes, changes))
		p.Added, rest.Added = cut(rest.Added, partHashes)
		p.Removed, rest.Removed = cut(rest.Removed, partHashes)
		rest.Reset = false
		out = append(out, p)
		if len(rest.Changes)+len(rest.Added)+len(rest.Removed) == 0 {
			out[len(out)-1].Position = e.Position
			return out
		}
	}
}

// fitting returns how many of the changes go into the next part, which has at least one and at most limit.
func fitting(changes []changefeed.Change, limit int) int {
	limit = min(limit, len(changes))
	if limit <= 1 {
		return limit
	}
	weight := 0
	for n, c := range changes[:limit] {
		if weight += weigh(c); weight > partWeight {
			return max(1, n)
		}
	}
	return limit
}

func cut[T any](s []T, n int) (head, rest []T) {
	if len(s) <= n {
		return s, nil
	}
	return s[:n:n], s[n:]
}

// weigh estimates the memory used by c, in bytes.
func weigh(c changefeed.Change) int {
	const change = 32 // the change itself, or its place in a list
	n := change
	if c.Node != nil {
		n += weighNode(c.Node)
	}
	if i := c.Instance; i != nil {
		n += weighNode(i.Node) + weighService(i.Service)
		for _, check := range i.Checks {
			n += weighCheck(check)
		}
	}
	if c.Resolver != nil {
		n += weighResolver(c.Resolver)
	}
	if m := c.Mesh; m != nil {
		n += sizeNode + len(m.Service) + len(m.Virtual) + weighResolver(cmp.Or(m.Resolver, new(catalog.Resolver)))
		if m.Routing != nil {
			for _, leg := range m.Routing.Split {
				n += sizeEntry + len(leg.To.Service) + len(leg.To.Subset)
			}
		}
	}
	if c.Patch != nil {
		for _, s := range c.Patch.Sets {
			n += s.Size()
		}
	}
	if c.Document != nil {
		n += weighDocument(c.Document)
	}
	return n
}

// Approximate sizes in bytes of the catalog structs and of a map entry, rounded up.
const (
	sizeNode    = 160
	sizeService = 480
	sizeCheck   = 576
	sizeEntry   = 64
)

func weighNode(n *catalog.Node) int {
	return sizeNode + len(n.ID) + len(n.Name) + len(n.Address) + len(n.Datacenter) +
		weighMap(n.TaggedAddresses) + weighMap(n.Meta)
}

func weighService(s *catalog.Service) int {
	n := sizeService + len(s.Kind) + len(s.ID) + len(s.Name) + len(s.Address) + len(s.SocketPath) + weighMap(s.Meta)
	for _, t := range s.Tags {
		n += 16 + len(t)
	}
	for _, p := range s.Ports {
		n += 32 + len(p.Name)
	}
	for k, a := range s.TaggedAddresses {
		n += sizeEntry + len(k) + len(a.Address)
	}
	return n + weighAny(s.Proxy.Config) + weighAny(s.Proxy.Upstreams) +
		weighAny(map[string]any(s.Proxy.MeshGateway)) + weighAny(map[string]any(s.Proxy.Expose))
}

func weighCheck(c *catalog.Check) int {
	return sizeCheck + len(c.Node) + len(c.CheckID) + len(c.Name) + len(c.Notes) + len(c.Output) + len(c.ServiceID) + len(c.ServiceName)
}

func weighMap(m map[string]string) int {
	n := 0
	for k, v := range m {
		n += sizeEntry + len(k) + len(v)
	}
	return n
}

func weighAny(v any) int {
	n := 16
	switch v := v.(type) {
	case map[string]any:
		for k, e := range v {
			n += sizeEntry + len(k) + weighAny(e)
		}
	case []any:
		for _, e := range v {
			n += weighAny(e)
		}
	case string:
		n += len(v)
	case []byte:
		n += len(v)
	}
	return n
}
