package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"consul.internal/internal/reconcile"
	"consul.internal/model/catalog"
)

// maxInstances limits the instances of a cluster, so that their list fits into maxAnswer.
const maxInstances = 100_000

// maxMetaPairs is the maximum number of metadata pairs that the catalog accepts for an instance.
const maxMetaPairs = 64

// instance is a service in the catalog with the status of its one check.
type instance struct {
	*catalog.Service
	status catalog.Status
}

func (i instance) equal(o instance) bool { return i.status == o.status && i.SameContent(o.Service) }

// origin returns the Kubernetes service that the instance comes from.
func (i instance) origin() objectName { return objectName{i.Meta[metaNamespace], i.Meta[metaService]} }

func serviceObject(n objectName) string { return "service " + n.String() }

// cluster is a snapshot of the Kubernetes objects. A map is nil if listing its kind has not succeeded yet.
type cluster struct {
	services map[objectName]*service
	slices   map[objectName]*endpointSlice
	nodes    map[objectName]*node
}

func (c cluster) slicesByService() map[objectName][]*endpointSlice {
	all := map[objectName][]*endpointSlice{}
	for _, s := range c.slices {
		owner := objectName{s.Metadata.Namespace, s.Metadata.Labels.Service}
		all[owner] = append(all[owner], s)
	}
	return all
}

// translate converts Kubernetes objects to catalog instances, keyed by ID. A service with an invalid annotation keeps its
// registered instances for as long as they route to a ready pod.
func (r *rules) translate(c cluster) (reconcile.List[string, instance], error) {
	slicesOf := c.slicesByService()
	invalid := map[objectName]map[string]bool{} // for each invalid service, the addresses to keep
	list := reconcile.List[string, instance]{
		Wanted: map[string]instance{}, Problems: map[string]error{},
		Keep: func(_ string, i instance) bool { return invalid[i.origin()][i.Address] },
	}
	for name, s := range c.services {
		t := translation{rules: r, service: s, slices: slicesOf[name], nodes: c.nodes, wanted: list.Wanted}
		if err := t.run(); err != nil {
			invalid[name], t.warning = t.readyAddresses(), fmt.Errorf("%w; until then the service only keeps its ready instances", err)
		}
		if t.warning != nil {
			list.Problems[serviceObject(name)] = t.warning
		}
		if len(list.Wanted) > maxInstances {
			return list, fmt.Errorf("the cluster has more than %d instances: leave some out with -deny-k8s-namespace", maxInstances)
		}
	}
	return list, nil
}

// translation adds the instances of one service to wanted.
type translation struct {
	*rules
	service *service
	slices  []*endpointSlice
	nodes   map[objectName]*node
	wanted  map[string]instance

	common    *catalog.Service
	portName  string
	exactPort int
	warning   error // non-fatal problem, such as an ignored annotation
}

func (t *translation) run() error {
	s := t.service
	selected, err := t.selects(s)
	if !selected {
		return err
	}
	if s.Spec.Type == "ExternalName" || (s.Spec.Type == "ClusterIP" && !t.clusterIP) {
		if s.Metadata.Annotations["sync"] != "" {
			t.warning = errors.New("services of the type " + s.Spec.Type + " are not registered: remove the annotation service-sync")
		}
		return nil
	}
	if t.common, err = t.template(s); err != nil {
		return err
	}
	if t.portName, t.exactPort, err = defaultPort(s); err != nil {
		return err
	}
	t.common.Weights.Passing, err = s.Metadata.Annotations.weight()
	t.warning = cmp.Or(err, s.Metadata.Annotations.unknown())
	// If several slices have the same endpoint, their order decides which is used. Sort them to keep the result stable.
	slices.SortFunc(t.slices, func(a, b *endpointSlice) int { return cmp.Compare(a.Metadata.Name, b.Metadata.Name) })
	switch {
	case len(s.Spec.ExternalIPs) > 0:
		t.addFronts(s.Spec.ExternalIPs)
	case s.Spec.Type == "LoadBalancer" && !t.balancerEndpoints:
		t.addFronts(t.balancers())
	case s.Spec.Type == "NodePort":
		t.addNodes()
	default:
		t.addPods()
	}
	return nil
}

