package keys

import (
	"cmp"
	"net/http"
	"net/url"
	"strconv"

	"consul.internal/httpapi/edge"
	"consul.internal/model/kv"
	"consul.internal/rpc"
)

// keyAPI serves /v1/kv.
type keyAPI struct {
	*edge.Base
	encoded *edge.ResponseCache[kv.Entry]
}

// serve reads, writes or deletes keys.
func (s keyAPI) serve(w http.ResponseWriter, r *http.Request) (any, error) {
	key := r.PathValue("item")
	many := edge.Has(r, "recurse") || (r.Method == http.MethodGet && edge.Has(r, "keys"))
	if key == "" && (!many || r.Method == http.MethodPut) {
		return nil, edge.BadRequest("Missing key name")
	}
	switch r.Method {
	case http.MethodPut:
		return s.put(r, key, r.URL.Query())
	case http.MethodDelete:
		return s.delete(r, key, r.URL.Query())
	default:
		return s.get(w, r, key)
	}
}

func (s keyAPI) get(w http.ResponseWriter, r *http.Request, key string) (any, error) {
	one, list, err := s.requestOf(r, key)
	entries := func(out *rpc.EntriesReply) (any, error) { return s.entries(w, r, out) }
	switch {
	case err != nil:
		return nil, err
	case one != nil:
		out, err := read(s.Base, w, r, rpc.KeyGet, one)
		if err != nil {
			return nil, err
		}
		return entries(out)
	case edge.Has(r, "keys"):
		return s.names(w, r, list)
	}
	return readList(s.Base, w, r, rpc.KeyList, list, entries)
}

// requestOf returns the request for one key, or else the one for a prefix. It is a function of its own, so that its large frame is not
// on the stack of blocking queries.
func (s keyAPI) requestOf(r *http.Request, key string) (*rpc.KeyGetRequest, *rpc.KeyListRequest, error) {
	opts, err := s.ReadOptions(r)
	switch {
	case err != nil:
		return nil, nil, err
	case edge.Has(r, "keys"):
		separator := cmp.Or(edge.Parameter(r, "separator"), edge.Parameter(r, "seperator")) // Consul still accepts its old spelling
		return nil, &rpc.KeyListRequest{ReadOptions: opts, Prefix: key, Separator: separator}, nil
	case edge.Has(r, "recurse"):
		return nil, &rpc.KeyListRequest{ReadOptions: opts, Prefix: key}, nil
	}
	return &rpc.KeyGetRequest{ReadOptions: opts, Key: key}, nil, nil
}

func (s keyAPI) entries(w http.ResponseWriter, r *http.Request, out *rpc.EntriesReply) (any, error) {
	if len(out.Entries) == 0 {
		return missing(w)
	}
	if edge.Has(r, "raw") && !edge.Has(r, "recurse") {
		h := w.Header()
		h.Set("Content-Type", "text/plain")
		h.Set("Content-Security-Policy", "sandbox") // keep browsers from executing scripts in a stored value
		return edge.Raw(out.Entries[0].Value), nil
	}
	return s.encoded.Encode(out.Entries, edge.List), nil
}

func (s keyAPI) names(w http.ResponseWriter, r *http.Request, in *rpc.KeyListRequest) (any, error) {
	return readList(s.Base, w, r, rpc.KeyNames, in, func(out *rpc.KeyNamesReply) (any, error) {
		if len(out.Names) == 0 && in.Prefix != "" {
			return missing(w)
		}
		return edge.List(out.Names), nil
	})
}

// missing sends a 404 response. It keeps the index header, so that clients can block until the
// key is created.
func missing(w http.ResponseWriter) (any, error) {
	edge.LimitWriting(w)
	w.WriteHeader(http.StatusNotFound)
	return edge.SentResponse{}, nil
}

// number parses a numeric query parameter. An invalid value yields status 500, as in Consul.
func number(q url.Values, name string) (uint64, error) {
	n, err := strconv.ParseUint(q.Get(name), 10, 64)
	if err != nil {
		return 0, edge.Failed(http.StatusInternalServerError, err.Error())
	}
	return n, nil
}

// atMostOne returns an error if q contains more than one of the named parameters.
func atMostOne(q url.Values, names ...string) error {
	found := ""
	for _, name := range names {
		if !q.Has(name) {
			continue
		}
		if found != "" {
			return edge.BadRequest("Conflicting flags: " + q.Encode())
		}
		found = name
	}
	return nil
}

func (s keyAPI) put(r *http.Request, key string, q url.Values) (any, error) {
	if err := atMostOne(q, "cas", "acquire", "release"); err != nil {
		return nil, err
	}
	in := &rpc.KeyApplyRequest{Target: edge.Target(r), KeyOp: kv.KeyOp{Verb: kv.Set, Key: key}}
	var err error
	if q.Has("flags") {
		if in.Flags, err = number(q, "flags"); err != nil {
			return nil, err
		}
	}
	switch {
	case q.Has("cas"):
		in.Verb = kv.CAS
		if in.Index, err = number(q, "cas"); err != nil {
			return nil, err
		}
	case q.Has("acquire"):
		in.Verb, in.Session = kv.Lock, q.Get("acquire")
	case q.Has("release"):
		in.Verb, in.Session = kv.Unlock, q.Get("release")
	}
	if in.Value, err = edge.Body(r); err != nil {
		return nil, err
	}
	return s.change(r, in)
}

func (s keyAPI) delete(r *http.Request, key string, q url.Values) (any, error) {
	if err := atMostOne(q, "recurse", "cas"); err != nil {
		return nil, err
	}
	in := &rpc.KeyApplyRequest{Target: edge.Target(r), KeyOp: kv.KeyOp{Verb: kv.Delete, Key: key}}
	switch {
	case q.Has("recurse"):
		in.Verb = kv.DeleteTree
	case q.Has("cas"):
		in.Verb = kv.DeleteCAS
		var err error
		if in.Index, err = number(q, "cas"); err != nil {
			return nil, err
		}
	}
	return s.change(r, in)
}

func (s keyAPI) change(r *http.Request, in *rpc.KeyApplyRequest) (any, error) {
	out, err := rpc.Call(r.Context(), s.Caller, rpc.KeyApply, in)
	if err != nil {
		return nil, edge.Remote(err)
	}
	return out.Done, nil
}
