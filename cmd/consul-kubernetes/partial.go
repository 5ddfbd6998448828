package main

import "consul.internal/model/catalog"

// complete fills the gaps in wanted when services, EndpointSlices or nodes could not be listed yet. It takes the missing data from
// the instances that are already registered.
func (c cluster) complete(wanted, registered map[string]instance) {
	slicesOf := c.slicesByService()
	for id, have := range registered {
		service := c.services[have.origin()]
		want, translated := wanted[id]
		switch {
		case translated:
			want.Locality = have.Locality // locality comes from the node list, which is missing
		case c.services != nil && service == nil:
		case c.slices == nil:
			wanted[id] = have
		case service == nil || service.Spec.Type == "NodePort":
			if next, stays := have.revised(slicesOf[have.origin()]); stays {
				wanted[id] = next
			}
		}
	}
}

// revised updates the instance's status using only the EndpointSlices of its service. It returns false if the instance's pod is
// gone.
func (i instance) revised(slices []*endpointSlice) (instance, bool) {
	node := i.Meta[metaNode]
	// own is true if some endpoint has the instance's address. near is true if the instance may forward traffic to some endpoint.
	var own, ownReady, near, nearReady bool
	for _, s := range slices {
		for e := range s.live {
			if e.Addresses[0] == i.Address {
				own, ownReady = true, ownReady || e.ready()
			}
			if node == "" || e.NodeName == node {
				near, nearReady = true, nearReady || e.ready()
			}
		}
	}
	switch {
	case ownReady:
		i.status = catalog.Passing
	case !own && i.Meta[metaRefName] != "", !near && node != "":
		return i, false
	case own, !nearReady:
		i.status = catalog.Critical
	}
	return i, true
}
