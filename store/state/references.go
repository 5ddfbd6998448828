package state

import (
	"iter"

	"consul.internal/model/catalog"
)

// This file finds the few records of the catalog that refer to other names, without reading the others.

// byHostName is an index of the nodes and of the services. It lists only the records with an address that is a host name.
const byHostName = "host-name"

// InstancesWithHostNames yields, without their checks, the instances for which catalog.Instance.HostNames is not empty.
func (s *State) InstancesWithHostNames() iter.Seq[*catalog.Instance] {
	return func(yield func(*catalog.Instance) bool) {
		tx := s.read(nil)
		for row := range withPrefix[*serviceRow](tx, tableServices, byHostName, "") {
			if !yield(bareInstance(tx, row)) {
				return
			}
		}
		for n := range withPrefix[*catalog.Node](tx, tableNodes, byHostName, "") {
			for row := range withPrefix[*serviceRow](tx, tableServices, primary, nodeKey(n.Name)) {
				if row.Service.HostNames() == nil && !yield(bareInstance(tx, row)) {
					return
				}
			}
		}
	}
}

// MeshEndpoints yields the proxies and the native instances of all services.
func (s *State) MeshEndpoints() iter.Seq[*catalog.Service] {
	return servicesOf(withPrefix[*serviceRow](s.read(nil), tableServices, byConnect, ""))
}

// ServicesOn yields the services of the node with the given name, sorted by ID.
func (s *State) ServicesOn(node string) iter.Seq[*catalog.Service] {
	return servicesOf(withPrefix[*serviceRow](s.read(nil), tableServices, primary, nodeKey(node)))
}

func servicesOf(rows iter.Seq[*serviceRow]) iter.Seq[*catalog.Service] {
	return func(yield func(*catalog.Service) bool) {
		for row := range rows {
			if !yield(row.Service) {
				return
			}
		}
	}
}
