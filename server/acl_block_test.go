package server_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/store/fsm"
)

func blocking(secret, accessor string) *rpc.ACLBlockRequest {
	return &rpc.ACLBlockRequest{Target: by(secret), Accessor: accessor}
}

func TestBlockRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := federate(t, false, false)
		own := do(t, f.first, rpc.ACLTokenGet, &rpc.ACLTokenGetRequest{ReadOptions: asking(master)}).Token.AccessorID
		for _, s := range []site{f.first, f.secondary} {
			denied(t, s, rpc.ACLBlock, blocking(master, strings.ToUpper(own)), fault.Invalid, "cannot block itself")
			denied(t, s, rpc.ACLBlock, blocking(master, acl.AnonymousID), fault.Invalid, "anonymous")
			denied(t, s, rpc.ACLBlock, blocking(master, "web"), fault.Invalid, "invalid UUID")
			denied(t, s, rpc.ACLUnblock, blocking(master, n1ID), fault.NotFound, "not blocked")
			long := blocking(master, f.token.AccessorID)
			long.Description = strings.Repeat("x", 257)
			denied(t, s, rpc.ACLBlock, long, fault.Invalid, "shorten")
		}
		denied(t, f.first, rpc.ACLBlock, blocking(master, n1ID), fault.NotFound, "Cannot find token")
		denied(t, f.secondary, rpc.ACLBlock, blocking(master, f.token.SecretID), fault.Invalid, "the secret of a token")
		if out := do(t, f.secondary, rpc.ACLBlock, blocking(master, n1ID)); len(out.Warnings) != 1 {
			t.Errorf("the warnings about an unknown token: %v", out.Warnings)
		}
	})
}

// TestBlockIsLocal checks that a block in the primary does not reach a secondary that asks it for the token.
func TestBlockIsLocal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := federate(t, false, false)
		do(t, f.first, rpc.ACLBlock, blocking(master, f.token.AccessorID))
		denied(t, f.first, rpc.ACLResolve, &rpc.ACLResolveRequest{Target: by(f.token.SecretID)}, fault.Denied, "is blocked")
		f.want("blocked in the primary", true, false)
	})
}

// TestBlockOfUnseenToken blocks a token that the secondary learns of only afterwards.
func TestBlockOfUnseenToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := federate(t, false, false)
		for _, use := range []func(secret string) error{
			func(secret string) error {
				return f.secondary.Authorize(t.Context(), by(secret), acl.Operator, "", acl.Read)
			},
			func(secret string) error {
				_, err := rpc.Call(t.Context(), f.secondary, rpc.ACLResolve, &rpc.ACLResolveRequest{Target: by(secret)})
				return err
			},
		} {
			token := do(t, f.first, rpc.ACLTokenClone, &rpc.ACLTokenCloneRequest{ACLWrite: writing(master), Accessor: f.token.AccessorID}).Token
			do(t, f.secondary, rpc.ACLBlock, blocking(master, token.AccessorID))
			if err := use(token.SecretID); !errors.Is(err, fault.Denied) {
				t.Errorf("the first use of the token: %v", err)
			}
		}
	})
}

// TestBlockLifetime checks that a block ends a day after its token, and that a primary without its data ends none.
func TestBlockLifetime(t *testing.T) {
	for _, copyTokens := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := federate(t, false, copyTokens)
			ctx, cancel := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			defer wg.Wait()
			defer cancel()
			wg.Go(func() { f.secondary.ACLs.ReapBlocks(ctx) })
			want := func(when string, blocked, gone bool) {
				t.Helper()
				time.Sleep(2 * time.Minute)
				b := f.secondary.st.State().ACLs(nil).Block(f.token.AccessorID)
				if (b != nil) != blocked || b != nil && (b.TokenGoneTime != nil) != gone {
					t.Errorf("%s, with token replication %v: the block is %+v", when, copyTokens, b)
				}
			}
			do(t, f.secondary, rpc.ACLBlock, blocking(master, f.token.AccessorID))
			want("the token exists", true, false)
			archive := f.first.save(t)
			f.link.connect(openPrimary(t, master), false)
			want("the primary is empty", true, false)
			f.link.connect(f.first, false)

			remove := &rpc.ACLDeleteRequest{ACLWrite: writing(master), ID: f.token.AccessorID}
			do(t, f.first, rpc.ACLTokenDelete, remove)
			want("the token is deleted", true, true)
			f.first.restore(t, archive)
			want("the token is restored", true, false)
			do(t, f.first, rpc.ACLTokenDelete, remove)
			want("the token is deleted again", true, true)

			// Age the mark, since a day of raft heartbeats takes long even in fake time.
			f.secondary.markBlock(t, f.token.AccessorID, time.Now().Add(-24*time.Hour+5*time.Minute))
			want("almost a day later", true, true)
			time.Sleep(3 * time.Minute)
			want("a day later", false, false)
		})
	}
}

func (s site) markBlock(t *testing.T, accessor string, gone time.Time) {
	t.Helper()
	if _, err := s.st.ChangeBlock(t.Context(), &fsm.ChangeBlock{Mark: accessor, Gone: &gone}); err != nil {
		t.Fatal(err)
	}
}

// TestBlockInFormerSecondary checks that a primary with the data of a secondary keeps its blocks, also for unknown tokens.
func TestBlockInFormerSecondary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := federate(t, false, true)
		do(t, f.secondary, rpc.ACLBlock, blocking(master, f.token.AccessorID))
		do(t, f.secondary, rpc.ACLBlock, blocking(master, n1ID))
		next := openPrimary(t, master)
		next.restore(t, f.secondary.save(t))
		denied(t, next, rpc.ACLResolve, &rpc.ACLResolveRequest{Target: by(f.token.SecretID)}, fault.Denied, "is blocked")
		do(t, next, rpc.ACLTokenDelete, &rpc.ACLDeleteRequest{ACLWrite: writing(master), ID: f.token.AccessorID})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		next.ACLs.ReapBlocks(ctx)
		all := do(t, next, rpc.ACLBlockList, &rpc.ACLListRequest{ReadOptions: asking(master)}).Blocks
		if len(all) != 2 {
			t.Fatalf("%d blocks are left", len(all))
		}
		for _, b := range all {
			if (b.TokenGoneTime != nil) != (b.AccessorID == f.token.AccessorID) || b.Secret != "" {
				t.Errorf("listed %+v", b)
			}
		}
	})
}