// readyAddresses returns the pod, node, external and load balancer addresses that route to a ready pod. It ignores the service's
// type and annotations.
func (t *translation) readyAddresses() map[string]bool {
	ready := map[string]bool{}
	for _, s := range t.slices {
		for e := range s.live {
			if !e.ready() {
				continue
			}
			ready[e.Addresses[0]] = true
			if n := t.nodes[objectName{name: e.NodeName}]; n != nil {
				ready[n.address(t.nodeAddresses, familyOf(e.Addresses[0]))] = true
			}
		}
	}
	if len(ready) > 0 {
		for _, address := range slices.Concat(t.service.Spec.ExternalIPs, t.balancers()) {
			ready[address] = true
		}
	}
	return ready
}

// balancers returns the addresses and host names of the service's load balancer.
func (t *translation) balancers() (addresses []string) {
	for _, in := range t.service.Status.LoadBalancer.Ingress {
		addresses = append(addresses, cmp.Or(in.IP, in.Hostname))
	}
	return addresses
}

// addFronts adds an instance for each external IP or load balancer address. These addresses route to all pods, so they are healthy
// while any pod is ready.
func (t *translation) addFronts(addresses []string) {
	ready := false
	for _, s := range t.slices {
		for e := range s.live {
			ready = ready || e.ready()
		}
	}
	base := t.withPorts(t.service.Spec.Ports, t.portName, func(p port) int { return p.Port })
	for _, address := range addresses {
		t.add(base, address, ready, nil, nil)
	}
}

// addNodes adds an instance for each node that runs a pod of the service. It picks a node address in the pod's IP family, because a
// NodePort does not forward between families.
func (t *translation) addNodes() {
	base := t.withPorts(t.service.Spec.Ports, t.portName, func(p port) int { return p.NodePort })
	for _, s := range t.slices {
		for e := range s.live {
			n := t.nodes[objectName{name: e.NodeName}]
			if n == nil {
				continue // the node was deleted before its pods
			}
			family, served := familyOf(e.Addresses[0]), t.service.Spec.IPFamilies
			if family != "" && len(served) > 0 && !slices.Contains(served, family) {
				continue
			}
			address := n.address(t.nodeAddresses, family)
			if address == "" && t.warning == nil {
				t.warning = fmt.Errorf("node %s is left out, because it has no %s address of the types %v: see -node-port-sync-type",
					e.NodeName, cmp.Or(family, "IP"), t.nodeAddresses)
			}
			t.add(base, address, e.ready(), t.locality(e), [][2]string{{metaNode, e.NodeName}, {metaZone, e.Zone}})
		}
	}
}

func (t *translation) addPods() {
	for _, s := range t.slices {
		number := func(want port) int {
			if i := slices.IndexFunc(s.Ports, func(p port) bool { return p.Name == want.Name }); i >= 0 {
				return s.Ports[i].Port
			}
			return 0
		}
		ports := t.service.Spec.Ports
		base := t.withPorts(ports, t.portName, number)
		if base.Port == 0 && len(ports) > 0 {
			// The pods lack the default port, or their slice lags behind a change to the service. They still serve traffic, so try
			// another port.
			has := func(p port) bool { return number(p) != 0 }
			if !slices.ContainsFunc(ports, has) {
				ports = s.Ports
			}
			first := slices.IndexFunc(ports, has)
			if first < 0 {
				continue
			}
			if t.service.Metadata.Annotations["port"] != "" {
				t.warning = fmt.Errorf("pods without the port %q are left out: see the annotation service-port", t.portName)
				continue
			}
			base = t.withPorts(ports, ports[first].Name, number)
		}
		for e := range s.live {
			t.add(base, e.Addresses[0], e.ready(), t.locality(e), [][2]string{
				{metaRefKind, e.TargetRef.Kind}, {metaRefName, e.TargetRef.Name}, {metaNode, e.NodeName}, {metaZone, e.Zone},
			})
		}
	}
}

