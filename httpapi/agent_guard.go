package httpapi

import (
	"cmp"
	"net/http"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// agentGuard authorizes requests to the agent's local endpoints, which never reach a server.
type agentGuard struct{ *Server }

func (s agentAPI) guard() agentGuard { return agentGuard(s) }

func (s agentGuard) agentRead(next edge.Handler) edge.Handler {
	return s.need(acl.Agent, acl.Read, next)
}

func (s agentGuard) agentWrite(next edge.Handler) edge.Handler {
	return s.need(acl.Agent, acl.Write, next)
}

func (s agentGuard) nodeWrite(next edge.Handler) edge.Handler {
	return s.need(acl.Node, acl.Write, next)
}

func (s agentGuard) operatorRead(next edge.Handler) edge.Handler {
	return s.need(acl.Operator, acl.Read, next)
}

func (s agentGuard) operatorWrite(next edge.Handler) edge.Handler {
	return s.need(acl.Operator, acl.Write, next)
}

// need wraps next so that it requires the given access to a resource. The resource's name is this node's name, or empty for the
// operator resource.
func (s agentGuard) need(what acl.Resource, want acl.Access, next edge.Handler) edge.Handler {
	return func(w http.ResponseWriter, r *http.Request) (any, error) {
		name := s.config().NodeName
		if what == acl.Operator {
			name = ""
		}
		if err := s.Need(r, what, name, want); err != nil {
			return nil, err
		}
		return next(w, r)
	}
}

// needRegister returns an error unless the token may register def and its sidecar. A proxy acts
// on behalf of its destination service, so it also requires write access to that service.
func (s agentGuard) needRegister(r *http.Request, def *definition.Service) error {
	for ; def != nil; def = def.SidecarService("", 0) {
		if err := s.needServiceWrite(r, cmp.Or(def.ID, def.Name), def.Name); err != nil {
			return err
		}
		if to := def.Proxy.DestinationServiceName; to != "" {
			if err := s.Need(r, acl.Service, to, acl.Write); err != nil {
				return err
			}
		}
		for _, id := range def.CheckIDs() { // these IDs may currently belong to another service or to the node
			if err := s.needCheckWrite(r, id); err != nil {
				return err
			}
		}
	}
	return nil
}

// needServiceWrite returns an error unless the token may write both the named service and any
// service currently registered under id.
func (s agentGuard) needServiceWrite(r *http.Request, id, name string) error {
	if err := s.Need(r, acl.Service, name, acl.Write); err != nil {
		return err
	}
	if have, ok := s.deps.Local.NameOf(id); ok && have != name {
		return s.Need(r, acl.Service, have, acl.Write)
	}
	return nil
}

// needServiceIDWrite returns an error unless the token may write the service with the given ID. It accepts an unknown ID, which the
// operation itself reports later.
func (s agentGuard) needServiceIDWrite(r *http.Request, id string) error {
	if have, ok := s.deps.Local.NameOf(id); ok {
		return s.Need(r, acl.Service, have, acl.Write)
	}
	return s.needKnownToken(r)
}

// needServiceControl returns an error unless the request may deregister a service or put it into maintenance. Root may do so for
// any service on the local agent, since root may also do so for the whole node.
func (s agentGuard) needServiceControl(r *http.Request, id string) error {
	if edge.Root(r) != nil {
		return nil
	}
	return s.needServiceIDWrite(r, id)
}

// needKnownToken returns an error if the request's token does not exist.
func (s agentGuard) needKnownToken(r *http.Request) error {
	_, err := s.Principal(r)
	return err
}

// needCheckWrite returns an error unless the token may write the check with the given ID, if
// one exists. Service checks require service:write; node checks require node:write.
func (s agentGuard) needCheckWrite(r *http.Request, id string) error {
	c, ok := s.deps.Local.Check(id)
	if !ok {
		return s.needKnownToken(r)
	}
	return s.needCheckWriteFor(r, c.ServiceID)
}

// needCheckWriteFor returns an error unless the token may write checks of a service, or
// of the node if serviceID is "".
func (s agentGuard) needCheckWriteFor(r *http.Request, serviceID string) error {
	if serviceID == "" {
		return s.Need(r, acl.Node, s.config().NodeName, acl.Write)
	}
	return s.needServiceIDWrite(r, serviceID)
}

// keepReadable deletes the items for which see(item) is false. If it deletes any, it marks the
// response as filtered by ACLs.
func keepReadable[T any](w http.ResponseWriter, who *acl.Principal, items map[string]T, see func(T) bool) map[string]T {
	hidden := false
	for id, v := range items {
		if !see(v) {
			delete(items, id)
			hidden = true
		}
	}
	if hidden {
		edge.SetFiltered(w, who)
	}
	return items
}

func (s agentGuard) canReadCheck(who *acl.Principal) func(*catalog.Check) bool {
	return func(c *catalog.Check) bool {
		if c.ServiceID == "" {
			return who.Allowed(acl.Node, s.config().NodeName, acl.Read)
		}
		return who.Allowed(acl.Service, c.ServiceName, acl.Read)
	}
}

// needServiceRead returns an error unless the token may read the service with the given ID, if
// one exists.
func (s agentGuard) needServiceRead(r *http.Request, id string) error {
	if have, ok := s.deps.Local.NameOf(id); ok {
		return s.Need(r, acl.Service, have, acl.Read)
	}
	return s.needKnownToken(r)
}
