package readcache

import (
	"context"

	"consul.internal/acl"
)

// Tokens resolves ACL tokens. Both functions are nil if ACLs are disabled.
type Tokens struct {
	// Principal returns the rights of a token. It may ask the servers.
	Principal func(ctx context.Context, secret string) (*acl.Principal, error)
	// Offline returns the rights that a token has while no server answers, by acl.down_policy.
	Offline func(ctx context.Context, secret string) (*acl.Principal, error)
}

// rights identifies what a token may read.
type rights struct {
	rules        string
	defaultAllow bool
}

// current returns the rights that a token has now.
func (t Tokens) current(ctx context.Context, secret string) (rights, error) {
	if t.Principal == nil {
		return rights{}, nil
	}
	who, err := t.Principal(acl.NoWait(ctx), secret)
	if err != nil {
		return rights{}, err
	}
	return rights{who.Rules, who.DefaultAllow()}, nil
}

// offline returns the rights of a token while no server answers. It fails if the agent knows that the token is not valid, or if the
// down policy denies everything.
func (t Tokens) offline(ctx context.Context, secret string) (rights, error) {
	if t.Offline == nil {
		return rights{}, nil
	}
	who, err := t.Offline(ctx, secret)
	if err != nil {
		return rights{}, err
	}
	return rights{who.Rules, who.DefaultAllow()}, who.DownDenial()
}

// cover reports whether a token with the rights r may see a reply that the servers have filtered for its former rights.
func (r rights) cover(former rights) bool { return r == former || acl.AllowedByDownPolicy(r.rules) }
