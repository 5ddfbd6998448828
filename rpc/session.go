package rpc

import "consul.internal/model/kv"

// Operations on sessions.
var (
	SessionCreate  = Method[SessionCreateRequest, SessionCreateReply]{Name: "Session.Create"}
	SessionDestroy = Method[SessionRequest, Empty]{Name: "Session.Destroy", Idempotent: true}
	SessionRenew   = Method[SessionRequest, SessionsReply]{Name: "Session.Renew", Idempotent: true}
	SessionGet     = Method[SessionGetRequest, SessionsReply]{Name: "Session.Get", Idempotent: true}
	SessionList    = Method[SessionListRequest, SessionsReply]{Name: "Session.List", Idempotent: true}
)

// SessionCreateRequest creates a session. The server assigns the session ID.
type SessionCreateRequest struct {
	Target
	Session kv.Session
}

type SessionCreateReply struct{ ID string }

// SessionRequest identifies the session to destroy or renew.
type SessionRequest struct {
	Target
	ID string
}

type SessionGetRequest struct {
	ReadOptions
	ID string
}

// SessionListRequest asks for a node's sessions, or for all sessions if Node is empty.
type SessionListRequest struct {
	ReadOptions
	Node string
}

// SessionsReply lists sessions, sorted by ID.
type SessionsReply struct {
	ReadMeta
	Sessions []*kv.Session
}