// withPorts returns a copy of t.common with the given ports. byDefault is the name of the default port. The number function returns
// the port number to register, or 0 to omit the port.
func (t *translation) withPorts(ports []port, byDefault string, number func(port) int) *catalog.Service {
	s := *t.common
	s.Meta, s.Port = maps.Clone(s.Meta), t.exactPort
	for _, p := range ports {
		n := number(p)
		if t.exactPort == 0 && p.Name == byDefault {
			s.Port = n
		}
		if n != 0 && p.Name != "" {
			isDefault := p.Name == byDefault || (n == t.exactPort && s.Ports.Default() == 0)
			s.Ports = append(s.Ports, catalog.ServicePort{Name: p.Name, Port: n, Default: isDefault})
			s.Meta["port-"+p.Name] = strconv.Itoa(n)
		}
	}
	if len(s.Ports) > 0 && s.Ports.Default() == 0 { // the catalog requires one named port to be the default
		s.Ports = append(s.Ports, catalog.ServicePort{Name: "_default", Port: s.Port, Default: true})
	}
	return &s
}

// add adds an instance to t.wanted. If several endpoints map to the same instance, it is healthy while any of them is ready. A pair
// in meta is omitted if its value is empty, if an annotation sets the same key, or if maxMetaPairs is reached.
func (t *translation) add(base *catalog.Service, address string, ready bool, at *catalog.Locality, meta [][2]string) {
	id := t.service.Metadata.Namespace + "_" + t.service.Metadata.Name + "_" + address + "_" + strconv.Itoa(base.Port)
	if address == "" || t.wanted[id].status == catalog.Passing {
		return
	}
	s := *base
	s.ID, s.Address, s.Locality, s.Meta = id, address, at, maps.Clone(s.Meta)
	for _, pair := range meta {
		if _, given := s.Meta[pair[0]]; !given && pair[1] != "" && len(s.Meta) < maxMetaPairs {
			s.Meta[pair[0]] = pair[1]
		}
	}
	i := instance{&s, catalog.Critical}
	if ready {
		i.status = catalog.Passing
	}
	t.wanted[id] = i
}

func (t *translation) locality(e *endpoint) *catalog.Locality {
	at := catalog.Locality{Zone: e.Zone}
	if n := t.nodes[objectName{name: e.NodeName}]; n != nil {
		at = catalog.Locality{Region: n.Metadata.Labels.Region, Zone: cmp.Or(e.Zone, n.Metadata.Labels.Zone)}
	}
	if at == (catalog.Locality{}) {
		return nil
	}
	return &at
}

// live yields the endpoints that are not terminating.
func (s *endpointSlice) live(yield func(*endpoint) bool) {
	for i := range s.Endpoints {
		if e := &s.Endpoints[i]; len(e.Addresses) > 0 && !e.Conditions.Terminating && !yield(e) {
			return
		}
	}
}

func (e *endpoint) ready() bool { return e.Conditions.Ready == nil || *e.Conditions.Ready }

// familyOf returns the IP family of an address as Kubernetes names it, or "" for a host name.
func familyOf(address string) string {
	switch ip, err := netip.ParseAddr(address); {
	case err != nil:
		return ""
	case ip.Is4():
		return "IPv4"
	}
	return "IPv6"
}

// address returns an address of the node in the given IP family, trying types in order. It returns "" if there is none. An empty
// family matches any address.
func (n *node) address(types []string, family string) string {
	for _, kind := range types {
		for _, a := range n.Status.Addresses {
			if a.Type == kind && (family == "" || familyOf(a.Address) == family) {
				return a.Address
			}
		}
	}
	return ""
}
