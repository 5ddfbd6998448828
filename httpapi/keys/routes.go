package keys

import (
	"context"
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fields"
	"consul.internal/model/kv"
	"consul.internal/rpc"
)

// Events provides access to the user events that this agent has received.
type Events interface {
	// List returns the events that have the given name ("" for any) and satisfy the filter,
	// oldest first, along with the last event's index. If min is nonzero, List blocks until
	// that index differs from min.
	List(ctx context.Context, name string, pass func(*kv.Event) bool, min uint64) (uint64, []*kv.Event)
}

// Routes returns the KV, transaction, session and event routes.
func Routes(b *edge.Base, events Events) []edge.Route {
	keys, txns, sessions, evs := keyAPI{b, new(edge.ResponseCache[kv.Entry])}, txnAPI{b}, sessionAPI{b}, eventAPI{b, events}
	return []edge.Route{
		edge.Put("/v1/event/fire/", evs.fire).WithOpaqueBody().Takes(edge.Write{}),
		edge.Get("/v1/event/list", evs.list),
		edge.On("/v1/kv/", keys.serve, http.MethodGet, http.MethodPut, http.MethodDelete).WithOpaqueBody().Takes(edge.Write{}),
		edge.Put("/v1/session/create", sessions.create).Takes(edge.Consuls[sessionFields](fields.Warn)),
		edge.Put("/v1/session/destroy/", sessions.destroy).Takes(edge.Bare()),
		edge.Get("/v1/session/info/", sessions.info),
		edge.Get("/v1/session/list", sessions.list),
		edge.Get("/v1/session/node/", sessions.node),
		edge.Put("/v1/session/renew/", sessions.renew).Takes(edge.Bare()),
		edge.Put("/v1/txn", txns.serve).Takes(edge.Consuls[[]txnFields](fields.Refuse)),
	}
}

// read performs a read RPC and sets the query metadata headers. Like Consul, it omits
// X-Consul-Effective-Consistency.
func read[Req, Resp any, P edge.Reply[Resp]](b *edge.Base, w http.ResponseWriter, r *http.Request,
	m rpc.Method[Req, Resp], in *Req) (*Resp, error) {
	out, err := edge.Read[Req, Resp, P](w, r, b.Caller, m, in)
	w.Header().Del("X-Consul-Effective-Consistency")
	return out, err
}

// readList is to edge.ReadList what read is to edge.Read.
func readList[Req, Resp any, P edge.Reply[Resp]](b *edge.Base, w http.ResponseWriter, r *http.Request,
	m rpc.Method[Req, Resp], in *Req, respond func(*Resp) (any, error)) (any, error) {
	return edge.ReadList[Req, Resp, P](w, r, b, m, in, func(out *Resp) (any, error) {
		w.Header().Del("X-Consul-Effective-Consistency")
		return respond(out)
	})
}
