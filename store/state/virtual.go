package state

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/hashicorp/go-memdb"

	"consul.internal/model/capability"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
)

// virtualRow records a mesh service's virtual address.
//
// The row for catalog.AllServices has number 0 and enables the feature: registrations are assigned
// addresses only once it exists. It is created by a command that older releases cannot read, which
// ensures that all servers apply each registration identically.
type virtualRow struct {
	Service string   // case-folded
	Number  uint32   // see catalog.VirtualAddress
	Manual  []string `cbor:",omitempty"` // additional addresses assigned by users
}

const (
	tableVirtual = "virtual-ips"
	byNumber     = "number"
)

func virtualTable() table {
	return table{
		level:  capability.Mesh,
		record: func() any { return new(virtualRow) },
		schema: &memdb.TableSchema{Name: tableVirtual, Indexes: indexSchemas(
			newIndex(primary, true, func(r *virtualRow) (string, bool) { return nameKey(r.Service), true }),
			newIndex(byNumber, false, func(r *virtualRow) (string, bool) {
				return string(binary.BigEndian.AppendUint32(nil, r.Number)), true
			}),
		)},
	}
}

func (r *virtualRow) address() string { return catalog.VirtualAddress(r.Number).String() }

// Virtual reports whether virtual addresses are enabled and, if not, whether any instance needs one.
func (s *State) Virtual(ws memdb.WatchSet) (on, needed bool) {
	tx := s.read(ws)
	if _, on = firstWatched[*virtualRow](tx, ws, tableVirtual, primary, nameKey(catalog.AllServices)); !on {
		_, needed = firstWatched[*serviceRow](tx, ws, tableServices, byConnect+"_prefix", "")
	}
	return on, needed
}

func (t *Txn) virtual(service string) *virtualRow {
	r, _ := get[*virtualRow](t, tableVirtual, nameKey(service))
	return r
}

// EnableVirtual enables virtual addresses and assigns one to each existing mesh service.
func (t *Txn) EnableVirtual() {
	if t.virtual(catalog.AllServices) != nil {
		return
	}
	t.put(tableVirtual, nameKey(catalog.AllServices), &virtualRow{Service: catalog.AllServices})
	t.mesh.add(catalog.AllServices)
	for _, row := range slices.Collect(withPrefix[*serviceRow](t.reader(tableServices), tableServices, byConnect, "")) {
		t.ensureService(t.bareInstance(row).Node, row.Service)
	}
	for _, e := range slices.Collect(configSet{ConfigWriter{t}}.List(configentry.KindServiceResolver)) {
		t.assignVirtual(e.Name)
	}
	for _, e := range slices.Collect(configSet{ConfigWriter{t}}.List(configentry.KindTrafficPolicy)) {
		if e.Leads() {
			t.assignVirtual(e.Name)
		}
	}
	for _, e := range slices.Collect(configSet{ConfigWriter{t}}.List(configentry.KindServiceSplitter)) {
		if e.Active {
			t.assignVirtual(e.Name)
		}
	}
}

// routed reports whether a config entry keeps a service in the mesh, even without instances.
func (t *Txn) routed(service string) bool {
	entries := configSet{ConfigWriter{t}}
	return entries.Get(configentry.KindServiceResolver, service) != nil || entries.Get(configentry.KindTrafficPolicy, service).Leads() ||
		entries.Get(configentry.KindServiceSplitter, service).IsActive()
}

// assignVirtual returns a service's row, creating it with the lowest free number if necessary. It
// returns nil while virtual addresses are disabled.
func (t *Txn) assignVirtual(service string) *virtualRow {
	if service == "" || service == catalog.AllServices || t.virtual(catalog.AllServices) == nil {
		return nil
	}
	if r := t.virtual(service); r != nil {
		return r
	}
	r := &virtualRow{Service: catalog.Fold(service)}
	for other := range withPrefix[*virtualRow](t.reader(tableVirtual), tableVirtual, byNumber, "") {
		if other.Number != r.Number {
			break
		}
		r.Number++
	}
	t.put(tableVirtual, nameKey(service), r)
	t.mesh.add(r.Service)
	return r
}

// tagVirtual adds the virtual address to s.TaggedAddresses if s is a proxy or a mesh-native instance.
func (t *Txn) tagVirtual(s *catalog.Service) {
	if r := t.assignVirtual(s.MeshService()); r != nil {
		tagged := make(map[string]catalog.ServiceAddress, len(s.TaggedAddresses)+1)
		maps.Copy(tagged, s.TaggedAddresses)
		tagged[catalog.TaggedVirtual] = catalog.ServiceAddress{Address: r.address(), Port: s.Port}
		s.TaggedAddresses = tagged
	}
}

// releaseVirtual frees the virtual address of a service that has no instance or proxy left. The address stays assigned while a
// config entry routes the service, or until the end of a drain during which the service lost instances.
func (t *Txn) releaseVirtual(service string) {
	r := t.virtual(service)
	if r == nil || r.Number == 0 {
		return
	}
	if _, used := get[*nameRow](t, tableNames, nameKey(service)); used || t.routed(service) {
		return
	}
	if _, used := first[*serviceRow](t.reader(tableServices), tableServices, byConnect, nameKey(service)); used {
		return
	}
	if (ruleReader{read: t.reader}).keptBy(service) != nil {
		t.rulesChanged(service)
		return
	}
	t.remove(tableVirtual, nameKey(service), r)
	t.removed = append(t.removed, r.removals()...)
}

type ManualResult struct {
	Found bool     // the service has a virtual address
	From  []string // services from which an address was taken
}

// SetManual replaces a service's user-assigned addresses, removing them from any other service that
// has them.
func (t *Txn) SetManual(service string, addresses []string) (out ManualResult) {
	own := t.virtual(service)
	if out.Found = own != nil && own.Number != 0; !out.Found {
		return out
	}
	for _, r := range slices.Collect(withPrefix[*virtualRow](t.reader(tableVirtual), tableVirtual, primary, "")) {
		left := slices.DeleteFunc(slices.Clone(r.Manual), func(a string) bool { return slices.Contains(addresses, a) })
		if r.Number != own.Number && len(left) < len(r.Manual) {
			t.put(tableVirtual, nameKey(r.Service), &virtualRow{r.Service, r.Number, left})
			out.From = append(out.From, r.Service)
		}
	}
	t.put(tableVirtual, nameKey(service), &virtualRow{own.Service, own.Number, addresses})
	return out
}
