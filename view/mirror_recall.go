package view

import (
	"net/netip"
	"slices"

	"consul.internal/model/catalog"
)

// When no server answers a lookup, the full copy supplies the last known answer. The name then becomes an ordinary entry, like an
// entry loaded from disk. The mirror's mu is held in all functions of this file.

// derivedNames holds the addresses and parent names derived from the nodes and services of a full copy. They are computed on
// demand, because lookups need them only during an outage.
type derivedNames struct {
	addrs   map[netip.Addr]*Address
	parents map[string]bool
}

func (f *fullCopy) derive() *derivedNames {
	if f.derived != nil {
		return f.derived
	}
	d := &derivedNames{addrs: map[netip.Addr]*Address{}, parents: map[string]bool{}}
	at := func(text string) *Address {
		a, ok := parseAddr(text)
		if !ok {
			return new(Address)
		}
		if d.addrs[a] == nil {
			d.addrs[a] = new(Address)
		}
		return d.addrs[a]
	}
	for s, n := range f.names {
		switch s.Kind {
		case KindNode:
			a := at(n.node.Node.Address)
			a.Nodes = append(a.Nodes, n.node.Node)
			for p := range parents(s.Name) {
				d.parents[p] = true
			}
		case KindService:
			for _, i := range n.service.Instances {
				a := at(i.Service.Address)
				a.Services = append(a.Services, i)
			}
		}
	}
	for _, a := range d.addrs {
		slices.SortFunc(a.Nodes, func(x, y *catalog.Node) int { return nodeKey(x).compare(nodeKey(y)) })
		slices.SortFunc(a.Services, func(x, y *catalog.Instance) int { return instanceKey(x).compare(instanceKey(y)) })
	}
	f.derived = d
	return d
}

// lastKnown returns the full copy's answer for s. The answer may be that s does not exist. lastKnown returns nil if the copy has no
// answer, or if lookups may already have seen newer data.
func (f *fullCopy) lastKnown(s Subject, x *nameIndex) *value {
	v := f.value(s)
	if v == nil {
		return nil
	}
	seen, outdated := f.seen[s]
	switch listed := x.hashes.has(s.hash()); {
	case outdated && (seen.Cluster != v.position.Cluster || v.position.before(seen)):
	case f.names[s] == nil && v.position.before(x.dropped):
	case v.absent() && (listed || f.former.Load()):
	case !v.absent() && !listed && x.absent != nil && v.position.before(x.absent.resume()):
	default:
		return v
	}
	return nil
}

// value returns the full copy's content for s, with the latest position at which that content is known to be valid, or nil.
func (f *fullCopy) value(s Subject) (v *value) {
	if f.proof != nil {
		v = f.proof.lastKnown()
	}
	switch n := f.names[s]; {
	case n != nil:
		// A name that has outlived a restore keeps its old position, but a later proof covers it.
		if v == nil || v.position.before(n.position) || (v.position.Cluster != n.position.Cluster && f.state != FullCurrent) {
			v = newValue(n.position, nil, n.asOf)
			v.learned = n.learned
		}
		v.content, v.changed, v.version = n.content, n.changed, n.version
	case v != nil && s.Kind == KindAddress && f.versions == f.complete: // a partial transfer could yield a state that never existed
		a, _ := parseAddr(s.Name) // the subject is valid
		v.address = f.derive().addrs[a]
	case !s.Kind.inFull():
		return nil
	}
	return v
}

// outdate records that lookups of the name s have seen the value v, which may be nil. This keeps the full copy from later answering
// with older data. Call it when the mirror has no entry that remembers v.
func (f *fullCopy) outdate(s Subject, v *value) {
	const most = 1 << 12 // the copy usually catches up after only a few names are recorded
	if v == nil || len(f.seen) >= most || v.resume().before(f.seen[s]) {
		return
	}
	if f.names[s] == nil && (s.Kind != KindAddress || f.proof == nil || !f.proof.resume().before(v.resume())) {
		return
	}
	if f.seen == nil {
		f.seen = map[Subject]Position{}
	}
	f.seen[s] = v.resume()
}

// belowInCopy reports whether the full copy has a node whose name ends in "."+name. It takes m.mu.
func (m *Mirror) belowInCopy(name string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.full.dotted > 0 && m.full.derive().parents[name]
}
