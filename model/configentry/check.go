package configentry

import "iter"

// Set gives access to all config entries.
type Set interface {
	// Get returns an entry, or nil if it does not exist.
	Get(kind, name string) *Entry
	// List returns the entries of a kind.
	List(kind string) iter.Seq[*Entry]
}

func protocolOfHTTP(p string) bool { return p == "http" || p == "http2" || p == "grpc" }

func validProtocol(p string) bool { return p == "" || p == "tcp" || protocolOfHTTP(p) }

// Protocol returns the protocol of a service: from its service-defaults, else from
// proxy-defaults, else tcp.
func Protocol(s Set, service string) string {
	if e := s.Get(KindServiceDefaults, service); e != nil && e.Body.ServiceDefaults.Protocol != "" {
		return e.Body.ServiceDefaults.Protocol
	}
	if e := s.Get(KindProxyDefaults, ProxyDefaultsName); e != nil {
		if p := e.Body.ProxyDefaults.Protocol(); p != "" {
			return p
		}
	}
	return "tcp"
}

// Check validates s after the named entry has been written or deleted. The discovery chains
// that use the entry, and all ingress gateways, must remain consistent.
func Check(s Set, kind, name string) error {
	switch kind {
	case KindIngressGateway:
		if e := s.Get(kind, name); e != nil {
			return checkIngress(s, e)
		}
		return nil
	case KindProxyDefaults, KindServiceDefaults, KindServiceRouter, KindServiceSplitter, KindServiceResolver:
	default:
		return nil
	}
	affected := s
	if kind != KindProxyDefaults {
		affected = reaching(s, name)
	}
	seen := map[string]bool{}
	for _, k := range []string{KindServiceRouter, KindServiceSplitter, KindServiceResolver} {
		for e := range affected.List(k) {
			if seen[e.Name] {
				continue
			}
			seen[e.Name] = true
			c := chain{set: s, name: e.Name, protocol: Protocol(s, e.Name), visited: map[string]bool{}, splits: map[string]visit{}}
			err := c.walk()
			if err != nil && (kind == KindProxyDefaults || c.visited[name]) {
				return err
			}
		}
	}
	for e := range s.List(KindIngressGateway) {
		if err := checkIngress(s, e); err != nil {
			return err
		}
	}
	return nil
}

func checkIngress(s Set, e *Entry) error {
	for _, l := range e.Body.IngressGateway.Listeners {
		for _, svc := range l.Services {
			if svc.Name == "*" {
				continue
			}
			if p := Protocol(s, svc.Name); p != l.Protocol {
				return refuse([]string{svc.Name},
					"service %q has protocol %q, which does not match defined listener protocol %q", svc.Name, p, l.Protocol)
			}
		}
	}
	return nil
}

// chain is the path from a service name to instances, through router, splitters and
// resolvers.
type chain struct {
	set      Set
	name     string
	protocol string
	visited  map[string]bool  // services in the chain
	splits   map[string]visit // traversal state of each splitter, by service name
}

// visit is a splitter's traversal state, used to detect cycles and visit each splitter once.
type visit uint8

const (
	entered visit = iota + 1
	done
)

func (c *chain) walk() error {
	if e := c.set.Get(KindServiceRouter, c.name); e != nil {
		c.visited[c.name] = true
		for _, r := range e.Body.ServiceRouter.Routes {
			service, subset := c.name, ""
			if d := r.Destination; d != nil {
				subset = d.ServiceSubset
				if d.Service != "" {
					service = d.Service
				}
			}
			if err := c.descend(service, subset); err != nil {
				return err
			}
		}
	}
	if err := c.descend(c.name, ""); err != nil {
		return err
	}
	// Only a splitter marked Active may split a TCP service. Release 0.2.0, which never sets Active, rejected TCP splitters, and
	// replaying its raft log must give the same result.
	splitter := c.set.Get(KindServiceSplitter, c.name)
	advanced := c.set.Get(KindServiceRouter, c.name) != nil || (splitter != nil && !splitter.Active)
	if advanced && !protocolOfHTTP(c.protocol) {
		return refuse([]string{c.name},
			"discovery chain %q uses a protocol %q that does not permit advanced routing or splitting behavior: "+
				"set Protocol to http, http2 or grpc in its service-defaults", c.name, c.protocol)
	}
	return nil
}

// descend validates the chain from service onward: first the service's splitter, unless a subset
// is given, and then the resolvers it leads to.
func (c *chain) descend(service, subset string) error {
	c.visited[service] = true
	if p := Protocol(c.set, service); p != c.protocol {
		return c.inconsistent(service, p)
	}
	e := c.set.Get(KindServiceSplitter, service)
	if e == nil || subset != "" {
		return c.resolve(service, subset)
	}
	switch c.splits[service] {
	case entered:
		return refuse([]string{service},
			"detected circular reference: service-splitter %q leads to itself; remove one of the splits in the loop", service)
	case done:
		return nil
	}
	c.splits[service] = entered
	defer func() { c.splits[service] = done }()
	for _, s := range e.Body.ServiceSplitter.Splits {
		next := service
		if s.Service != "" {
			next = s.Service
		}
		var err error
		if next == service {
			err = c.resolve(next, s.ServiceSubset)
		} else {
			err = c.descend(next, s.ServiceSubset)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// resolve follows the resolver of a service and its redirects.
func (c *chain) resolve(service, subset string) error {
	seen := map[string]bool{}
	for {
		c.visited[service] = true
		e := c.set.Get(KindServiceResolver, service)
		if e == nil {
			if subset != "" {
				return noSubset(service, subset)
			}
			return nil
		}
		r := e.Body.ServiceResolver
		if subset == "" {
			subset = r.DefaultSubset
		}
		to := r.Redirect
		local := to != nil && to.Datacenter == "" && to.Peer == ""
		switch {
		case to == nil && subset != "" && !r.has(subset):
			return noSubset(service, subset)
		case !local || to.Service == "" || to.Service == service:
			return nil
		case seen[service]:
			return refuse([]string{service},
				"detected circular resolver redirect: %q leads to itself; remove one of the redirects in the loop", service)
		}
		seen[service] = true
		if p := Protocol(c.set, to.Service); p != c.protocol {
			return c.inconsistent(to.Service, p)
		}
		service, subset = to.Service, to.ServiceSubset
	}
}

func (c *chain) inconsistent(service, protocol string) error {
	return refuse([]string{c.name, service}, "discovery chain %q uses inconsistent protocols; service %q has %q which is not %q",
		c.name, service, protocol, c.protocol)
}

func noSubset(service, subset string) error {
	return refuse([]string{service},
		"service %q does not have a subset named %q: define it in the Subsets of its service-resolver", service, subset)
}
