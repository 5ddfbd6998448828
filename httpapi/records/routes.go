package records

import (
	"context"
	"net/http"
	"strings"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fields"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

// Own lets a write wait until the local agent's DNS server serves the change.
type Own struct {
	// Token returns the agent's DNS token.
	Token func() string
	// WaitIndex waits until the DNS server has all changes up to the given raft index of the local datacenter.
	WaitIndex func(ctx context.Context, index uint64) error
}

type handlers struct {
	*edge.Base
	own Own
	// fetches is a semaphore that limits concurrent reads of complete zones.
	fetches chan struct{}
}

// Routes returns the routes below /v1/dns/zones and /v1/dns/keys, and /v1/dns/records.
func Routes(b *edge.Base, own Own) []edge.Route {
	h := handlers{b, own, make(chan struct{}, 2)}
	closest := func(w http.ResponseWriter, r *http.Request) (any, error) { return h.records(w, r, "") }
	batch := edge.Own[dnszone.Batch](fields.RefuseAll, "cas", "create", "upload", "part", "more", "dry-run", "restore", "serial")
	return []edge.Route{
		edge.Get("/v1/dns/keys", h.keys),
		edge.On("/v1/dns/keys/", h.key, http.MethodPut, http.MethodDelete).
			Takes(edge.OwnBare().For(http.MethodDelete), edge.Own[dnszone.TSIGKey](fields.RefuseAll)),
		edge.GetPut("/v1/dns/records", closest).Takes(batch),
		edge.Get("/v1/dns/zones", h.list),
		edge.On("/v1/dns/zones/", h.zone, http.MethodGet, http.MethodPut, http.MethodDelete).Takes(
			edge.OwnBare("cas").For(http.MethodDelete), batch.Below("/records"), edge.OwnBare("id", "force").Below("/accept"),
			edge.OwnBare("force").Below("/detach"), edge.Own[dnszone.Configuration](fields.RefuseAll, "cas"),
		),
	}
}

// zone serves a zone and its records. The name of a reverse zone may have a slash (RFC 2317).
func (h handlers) zone(w http.ResponseWriter, r *http.Request) (any, error) {
	item, err := edge.Item(r, "Missing DNS zone")
	if err != nil {
		return nil, err
	}
	item, records := strings.CutSuffix(strings.TrimSuffix(item, "/"), "/records")
	item, accept := strings.CutSuffix(item, "/accept")
	item, detach := strings.CutSuffix(item, "/detach")
	zone, err := dnszone.ParseName(item)
	switch {
	case err != nil:
		return nil, err
	case records:
		return h.records(w, r, zone)
	case accept:
		return h.changeSource(w, r, zone, rpc.ZoneAccept)
	case detach:
		return h.changeSource(w, r, zone, rpc.ZoneDetach)
	case r.Method == http.MethodPut:
		return h.put(w, r, zone)
	case r.Method == http.MethodDelete:
		return h.delete(w, r, zone)
	}
	return h.get(w, r, zone)
}

// records reads or writes the records of a zone. If zone is "", the closest zone that encloses the record's name is used.
func (h handlers) records(w http.ResponseWriter, r *http.Request, zone string) (any, error) {
	switch r.Method {
	case http.MethodGet:
		return h.read(w, r, zone)
	case http.MethodPut:
		return h.write(w, r, zone)
	}
	w.Header().Set("Allow", "OPTIONS,GET,PUT")
	return nil, edge.Failed(http.StatusMethodNotAllowed, `method DELETE not allowed: PUT a change with the verb "delete"`)
}
