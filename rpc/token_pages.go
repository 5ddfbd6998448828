package rpc

import (
	"context"
	"strings"

	"consul.internal/acl"
	"consul.internal/internal/fault"
)

const (
	// TokenPage is the number of tokens in one reply to a Paged request. The tokens of a large site do not fit into one message.
	TokenPage = 5_000
	// maxTokenPages bounds the memory of the caller.
	maxTokenPages = 200
)

// ReadMoreTokens completes out, the first reply to the Paged request in. The list then contains each token that has existed
// throughout the calls. It keeps the index of the first reply, so that a blocking query misses no change.
func ReadMoreTokens(ctx context.Context, c Caller, in ACLTokenListRequest, out *ACLTokensReply) error {
	if !out.More {
		return nil
	}
	var all []*acl.Token
	if err := EachToken(ctx, c, in, out, func(t *acl.Token) { all = append(all, t) }); err != nil {
		return err
	}
	out.Tokens, out.More = all, false
	return nil
}

// EachToken calls visit for the tokens of page, the first reply to the Paged request in, and for those of the following pages.
func EachToken(ctx context.Context, c Caller, in ACLTokenListRequest, page *ACLTokensReply, visit func(*acl.Token)) (err error) {
	for pages, tokens := 1, 0; ; pages++ {
		for _, t := range page.Tokens {
			visit(t)
		}
		switch tokens += len(page.Tokens); {
		case !page.More:
			return nil
		case pages == maxTokenPages:
			return fault.Newf(fault.Invalid, "there are more than %d tokens: filter the list by policy, role or auth method", tokens)
		}
		if page, err = NextTokens(ctx, c, in, page.Tokens); err != nil {
			return err
		}
	}
}

// NextTokens returns the page that follows the tokens before, for the Paged request in.
func NextTokens(ctx context.Context, c Caller, in ACLTokenListRequest, before []*acl.Token) (*ACLTokensReply, error) {
	if len(before) == 0 {
		return new(ACLTokensReply), nil
	}
	in.MinIndex, in.After = 0, strings.ToLower(before[len(before)-1].AccessorID)
	return Call(ctx, c, ACLTokenList, &in)
}
