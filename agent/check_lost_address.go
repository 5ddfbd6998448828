package agent

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"consul.internal/model/catalog"
)

// lostAddressType is the type of the checks that report that an address is no longer on any network interface.
const lostAddressType = "address"

// SetLostAddresses sets the addresses that are no longer on any network interface of the machine. If the node or a service instance
// uses a lost address, it gets a critical check. Lost addresses are also removed from the node's tagged addresses. SetLostAddresses
// may be called before Open.
func (l *Local) SetLostAddresses(lost []netip.Addr) {
	s := l.state
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.Equal(s.lost, lost) {
		return
	}
	s.lost = lost
	s.showNode()
	s.markLost("")
	for id := range s.services {
		s.markLost(id)
	}
	s.notify()
	s.changed()
}

// isLost reports whether address is in the list given to SetLostAddresses. mu must be held.
func (s *state) isLost(address string) bool {
	if len(s.lost) == 0 {
		return false
	}
	a, err := netip.ParseAddr(address)
	return err == nil && slices.Contains(s.lost, a.Unmap().WithZone(""))
}

// showNode sets s.node to the configured node minus its lost tagged addresses. If that changes s.node, it triggers a
// synchronisation. mu must be held.
func (s *state) showNode() {
	node := *s.configured
	node.TaggedAddresses = maps.Clone(node.TaggedAddresses)
	maps.DeleteFunc(node.TaggedAddresses, func(_, address string) bool { return s.isLost(address) })
	if !s.node.SameContent(&node) {
		s.node, s.nodeSynced = &node, false
		s.changed()
	}
}

// markLost adds or removes the "Lost address" check of a service, depending on whether the machine has lost one of the service's
// addresses. An empty serviceID selects the node. mu must be held.
func (s *state) markLost(serviceID string) {
	id, addresses := catalog.LostAddress, []string{s.node.Address}
	remedy := "Bring the address back, or restart the agent with another one; its log says whether it moves by itself."
	if e := s.services[serviceID]; e != nil {
		id, addresses = id+":"+serviceID, []string{e.base.Address}
		for _, tag := range slices.Sorted(maps.Keys(e.base.TaggedAddresses)) {
			addresses = append(addresses, e.base.TaggedAddresses[tag].Address)
		}
		remedy = "Register the service with another address, or with none to use the node's."
	}
	switch i, old := slices.IndexFunc(addresses, s.isLost), s.checks[id]; {
	case old != nil && old.from != fromAddress: // a user-defined check has this ID; leave it alone
	case i < 0:
		s.dropCheck(id)
	default:
		text := fmt.Sprintf("No network interface of this machine has the address %s any more.", addresses[i])
		s.putCheck(&checkPlan{id: id, check: &catalog.Check{
			CheckID: id, Name: "Lost address", Type: lostAddressType, Status: catalog.Critical, Output: text, Notes: remedy,
			ServiceID: serviceID, ServiceTags: []string{},
		}}, fromAddress, savedState{}, false)
	}
}
