package tokens

import (
	"context"
	"time"

	"consul.internal/acl"
	"consul.internal/rpc"
)

// Resolve asks the servers for the rights of a token. cached is their former reply, or nil.
func Resolve(ctx context.Context, c rpc.Caller, secret string, cached *acl.Resolution) (*acl.Resolution, error) {
	in := &rpc.ACLResolveRequest{Target: rpc.Target{Token: secret}}
	if cached != nil {
		in.Cached = &acl.Cached{Global: cached.Global, Index: cached.Index}
	}
	out, err := rpc.Call(ctx, c, rpc.ACLResolve, in)
	if err != nil {
		return nil, err
	}
	return &out.Resolution, nil
}

// Check is Resolve with a time limit, for an agent that checks its own tokens.
func Check(ctx context.Context, c rpc.Caller, secret string) (*acl.Resolution, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second) // longer than an election
	defer cancel()
	return Resolve(ctx, c, secret, nil)
}
