package edge

import (
	"net/http"
	"strings"

	"consul.internal/internal/cpu"
)

// Handler serves a request. The returned value is encoded as JSON; nil produces an empty body.
// A returned error is converted to an HTTP status and a plain-text message.
type Handler func(w http.ResponseWriter, r *http.Request) (any, error)

// Route binds a path and its methods to a handler. The Allow header lists Methods in order.
// A path ending in "/" matches its whole subtree, and Item returns the rest of the request path.
type Route struct {
	Path    string
	Methods []string
	Handle  Handler
	// Opaque is set if request bodies are not JSON. All other bodies are limited by shape.JSON.
	Opaque bool
	// Urgent is set if the route's reads must not wait behind lists; see Class.
	Urgent bool
	// Writes must declare every method but GET; see Takes.
	Writes []Write
}

func (rt Route) WithOpaqueBody() Route {
	rt.Opaque = true
	return rt
}

// Urgently marks a route whose answers must be as current as those of DNS, or that shows the state of a busy agent.
func (rt Route) Urgently() Route {
	rt.Urgent = true
	return rt
}

// Class returns the class of a request on the route.
func (rt *Route) Class(r *http.Request) cpu.Class {
	switch {
	case rt.Urgent, strings.HasPrefix(rt.Path, "/v1/health/") && Has(r, "steered"):
		return cpu.Urgent
	case r.Method == http.MethodGet:
		return cpu.Read
	}
	return cpu.Write
}

// On returns a route for the given HTTP methods.
func On(path string, handle Handler, methods ...string) Route {
	return Route{Path: path, Methods: methods, Handle: handle}
}

func Get(path string, handle Handler) Route { return On(path, handle, http.MethodGet) }

func Put(path string, handle Handler) Route { return On(path, handle, http.MethodPut) }

func GetPut(path string, handle Handler) Route {
	return On(path, handle, http.MethodGet, http.MethodPut)
}

// Item returns the part of the request path that follows the route's prefix. If that part is
// empty, Item returns a 400 error with the given message.
func Item(r *http.Request, missing string) (string, error) {
	v := r.PathValue("item")
	if v == "" {
		return "", BadRequest(missing)
	}
	return v, nil
}
