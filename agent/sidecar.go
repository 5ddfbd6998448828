package agent

import (
	"cmp"
	"maps"
	"time"

	"go.uber.org/zap"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// proxyStart returns the delay before the first check of a sidecar. An external proxy gets 5 s, because its process can start only
// after the sidecar is registered.
func (r *registrar) proxyStart() time.Duration {
	if r.proxy == nil {
		return 5 * time.Second
	}
	return r.cfg.ProxyStart
}

// Proxy runs the sidecars of this machine. Its methods do not block.
type Proxy interface {
	Set(svc *catalog.Service, local definition.Sidecar, token func() string)
	Remove(id string)
}

// namedPorts returns the ports that defs and their sidecars set explicitly.
func namedPorts(defs ...definition.Service) map[int]bool {
	named := map[int]bool{}
	for i := range defs {
		named[defs[i].Port] = true
		if car := defs[i].Connect.SidecarService; car != nil {
			named[car.Port] = true
			for _, e := range definition.ExposedPaths(&car.Proxy) {
				named[e.ListenerPort] = true
			}
		}
	}
	return named
}

// planSidecar assigns ports to the sidecar of service def and returns the sidecar's plan. The sidecar definition must be valid.
// parent is the service's own plan; its exposed checks get their ports here too.
func (c *Config) planSidecar(def *definition.Service, parent *servicePlan, free *ports, named map[int]bool) (_ *servicePlan, err error) {
	id, given, port := parent.service.ID+definition.SidecarSuffix, def.Connect.SidecarService, 0
	if given.Port == 0 && given.SocketPath == "" {
		if port, err = free.take(id, "", c.SidecarPorts, named); err != nil {
			return nil, err
		}
	}
	p := planService(def.SidecarService(c.ProxyBind, port))
	p.sidecar = &definition.Sidecar{Unit: def.Connect.Unit, User: def.Connect.User, Ports: def.Ports}
	for _, cp := range parent.checks {
		e, ok := definition.ExposedCheck(cp.def)
		if !ok || given.Proxy.Expose.Text("Checks") != "true" {
			continue
		}
		if e.ListenerPort, err = free.take(id, cp.id, c.ExposePorts, named); err != nil {
			return nil, err
		}
		cp.def.ExposedPort, cp.check.ExposedPort = e.ListenerPort, e.ListenerPort
		p.sidecar.Checks = append(p.sidecar.Checks, e)
	}
	return p, nil
}

// refusesSocket reports whether p forwards to a Unix socket although enable_script_checks is off. The built-in proxy refuses such a
// registration from the HTTP API, because it would let the client reach any socket that the agent can open, such as Docker's.
func (c *Config) refusesSocket(p *catalog.Proxy) bool {
	return p.LocalServiceSocketPath != "" && !c.EnableScriptChecks
}

// updateProxy tells the proxy about the current registration, if any, of the service with the given
// ID. mu must be held.
func (r *registrar) updateProxy(id string) {
	r.ports.release(id)
	switch e, _ := r.state.service(id); {
	case r.proxy == nil:
	case e.sidecar == nil, r.cfg.runByNomad(&e):
		r.proxy.Remove(id)
	case e.from == fromAPI && r.cfg.refusesSocket(&e.base.Proxy): // the sidecar was persisted under settings that allowed it
		r.log.Error("The built-in proxy does not run a sidecar that was registered over HTTP and connects to a Unix socket; "+
			"define its service in the agent's configuration files", zap.String("service", id))
		r.proxy.Remove(id)
	default:
		local, caller := *e.sidecar, r.callerOf(&e)
		local.Unit, local.User = caller.Unit, caller.User
		r.proxy.Set(e.base, local, func() string { return cmp.Or(r.state.tokenFor(e.token, e.from, false), r.state.tokens.Agent()) })
	}
}

// sidecarOf returns the ID of the sidecar that was registered with a service.
func (l *Local) sidecarOf(id string) (string, bool) {
	e, _ := l.state.service(id + definition.SidecarSuffix)
	return id + definition.SidecarSuffix, e.sidecar != nil
}

// proxyInfo converts p to the form that the agent endpoints return. As in Consul, it differs from
// the catalog's form in two fields: Upstreams and Expose.
func proxyInfo(p catalog.Proxy) *ProxyInfo {
	each := func(list []catalog.Object, change func(catalog.Object)) (out []any) {
		for _, o := range list {
			o = maps.Clone(o)
			change(o)
			out = append(out, map[string]any(o))
		}
		return out
	}
	p.Upstreams = each(catalog.Objects(p.Upstreams), func(o catalog.Object) {
		if o.Text("Datacenter") == "" {
			delete(o, "Datacenter")
		}
	})
	if paths := p.Expose.List("Paths"); len(paths) > 0 {
		p.Expose = maps.Clone(p.Expose)
		p.Expose["Paths"] = each(paths, func(o catalog.Object) { o["ParsedFromCheck"] = o.Text("ParsedFromCheck") == "true" })
	}
	return (*ProxyInfo)(&p)
}

// withoutVirtual returns the tagged addresses of s, minus the virtual address that the servers add.
func withoutVirtual(s *catalog.Service) map[string]catalog.ServiceAddress {
	if s.MeshService() == "" {
		return s.TaggedAddresses
	}
	tagged := maps.Clone(s.TaggedAddresses)
	delete(tagged, catalog.TaggedVirtual)
	return tagged
}
