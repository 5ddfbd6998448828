package view

import (
	"net/netip"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

// Apply updates the directory with a batch of changes. A batch whose index is not above the
// directory's is ignored unless it is a reset, which replaces everything and may have a lower
// index after a restore. Each name is updated atomically, but the batch as a whole is not.
func (d *Directory) Apply(b changefeed.Batch) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !b.Reset && b.Index <= d.index.Load() {
		return
	}
	u := &update{
		d:         d,
		services:  map[Subject]edits[catalog.Instance]{},
		rules:     map[Subject]*Rules{},
		documents: map[Subject]*changefeed.Document{},
		nodes:     map[string]*catalog.Node{},
		addrs:     map[netip.Addr]*addrEdits{},
	}
	if b.Reset {
		u.clear()
	}
	for _, c := range b.Changes {
		u.change(c)
	}
	u.publish(b.Index)
	d.index.Store(b.Index)
	d.saveZones()
}

// update stages a batch's changes by name until they are published to readers.
type update struct {
	d         *Directory
	services  map[Subject]edits[catalog.Instance]
	rules     map[Subject]*Rules               // a nil value removes the service's rules
	documents map[Subject]*changefeed.Document // a nil value removes the document
	nodes     map[string]*catalog.Node         // a nil value removes the node
	addrs     map[netip.Addr]*addrEdits
}

type addrEdits struct {
	nodes    edits[catalog.Node]
	services edits[catalog.Instance]
}

// clear stages the removal of all names. Names that the batch then re-adds stay visible to
// readers throughout.
func (u *update) clear() {
	for n := range u.d.nodes.values() {
		u.dropNode(catalog.Fold(n.Node.Name))
	}
	for node, byID := range u.d.instances {
		for id := range byID {
			u.dropInstance(node, id)
		}
	}
	for s := range u.d.services.values() {
		if s.Rules != nil {
			u.setRules(ServiceSubject(s.Name), nil)
		}
	}
	for s := range u.d.endpoints.values() {
		u.setRules(EndpointsSubject(s.Name), nil)
	}
	for d := range u.d.documents.values() {
		u.documents[documentSubject(d)] = nil
	}
}

func (u *update) setRules(s Subject, r *Rules) { u.rules[s] = r }

func (u *update) change(c changefeed.Change) {
	switch c.Op {
	case changefeed.NodeSet:
		if c.Node != nil {
			u.setNode(c.Node)
		}
	case changefeed.NodeGone:
		if c.Node != nil {
			name := catalog.Fold(c.Node.Name)
			u.dropNode(name)
			for id := range u.d.instances[name] {
				u.dropInstance(name, id)
			}
		}
	case changefeed.InstanceSet:
		if i := c.Instance; i != nil && i.Node != nil && i.Service != nil {
			u.setInstance(withBoundedTexts(WithoutDefinitions(i)))
		}
	case changefeed.InstanceGone:
		if i := c.Instance; i != nil && i.Node != nil && i.Service != nil {
			u.dropInstance(catalog.Fold(i.Node.Name), catalog.Fold(i.Service.ID))
		}
	case changefeed.ResolverSet:
		if r := c.Resolver; r != nil {
			u.setRules(ServiceSubject(r.Service), NewRules(r))
		}
	case changefeed.ResolverGone:
		if r := c.Resolver; r != nil {
			u.setRules(ServiceSubject(r.Service), nil)
		}
	case changefeed.MeshSet:
		if m := c.Mesh; m != nil {
			u.setRules(EndpointsSubject(m.Service), newMeshRules(m))
		}
	case changefeed.MeshGone:
		if m := c.Mesh; m != nil {
			u.setRules(EndpointsSubject(m.Service), nil)
		}
	case changefeed.DocumentSet:
		if validChange(c) {
			u.documents[documentSubject(c.Document)] = c.Document
		}
	case changefeed.DocumentGone:
		if validChange(c) {
			u.documents[documentSubject(c.Document)] = nil
		}
	}
}

func (u *update) setNode(n *catalog.Node) {
	name := catalog.Fold(n.Name)
	u.dropNode(name)
	u.nodes[name] = n
	if a, ok := parseAddr(n.Address); ok {
		u.addr(a).nodes[key{node: name}] = n
	}
}

func (u *update) dropNode(name string) {
	old, touched := u.nodes[name]
	if !touched {
		if held := u.d.nodes.load(name); held != nil {
			old = held.Node
		}
	}
	if old != nil {
		if a, ok := parseAddr(old.Address); ok {
			u.addr(a).nodes[key{node: name}] = nil
		}
	}
	u.nodes[name] = nil
}

