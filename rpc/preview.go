package rpc

import (
	"time"

	"consul.internal/acl"
	"consul.internal/model/preview"
)

// Operations that show what a change would do. They write nothing.
var (
	ChangePreview = Method[PreviewRequest, preview.Effect]{Name: "Change.Preview", Idempotent: true, Takes: 5 * time.Second}
	ACLTokenUsers = Method[TokenUsersRequest, acl.TokenUsers]{Name: "ACL.TokenUsers", Idempotent: true, Takes: time.Second}
)

// PreviewRequest asks for the effect of a change. The token needs the same permissions as for the change itself.
type PreviewRequest struct {
	Target
	Change preview.Change
}

// TokenUsersRequest asks which agents of a datacenter use which tokens.
type TokenUsersRequest struct {
	Target
	Local bool // the server does not ask the other servers
}
