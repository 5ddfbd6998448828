package replication_test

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
	"consul.internal/test/servertest"
)

func blocking(secret, accessor string) *rpc.ACLBlockRequest {
	return &rpc.ACLBlockRequest{Target: servertest.By(secret), Accessor: accessor}
}

func TestBlockRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := federate(t, false)
		own := servertest.Do(t, f.first, rpc.ACLTokenGet, &rpc.ACLTokenGetRequest{ReadOptions: servertest.Asking(servertest.Master)}).Token.AccessorID
		for _, s := range []servertest.Site{f.first, f.secondary} {
			servertest.Denied(t, s, rpc.ACLBlock, blocking(servertest.Master, strings.ToUpper(own)), fault.Invalid, "cannot block itself")
			servertest.Denied(t, s, rpc.ACLBlock, blocking(servertest.Master, acl.AnonymousID), fault.Invalid, "anonymous")
			servertest.Denied(t, s, rpc.ACLBlock, blocking(servertest.Master, "web"), fault.Invalid, "invalid UUID")
			servertest.Denied(t, s, rpc.ACLUnblock, blocking(servertest.Master, servertest.N1ID), fault.NotFound, "not blocked")
			long := blocking(servertest.Master, f.token.AccessorID)
			long.Description = strings.Repeat("x", 257)
			servertest.Denied(t, s, rpc.ACLBlock, long, fault.Invalid, "shorten")
		}
		servertest.Denied(t, f.first, rpc.ACLBlock, blocking(servertest.Master, servertest.N1ID), fault.NotFound, "Cannot find token")
		servertest.Denied(t, f.secondary, rpc.ACLBlock, blocking(servertest.Master, f.token.SecretID), fault.Invalid, "the secret of a token")
		if out := servertest.Do(t, f.secondary, rpc.ACLBlock, blocking(servertest.Master, servertest.N1ID)); len(out.Warnings) != 1 {
			t.Errorf("the warnings about an unknown token: %v", out.Warnings)
		}
	})
}

// TestBlockIsLocal checks that a block in the primary does not reach a secondary that asks it for the token.
func TestBlockIsLocal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := federate(t, false)
		servertest.Do(t, f.first, rpc.ACLBlock, blocking(servertest.Master, f.token.AccessorID))
		servertest.Denied(t, f.first, rpc.ACLResolve, &rpc.ACLResolveRequest{Target: servertest.By(f.token.SecretID)}, fault.Denied, "is blocked")
		f.want("blocked in the primary", true, false)
	})
}

// TestBlockOfUnseenToken blocks a token that the secondary learns of only afterwards.
func TestBlockOfUnseenToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := federate(t, false)
		for _, use := range []func(secret string) error{
			func(secret string) error {
				return f.secondary.Authorize(t.Context(), servertest.By(secret), acl.Operator, "", acl.Read)
			},
			func(secret string) error {
				_, err := rpc.Call(t.Context(), f.secondary, rpc.ACLResolve, &rpc.ACLResolveRequest{Target: servertest.By(secret)})
				return err
			},
		} {
			token := servertest.Do(t, f.first, rpc.ACLTokenClone,
				&rpc.ACLTokenCloneRequest{ACLWrite: servertest.Writing(servertest.Master), Accessor: f.token.AccessorID}).Token
			servertest.Do(t, f.secondary, rpc.ACLBlock, blocking(servertest.Master, token.AccessorID))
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
			f := federate(t, copyTokens)
			ctx, cancel := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			defer wg.Wait()
			defer cancel()
			wg.Go(func() { f.secondary.ACLs.ReapBlocks(ctx) })
			want := func(when string, blocked, gone bool) {
				t.Helper()
				time.Sleep(2 * time.Minute)
				b := f.secondary.St.State().ACLs(nil).Block(f.token.AccessorID)
				if (b != nil) != blocked || (b != nil && (b.TokenGoneTime != nil) != gone) {
					t.Errorf("%s, with token replication %v: the block is %+v", when, copyTokens, b)
				}
			}
			servertest.Do(t, f.secondary, rpc.ACLBlock, blocking(servertest.Master, f.token.AccessorID))
			want("the token exists", true, false)
			archive := f.first.Save(t)
			f.link.connect(servertest.OpenPrimary(t, servertest.Master), false)
			want("the primary is empty", true, false)
			f.link.connect(f.first, false)

			remove := &rpc.ACLDeleteRequest{ACLWrite: servertest.Writing(servertest.Master), ID: f.token.AccessorID}
			servertest.Do(t, f.first, rpc.ACLTokenDelete, remove)
			want("the token is deleted", true, true)
			f.first.Restore(t, archive)
			want("the token is restored", true, false)
			servertest.Do(t, f.first, rpc.ACLTokenDelete, remove)
			want("the token is deleted again", true, true)

			// Age the mark, since a day of raft heartbeats takes long even in fake time.
			f.secondary.MarkBlock(t, f.token.AccessorID, time.Now().Add(-24*time.Hour+5*time.Minute))
			want("almost a day later", true, true)
			time.Sleep(3 * time.Minute)
			want("a day later", false, false)
		})
	}
}

// TestBlockInFormerSecondary checks that a primary with the data of a secondary keeps its blocks, also for unknown tokens.
func TestBlockInFormerSecondary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := federate(t, true)
		servertest.Do(t, f.secondary, rpc.ACLBlock, blocking(servertest.Master, f.token.AccessorID))
		servertest.Do(t, f.secondary, rpc.ACLBlock, blocking(servertest.Master, servertest.N1ID))
		next := servertest.OpenPrimary(t, servertest.Master)
		next.Restore(t, f.secondary.Save(t))
		servertest.Denied(t, next, rpc.ACLResolve, &rpc.ACLResolveRequest{Target: servertest.By(f.token.SecretID)}, fault.Denied, "is blocked")
		servertest.Do(t, next, rpc.ACLTokenDelete, &rpc.ACLDeleteRequest{ACLWrite: servertest.Writing(servertest.Master), ID: f.token.AccessorID})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		next.ACLs.ReapBlocks(ctx)
		all := servertest.Do(t, next, rpc.ACLBlockList, &rpc.ACLListRequest{ReadOptions: servertest.Asking(servertest.Master)}).Blocks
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
