package keys

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fields"
	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/rpc"
)

// sessionAPI serves /v1/session.
type sessionAPI struct{ *edge.Base }

// delay is a lock delay that decodes from a JSON duration string or number. Numbers below
// maxPlainSeconds are interpreted as seconds, and all others as nanoseconds.
type delay time.Duration

const maxPlainSeconds = 1000

func (d *delay) UnmarshalJSON(raw []byte) error {
	var v any
	if err := json.Unmarshal(raw, &v); err != nil {
		return err
	}
	switch v := v.(type) {
	case nil: // null leaves the value unchanged
	case float64:
		if math.Abs(v) < maxPlainSeconds {
			v *= float64(time.Second)
		}
		switch { // avoid overflowing int64; such values are out of range anyway
		case v >= math.MaxInt64:
			v = float64(kv.MaxLockDelay)
		case v < math.MinInt64:
			v = -1
		}
		*d = delay(v)
	case string:
		parsed, err := time.ParseDuration(v)
		if err != nil {
			return err
		}
		*d = delay(parsed)
		if parsed >= 0 && parsed < maxPlainSeconds {
			*d *= delay(time.Second)
		}
	default:
		return fmt.Errorf("LockDelay must be a duration such as \"15s\", not %s", raw)
	}
	return nil
}

// checkList is a list of check IDs that distinguishes null from a missing key. As in Consul, only a missing key selects the default.
type checkList struct {
	given bool
	ids   []string // nil for null
}

func (l *checkList) UnmarshalJSON(raw []byte) error {
	l.given = true
	return json.Unmarshal(raw, &l.ids)
}

// sessionBody is the request body of /v1/session/create.
type sessionBody struct {
	Name          string
	Node          string
	LockDelay     delay
	Behavior      kv.Behavior
	TTL           string
	Checks        checkList // legacy alias for NodeChecks
	NodeChecks    checkList
	ServiceChecks []kv.ServiceCheck
}

// sessionFields describes a session with all that clients send.
type sessionFields struct {
	sessionBody
	fields.Tenancy
	ServiceChecks []struct {
		kv.ServiceCheck
		Namespace fields.Default
	}
	ID, CreateIndex, ModifyIndex fields.Ignored
}

// nodeChecks returns the IDs of the node's checks that the session depends on.
func (b *sessionBody) nodeChecks() []string {
	switch {
	case b.NodeChecks.ids != nil:
		return b.NodeChecks.ids
	case b.Checks.ids != nil:
		return b.Checks.ids
	case b.NodeChecks.given, b.Checks.given:
		return []string{}
	}
	return []string{catalog.SerfHealth}
}

func (s sessionAPI) create(_ http.ResponseWriter, r *http.Request) (any, error) {
	body := sessionBody{Node: s.Settings().NodeName, LockDelay: delay(kv.DefaultLockDelay), Behavior: kv.Release}
	if err := edge.Decode(r, &body); err != nil && r.ContentLength != 0 { // the body is optional
		return nil, err
	}
	in := &rpc.SessionCreateRequest{Target: edge.Target(r), Session: kv.Session{
		Name: body.Name, Node: body.Node, LockDelay: time.Duration(body.LockDelay), Behavior: body.Behavior, TTL: body.TTL,
		NodeChecks: body.nodeChecks(), ServiceChecks: body.ServiceChecks,
	}}
	out, err := rpc.Call(r.Context(), s.Caller, rpc.SessionCreate, in)
	if err != nil {
		return nil, edge.Remote(err)
	}
	return struct{ ID string }{out.ID}, nil
}

func (s sessionAPI) destroy(_ http.ResponseWriter, r *http.Request) (any, error) {
	id, err := edge.Item(r, "Missing session")
	if err != nil {
		return nil, err
	}
	if _, err := rpc.Call(r.Context(), s.Caller, rpc.SessionDestroy, &rpc.SessionRequest{Target: edge.Target(r), ID: id}); err != nil {
		return nil, edge.Remote(err)
	}
	return true, nil
}

func (s sessionAPI) renew(_ http.ResponseWriter, r *http.Request) (any, error) {
	id, err := edge.Item(r, "Missing session")
	if err != nil {
		return nil, err
	}
	out, err := rpc.Call(r.Context(), s.Caller, rpc.SessionRenew, &rpc.SessionRequest{Target: edge.Target(r), ID: id})
	if err != nil {
		return nil, edge.Remote(err)
	}
	if len(out.Sessions) == 0 {
		return nil, edge.Failed(http.StatusNotFound, "Session id '"+id+"' not found")
	}
	return out.Sessions, nil
}

func (s sessionAPI) info(w http.ResponseWriter, r *http.Request) (any, error) {
	id, err := edge.Item(r, "Missing session")
	if err != nil {
		return nil, err
	}
	opts, err := s.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	out, err := read(s.Base, w, r, rpc.SessionGet, &rpc.SessionGetRequest{ReadOptions: opts, ID: id})
	if err != nil {
		return nil, err
	}
	return edge.List(out.Sessions), nil
}

func (s sessionAPI) list(w http.ResponseWriter, r *http.Request) (any, error) {
	return s.sessions(w, r, "")
}

func (s sessionAPI) node(w http.ResponseWriter, r *http.Request) (any, error) {
	name, err := edge.Item(r, "Missing node name")
	if err != nil {
		return nil, err
	}
	return s.sessions(w, r, name)
}

func (s sessionAPI) sessions(w http.ResponseWriter, r *http.Request, node string) (any, error) {
	opts, err := s.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	in := &rpc.SessionListRequest{ReadOptions: opts, Node: node}
	return readList(s.Base, w, r, rpc.SessionList, in, func(out *rpc.SessionsReply) (any, error) { return edge.List(out.Sessions), nil })
}
