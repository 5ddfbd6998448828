// Package intentions implements the HTTP endpoints that read, write and evaluate intentions.
package intentions

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/hashicorp/go-uuid"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fields"
	"consul.internal/model/intention"
	"consul.internal/rpc"
)

// Routes returns the routes for managing and evaluating intentions. During a trial period, the authorize route admits connections
// that the intentions deny, and calls onTrial for each of them.
func Routes(b *edge.Base, onTrial func(source, destination string, d intention.Decision)) []edge.Route {
	a := handlers{b, onTrial}
	object := edge.Consuls[intentionFields](fields.Refuse)
	return []edge.Route{
		edge.On("/v1/agent/connect/authorize", a.authorize, http.MethodPost).Takes(edge.Consuls[authorization](fields.Warn)),
		edge.On("/v1/connect/intentions", a.all, http.MethodGet, http.MethodPost).Takes(object),
		edge.On("/v1/connect/intentions/", a.byID, http.MethodGet, http.MethodPut, http.MethodDelete).TakesObject(object),
		edge.Get("/v1/connect/intentions/check", a.check),
		edge.On("/v1/connect/intentions/exact", a.exact, http.MethodGet, http.MethodPut, http.MethodDelete).TakesObject(object),
		edge.Get("/v1/connect/intentions/match", a.match),
		edge.Get("/v1/internal/intentions/explain/", a.explain),
		edge.On("/v1/internal/intentions/trial/", a.trial, http.MethodPut, http.MethodDelete).
			Takes(edge.OwnBare().For(http.MethodDelete), edge.Own[trialBody](fields.RefuseZero)),
	}
}

// intentionFields describes an intention with all that clients send.
type intentionFields struct {
	intention.Intention
	DestinationPartition     fields.Default
	DefaultAddr, DefaultPort fields.Ignored
}

// decode reads the intention of a write. It ignores the values of the read-only fields, such as Consul.NET's times without a zone.
func decode(r *http.Request, i *intention.Intention) error {
	return edge.Decode(r, &struct {
		*intention.Intention
		CreatedAt, UpdatedAt, Hash fields.Ignored
	}{Intention: i})
}

type handlers struct {
	*edge.Base
	onTrial func(source, destination string, d intention.Decision)
}

// maxMatch limits the number of names in a match request, since each may match every intention.
const maxMatch = 256

// invalid returns the error for an invalid parameter. Its status is 500, as in Consul.
func invalid(format string, args ...any) error {
	return edge.Failed(http.StatusInternalServerError, fmt.Sprintf(format, args...))
}

// parseName parses the value of a parameter that names a service.
func parseName(parameter, text string) (peer, name string, err error) {
	if text == "" {
		return "", "", invalid("required query parameter '%s' not set", parameter)
	}
	if peer, name, err = intention.ParseName(text); err != nil {
		return "", "", invalid("%s %q is invalid: %v", parameter, text, err)
	}
	return peer, name, nil
}

// localName is like parseName, but rejects names that specify a peer.
func localName(parameter, text string) (string, error) {
	peer, name, err := parseName(parameter, text)
	if peer != "" {
		return "", invalid("%s %q is invalid: cannot specify a peer here", parameter, text)
	}
	return name, err
}

func (a handlers) apply(r *http.Request, op intention.Op, i intention.Intention) (*rpc.IntentionApplyReply, error) {
	out, err := rpc.Call(r.Context(), a.Caller, rpc.IntentionApply,
		&rpc.IntentionApplyRequest{Target: edge.Target(r), Op: op, Intention: i})
	return out, edge.Remote(err)
}

// all lists all intentions (GET), or creates an intention with a generated ID (POST).
func (a handlers) all(w http.ResponseWriter, r *http.Request) (any, error) {
	if r.Method == http.MethodPost {
		var i intention.Intention
		if err := decode(r, &i); err != nil {
			return nil, err
		}
		return a.apply(r, intention.Create, i)
	}
	opts, err := a.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	out, err := edge.Read(w, r, a.Caller, rpc.IntentionList, &rpc.IntentionListRequest{ReadOptions: opts})
	if err != nil {
		return nil, err
	}
	w.Header().Del("X-Consul-Effective-Consistency") // Consul omits this header here
	return edge.List(out.Intentions), nil
}

