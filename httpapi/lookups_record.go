package httpapi

import (
	"cmp"
	"net/http"

	"consul.internal/acl"
	"consul.internal/agent/usage"
	"consul.internal/httpapi/edge"
	"consul.internal/model/catalog"
	"consul.internal/model/lookups"
)

// Lookups records the reads of services. The zero value records nothing.
type Lookups struct {
	Table    *usage.Table
	Presence func(lookups.Name) lookups.Presence // must not wait
	Rights   func(secret string) *acl.Principal  // is like guard.Guard.Known; nil without ACLs
}

// recording returns rt with a handler that records its lookups, if it reads services.
func (s *Server) recording(rt edge.Route) edge.Route {
	if s.deps.Lookups.Table == nil {
		return rt
	}
	var service func(*http.Request) string
	switch rt.Path {
	case "/v1/health/service/", "/v1/health/connect/", "/v1/health/checks/", "/v1/catalog/service/", "/v1/catalog/connect/",
		"/v1/agent/health/service/name/":
		service = func(r *http.Request) string { return r.PathValue("item") }
	case "/v1/agent/health/service/id/":
		service = s.serviceWithID
	case "/v1/catalog/services", "/v1/health/state/":
		service = func(*http.Request) string { return lookups.Any }
	default:
		return rt
	}
	handle := rt.Handle
	rt.Handle = func(w http.ResponseWriter, r *http.Request) (any, error) {
		if rt.Path == "/v1/health/state/" && onlyNodes(r.URL.Query().Get("filter")) {
			return handle(w, r)
		}
		name := s.lookedUp(r, lookups.Service, service(r))
		if edge.Has(r, "index") {
			defer s.deps.Lookups.Table.Hold(s.doubtfulHit(w, r, name), edge.ClientAddr(r))()
		}
		reply, err := handle(w, r)
		switch {
		case isRefusal(err):
		case err == nil && hasElements(reply):
			s.noteLookup(r, name.Hit(lookups.Found))
		default:
			s.noteLookup(r, s.doubtfulHit(w, r, name))
		}
		return reply, err
	}
	return rt
}

func (s *Server) serviceWithID(r *http.Request) string {
	if info, err := s.deps.Local.ServiceHealth(r.PathValue("item")); err == nil {
		return info.Service.Service
	}
	return ""
}

func (s *Server) lookedUp(r *http.Request, kind lookups.Kind, label string) lookups.Name {
	return lookups.NameOf(kind, cmp.Or(edge.Target(r).Datacenter, s.config().Datacenter), label)
}

func (s *Server) noteLookup(r *http.Request, hits ...lookups.Hit) {
	s.deps.Lookups.Table.Note(lookups.ByHTTP, edge.ClientAddr(r), hits...)
}

// isRefusal reports whether a request itself is at fault. A client that meets an outage or a rate limit has needed its name.
func isRefusal(err error) bool {
	return err != nil && edge.StatusOf(err)/100 == 4 && edge.StatusOf(err) != http.StatusTooManyRequests
}

// hasElements reports whether the result of a handler is a list with elements.
func hasElements(reply any) bool {
	switch reply := reply.(type) {
	case edge.SentResponse: // a list that was sent in parts
		return true
	case *edge.EncodedResponse:
		return !reply.Empty()
	case []*catalog.Instance:
		return len(reply) > 0
	case []*catalog.ServiceNode:
		return len(reply) > 0
	case []*catalog.Check:
		return len(reply) > 0
	}
	return false
}

// doubtfulHit judges a read that shows no instance, such as one with ?passing while all instances fail.
func (s *Server) doubtfulHit(w http.ResponseWriter, r *http.Request, name lookups.Name) lookups.Hit {
	if !s.mayHaveRead(w, r, name.Label) {
		return lookups.Hit{}
	}
	return name.Hit(s.deps.Lookups.Presence(name))
}

// mayHaveRead guesses if the agent does not know the token, because recording must not ask the servers.
func (s *Server) mayHaveRead(w http.ResponseWriter, r *http.Request, service string) bool {
	rights := s.deps.Lookups.Rights
	if rights == nil {
		return true
	}
	if who := rights(edge.Token(r)); who != nil {
		return who.Authorizer.Allowed(acl.Service, service, acl.Read)
	}
	return w.Header().Get("X-Consul-Results-Filtered-By-Acls") == "" && (edge.Token(r) != "" || s.config().DefaultAllow())
}

func onlyNodes(filter string) bool {
	return filter == lookups.OnlyNodeChecks || filter == lookups.OnlyNodeStates
}
