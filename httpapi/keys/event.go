package keys

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/shape"
	"consul.internal/model/kv"
	"consul.internal/rpc"
)

// eventAPI serves /v1/event.
type eventAPI struct {
	*edge.Base
	events Events
}

func (s eventAPI) fire(_ http.ResponseWriter, r *http.Request) (any, error) {
	name, err := edge.Item(r, "Missing name")
	if err != nil {
		return nil, err
	}
	q := r.URL.Query()
	in := &rpc.EventFireRequest{Target: edge.Target(r), Event: kv.Event{
		Name: name, NodeFilter: q.Get("node"), ServiceFilter: q.Get("service"), TagFilter: q.Get("tag"), Version: kv.EventVersion,
	}}
	if err := cmp.Or(shape.Regexp(in.Event.NodeFilter), shape.Regexp(in.Event.ServiceFilter),
		shape.Regexp(in.Event.TagFilter)); err != nil {
		return nil, err
	}
	if _, err := in.Event.Filter(); err != nil {
		return nil, edge.Remote(err) // 500 as in Consul
	}
	if in.Event.Payload, err = edge.Body(r); err != nil {
		return nil, err
	}
	out, err := rpc.Call(r.Context(), s.Caller, rpc.EventFire, in)
	if err != nil {
		return nil, edge.Remote(err)
	}
	return out.Event, nil
}

func (s eventAPI) list(w http.ResponseWriter, r *http.Request) (any, error) {
	opts, err := s.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	q := r.URL.Query()
	want := kv.Event{NodeFilter: q.Get("node"), ServiceFilter: q.Get("service"), TagFilter: q.Get("tag")}
	matches := func(got, wanted string) bool { return wanted == "" || got == wanted }
	pass := func(e *kv.Event) bool {
		return matches(e.NodeFilter, want.NodeFilter) && matches(e.ServiceFilter, want.ServiceFilter) && matches(e.TagFilter, want.TagFilter)
	}
	if _, err := s.Principal(r); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), opts.MaxWait)
	defer cancel()
	index, out := s.events.List(ctx, q.Get("name"), pass, opts.MinIndex)
	if err := r.Context().Err(); err != nil {
		return nil, edge.Remote(err)
	}
	who, err := s.Principal(r) // permissions may have changed during the wait
	if err != nil {
		return nil, err
	}
	all := len(out)
	out = slices.DeleteFunc(out, func(e *kv.Event) bool { return !who.Allowed(acl.Event, e.Name, acl.Read) })
	if len(out) < all {
		edge.SetFiltered(w, who)
	}
	w.Header().Set("X-Consul-Index", strconv.FormatUint(index, 10))
	return edge.List(out), nil
}