func (u *update) setInstance(i *catalog.Instance) {
	node, id := catalog.Fold(i.Node.Name), catalog.Fold(i.Service.ID)
	u.dropInstance(node, id) // the instance's service name or address may have changed
	byID := u.d.instances[node]
	if byID == nil {
		byID = map[string]*catalog.Instance{}
		u.d.instances[node] = byID
	}
	byID[id] = i
	k := key{node, id}
	u.service(ServiceSubject(i.Service.Name))[k] = i
	if s, ok := endpointsOf(i); ok {
		u.service(s)[k] = i
	}
	if a, ok := parseAddr(i.Service.Address); ok {
		u.addr(a).services[k] = i
	}
}

func (u *update) dropInstance(node, id string) {
	byID := u.d.instances[node]
	old := byID[id]
	if old == nil {
		return
	}
	delete(byID, id)
	if len(byID) == 0 {
		delete(u.d.instances, node)
	}
	k := key{node, id}
	u.service(ServiceSubject(old.Service.Name))[k] = nil
	if s, ok := endpointsOf(old); ok {
		u.service(s)[k] = nil
	}
	if a, ok := parseAddr(old.Service.Address); ok {
		u.addr(a).services[k] = nil
	}
}

func (u *update) service(s Subject) edits[catalog.Instance] {
	e := u.services[s]
	if e == nil {
		e = edits[catalog.Instance]{}
		u.services[s] = e
	}
	return e
}

func (u *update) addr(a netip.Addr) *addrEdits {
	e := u.addrs[a]
	if e == nil {
		e = &addrEdits{edits[catalog.Node]{}, edits[catalog.Instance]{}}
		u.addrs[a] = e
	}
	return e
}

func (u *update) publish(index uint64) {
	for s, e := range u.services {
		u.publishService(s, e, index)
	}
	for s := range u.rules {
		if u.services[s] == nil {
			u.publishService(s, nil, index)
		}
	}
	for s, d := range u.documents {
		old := u.d.documents.load(s)
		if isWithheld(d) && isWithheld(old) {
			continue
		}
		if d == nil {
			u.d.documents.delete(s)
		} else {
			u.d.documents.store(s, d)
		}
		u.d.listeners.notifyDocument(s, old, d)
	}
	for name, n := range u.nodes {
		if was := u.d.nodes.load(name) != nil; was != (n != nil) {
			u.d.countParents(name, !was)
		}
		if n == nil {
			u.d.nodes.delete(name)
			u.d.names.remove(KindNode, name)
		} else {
			u.d.names.add(KindNode, name)
			u.d.nodes.store(name, &Node{Node: n, Index: index})
		}
		u.d.listeners.notify(KindNode, name)
	}
	for a, e := range u.addrs {
		next := &Address{}
		if held := u.d.addrs.load(a); held != nil {
			*next = *held
		}
		next.Nodes = merge(next.Nodes, e.nodes, nodeKey)
		next.Services = merge(next.Services, e.services, instanceKey)
		if len(next.Nodes) == 0 && len(next.Services) == 0 {
			u.d.addrs.delete(a)
		} else {
			u.d.addrs.store(a, next)
		}
		if len(u.d.listeners) > 0 { // avoid allocating the address string if nobody is listening
			u.d.listeners.notify(KindAddress, AddressSubject(a).Name)
		}
	}
}

func (u *update) publishService(s Subject, e edits[catalog.Instance], index uint64) {
	services, next := u.d.servicesOf(s.Kind), &Service{Index: index}
	if held := services.load(s.Name); held != nil {
		next.Instances, next.Rules = held.Instances, held.Rules
	}
	if r, touched := u.rules[s]; touched {
		next.Rules = r
	}
	if len(e) > 0 || next.Instances == nil {
		next.Instances = merge(next.Instances, e, instanceKey)
	}
	if next.absent() {
		services.delete(s.Name)
		u.d.names.remove(s.Kind, s.Name)
	} else {
		next.named(s)
		u.d.names.add(s.Kind, s.Name)
		services.store(s.Name, next)
	}
	u.d.listeners.notify(s.Kind, s.Name)
}

func instanceKey(i *catalog.Instance) key {
	return key{catalog.Fold(i.Node.Name), catalog.Fold(i.Service.ID)}
}

func nodeKey(n *catalog.Node) key { return key{node: catalog.Fold(n.Name)} }

// parseAddr parses and normalizes an IP address for reverse lookups. It reports false for host
// names.
func parseAddr(s string) (netip.Addr, bool) {
	a, err := netip.ParseAddr(s)
	if err != nil {
		return netip.Addr{}, false
	}
	return a.Unmap().WithZone(""), true
}
