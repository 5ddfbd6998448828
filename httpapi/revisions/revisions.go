// Package revisions serves the lasting history and undoes changes.
package revisions

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/httpapi/records"
	"consul.internal/model/dnszone"
	"consul.internal/model/history"
	"consul.internal/rpc"
)

func Routes(b *edge.Base, own records.Own) []edge.Route {
	h := handlers{b, own}
	return []edge.Route{
		edge.Get("/v1/history", h.list), edge.Get("/v1/history/", h.get),
		edge.Put("/v1/undo/", h.undo).Takes(edge.OwnBare("dry-run")),
		edge.Put("/v1/undo/zone/", h.undoRecords).Takes(edge.OwnBare("dry-run", "since", "until", "token-id", "tsig-key")),
	}
}

type handlers struct {
	*edge.Base
	own records.Own
}

func (h handlers) list(w http.ResponseWriter, r *http.Request) (any, error) {
	opts, err := h.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	q := r.URL.Query()
	in := &rpc.RevisionListRequest{ReadOptions: opts, Kind: history.Kind(q.Get("kind")), Search: q.Get("name")}
	if in.Since, err = time.ParseDuration(cmp.Or(q.Get("since"), "0")); err != nil || in.Since < 0 {
		return nil, edge.BadRequest(fmt.Sprintf("since is %.40q: give a positive duration such as 1h", q.Get("since")))
	}
	if in.Limit, err = strconv.Atoi(cmp.Or(q.Get("limit"), "0")); err != nil || in.Limit < 0 || in.Limit > rpc.MaxListed {
		return nil, edge.BadRequest(fmt.Sprintf("limit is %.40q: give a number from 1 to %d", q.Get("limit"), rpc.MaxListed))
	}
	if q.Has("health") || q.Has("until") || q.Has("at") || in.Kind.IsHealth() {
		return h.timeline(w, r, in)
	}
	out, err := rpc.Call(r.Context(), h.Caller, rpc.RevisionList, in)
	if err != nil {
		return nil, err
	}
	out.Warnings.AddTo(w.Header())
	return edge.List(out.Entries), nil
}

func (h handlers) get(_ http.ResponseWriter, r *http.Request) (any, error) {
	opts, err := h.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	id, err := idOf(r)
	if err != nil {
		return nil, err
	}
	out, err := rpc.Call(r.Context(), h.Caller, rpc.RevisionGet, &rpc.RevisionGetRequest{ReadOptions: opts, ID: id})
	if err != nil {
		return nil, err
	}
	return out.Comparison, nil
}

func (h handlers) undo(w http.ResponseWriter, r *http.Request) (any, error) {
	dry, err := edge.Bool(r, "dry-run")
	if err != nil {
		return nil, err
	}
	id, err := idOf(r)
	if err != nil {
		return nil, err
	}
	out, err := rpc.Call(r.Context(), h.Caller, rpc.RevisionUndo, &rpc.UndoRequest{Target: edge.Target(r), ID: id, DryRun: dry})
	if err != nil {
		return nil, err
	}
	out.Warnings.AddTo(w.Header())
	if out.Zone.Name != "" {
		h.own.Await(r.Context(), h.Base, w, out.Zone, out.Effect.Kind == history.Zone && out.Effect.Verb == history.Created)
	}
	return out.Effect, nil
}

func (h handlers) undoRecords(w http.ResponseWriter, r *http.Request) (any, error) {
	in, err := selectionOf(r)
	if err != nil {
		return nil, err
	}
	out, err := rpc.Call(r.Context(), h.Caller, rpc.RevisionUndoRecords, in)
	if err != nil {
		return nil, err
	}
	out.Warnings.AddTo(w.Header())
	if out.Zone.Name != "" {
		h.own.Await(r.Context(), h.Base, w, out.Zone, false)
	}
	return out.Effect, nil
}

func selectionOf(r *http.Request) (*rpc.UndoRecordsRequest, error) {
	in, q := &rpc.UndoRecordsRequest{Target: edge.Target(r)}, r.URL.Query()
	zone, err := edge.Item(r, "Missing name of the DNS zone")
	if err != nil {
		return nil, err
	}
	if in.Zone, err = dnszone.ParseZoneName(zone); err != nil {
		return nil, err
	}
	if in.DryRun, err = edge.Bool(r, "dry-run"); err != nil {
		return nil, err
	}
	if in.Until, err = strconv.ParseUint(cmp.Or(q.Get("until"), "0"), 10, 64); err != nil {
		return nil, edge.BadRequest(fmt.Sprintf("until is %.40q: give the Until of the dry run", q.Get("until")))
	}
	if since, err := time.Parse(time.RFC3339, q.Get("since")); err == nil {
		in.Since = since.UnixMilli()
	} else if in.Within, err = time.ParseDuration(q.Get("since")); err != nil || in.Within <= 0 {
		return nil, edge.BadRequest(fmt.Sprintf("since is %.40q: give a positive duration such as 15m, or an RFC 3339 time", q.Get("since")))
	}
	switch {
	case q.Has("token-id") && q.Has("tsig-key"):
		return nil, edge.BadRequest("give only one of token-id and tsig-key")
	case q.Has("token-id") && q.Get("token-id") == "":
		return nil, edge.BadRequest("token-id is empty: give the accessor ID of a token")
	case q.Has("token-id"):
		in.Author = history.Author{Via: history.ViaToken, Accessor: q.Get("token-id")}
	case q.Has("tsig-key"):
		name, err := dnszone.ParseName(q.Get("tsig-key"))
		if err != nil {
			return nil, err
		}
		in.Author = history.Author{Via: history.ViaUpdate, Name: dnszone.Display(name)}
	}
	return in, nil
}

func idOf(r *http.Request) (history.ID, error) {
	text, err := edge.Item(r, "Missing ID of the change")
	if err != nil {
		return history.ID{}, err
	}
	return history.ParseID(text)
}