// get returns a single intention. As in Consul, the response has no X-Consul-Index header.
func (a handlers) get(r *http.Request, in *rpc.IntentionGetRequest) (_ any, err error) {
	if in.ReadOptions, err = a.ReadOptions(r); err != nil {
		return nil, err
	}
	out, err := rpc.Call(r.Context(), a.Caller, rpc.IntentionGet, in)
	if err != nil {
		return nil, edge.Remote(err)
	}
	if len(out.Intentions) == 0 {
		return nil, edge.Failed(http.StatusNotFound, "Intention not found")
	}
	return out.Intentions[0], nil
}

func (a handlers) byID(_ http.ResponseWriter, r *http.Request) (any, error) {
	id := strings.ToLower(r.PathValue("item"))
	var i intention.Intention
	switch r.Method {
	case http.MethodGet:
		if _, err := uuid.ParseUUID(id); err != nil {
			return nil, edge.BadRequest(fmt.Sprintf("Invalid intention ID %q: it must be a UUID of 36 characters", id))
		}
		return a.get(r, &rpc.IntentionGetRequest{ID: id})
	case http.MethodPut:
		if err := decode(r, &i); err != nil {
			return nil, err
		}
		i.ID = id
		return a.apply(r, intention.UpdateByID, i)
	}
	_, err := a.apply(r, intention.DeleteByID, intention.Intention{ID: id})
	return true, err
}

func (a handlers) exact(_ http.ResponseWriter, r *http.Request) (any, error) {
	peer, source, err := parseName("source", edge.Parameter(r, "source"))
	if err != nil {
		return nil, err
	}
	destination, err := localName("destination", edge.Parameter(r, "destination"))
	if err != nil {
		return nil, err
	}
	var i intention.Intention
	op := intention.Delete
	switch r.Method {
	case http.MethodGet:
		return a.get(r, &rpc.IntentionGetRequest{Peer: peer, Source: source, Destination: destination})
	case http.MethodPut:
		if err := decode(r, &i); err != nil {
			return nil, err
		}
		if (i.SourcePeer != "" && i.SourcePeer != peer) || i.SourceSamenessGroup != "" {
			// ignoring these fields would apply the intention to the local service
			return nil, invalid("SourcePeer and SourceSamenessGroup cannot be set here: write a service-intentions config entry")
		}
		if err := i.CheckTenants(); err != nil {
			return nil, err
		}
		op = intention.Put
	}
	i.ID, i.SourcePeer, i.SourceName, i.DestinationName = "", peer, source, destination
	_, err = a.apply(r, op, i)
	return true, err
}

// match returns the intentions that apply to each ?name.
func (a handlers) match(w http.ResponseWriter, r *http.Request) (any, error) {
	opts, err := a.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	in := &rpc.IntentionListRequest{ReadOptions: opts}
	names, applies := &in.Sources, (*intention.Intention).From
	switch edge.Parameter(r, "by") {
	case "source":
	case "destination":
		names, applies = &in.Destinations, (*intention.Intention).To
	case "":
		return nil, invalid("required query parameter 'by' not set")
	default:
		return nil, invalid("'by' parameter must be one of 'source' or 'destination'")
	}
	given := r.URL.Query()["name"]
	switch {
	case len(given) == 0:
		return nil, invalid("required query parameter 'name' not set")
	case len(given) > maxMatch:
		return nil, edge.BadRequest(fmt.Sprintf("the request has %d names, at most %d: divide it into several", len(given), maxMatch))
	}
	for _, text := range given {
		name, err := localName("name", text)
		if err != nil {
			return nil, err
		}
		*names = append(*names, name)
	}
	out, err := edge.Read(w, r, a.Caller, rpc.IntentionList, in)
	if err != nil {
		return nil, err
	}
	matches := map[string][]*intention.Intention{}
	for n, text := range given {
		matches[text] = []*intention.Intention{}
		for _, i := range out.Intentions {
			if applies(i, (*names)[n]) {
				matches[text] = append(matches[text], i)
			}
		}
	}
	return matches, nil
}
