package aclops

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"consul.internal/store/fsm"
	"github.com/hashicorp/go-memdb"
	"go.uber.org/zap"
)

const (
	// blockGrace is how long a token stays blocked after it has ceased to exist. Within this time, every agent must notice that the
	// token is gone and drop it from its cache.
	blockGrace = 24 * time.Hour
	// maxBlockDescription limits the description of a block, in bytes.
	maxBlockDescription = 256
)

func handleBlocks(s *Ops) {
	backend.Handle(s.Backend, rpc.ACLBlock, s.block)
	backend.Handle(s.Backend, rpc.ACLUnblock, s.unblock)
	backend.Handle(s.Backend, rpc.ACLBlockList, s.blocks)
	backend.Handle(s.Backend, rpc.ACLBlockDigests, s.blockDigests)
}

func (s *Ops) block(ctx context.Context, in *rpc.ACLBlockRequest) (*rpc.ACLBlockReply, error) {
	if err := s.authorizeChange(ctx, in.Target); err != nil {
		return nil, err
	}
	caller, err := s.Authenticate(ctx, in.Token)
	if err != nil {
		return nil, err
	}
	accessor, secret := strings.ToLower(in.Accessor), s.SecretOf(in.Accessor)
	switch {
	case !backend.IsUUID(accessor):
		return nil, fault.Newf(fault.Invalid, "Accessor ID is missing or an invalid UUID: \"consul acl token list\" shows the IDs")
	case len(in.Description) > maxBlockDescription:
		return nil, fault.Newf(fault.Invalid, "the description has %d bytes: shorten it to %d", len(in.Description), maxBlockDescription)
	case accessor == acl.AnonymousID:
		return nil, fault.Newf(fault.Invalid, "the anonymous token cannot be blocked: requests without a token use it")
	case secret != "" && secret == in.Token, strings.EqualFold(accessor, caller.Token.AccessorID):
		return nil, fault.Newf(fault.Invalid,
			"a token cannot block itself, because there might be nobody left to unblock it: send the request with another token")
	case secret == "" && s.IsPrimary():
		return nil, fault.Newf(fault.NotFound, "Cannot find token to block: \"consul acl token list\" shows the IDs")
	case secret == "" && s.IsSecret(in.Accessor):
		return nil, fault.Newf(fault.Invalid, "this is the secret of a token: give its accessor ID, which \"consul acl token read -self\" shows")
	}
	out := &rpc.ACLBlockReply{Block: &acl.Block{
		AccessorID: accessor, Description: in.Description, BlockedBy: caller.Token.AccessorID,
		CreateTime: time.Now().UTC().Truncate(time.Second), // the raft log stores times in whole seconds
	}}
	if secret != "" {
		out.Block.Secret = acl.SecretDigest(secret)
	} else {
		out.Warnings.Addf("the leader of %s does not know the token %s; it is blocked anyway, so check the accessor ID",
			s.Config.Datacenter, accessor)
	}
	if err := s.changeBlock(ctx, &fsm.ChangeBlock{Put: out.Block}); err != nil {
		return nil, err
	}
	s.Log.Info("blocked an ACL token in this datacenter", zap.String("accessor", accessor), zap.String("by", out.Block.BlockedBy))
	if stored := s.Store.State().ACLs(nil).Block(accessor); stored != nil {
		out.Block = stored
	}
	out.Block = withoutSecret(out.Block)
	return out, nil
}

func (s *Ops) unblock(ctx context.Context, in *rpc.ACLBlockRequest) (*rpc.Empty, error) {
	if err := s.authorizeChange(ctx, in.Target); err != nil {
		return nil, err
	}
	b := s.Store.State().ACLs(nil).Block(in.Accessor)
	if b == nil {
		return nil, fault.Newf(fault.NotFound,
			"the token is not blocked in datacenter %s: \"consul acl token blocks\" lists the blocks", s.Config.Datacenter)
	}
	if err := s.changeBlock(ctx, &fsm.ChangeBlock{Delete: b.AccessorID}); err != nil {
		return nil, err
	}
	s.Log.Info("unblocked an ACL token in this datacenter", zap.String("accessor", b.AccessorID))
	return new(rpc.Empty), nil
}

func (s *Ops) changeBlock(ctx context.Context, c *fsm.ChangeBlock) error {
	return s.Write(ctx, func(ctx context.Context) (uint64, error) { return s.Store.ChangeBlock(ctx, c) })
}

func withoutSecret(b *acl.Block) *acl.Block {
	c := *b
	c.Secret = ""
	return &c
}

func (s *Ops) blocks(ctx context.Context, in *rpc.ACLListRequest) (*rpc.ACLBlocksReply, error) {
	out := new(rpc.ACLBlocksReply)
	return out, s.readACLs(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet) (uint64, error) {
		index, all := s.Store.State().ACLs(ws).Blocks()
		out.Blocks = nil
		for _, b := range all {
			out.Blocks = append(out.Blocks, withoutSecret(b))
		}
		return index, nil
	})
}

func (s *Ops) blockDigests(ctx context.Context, in *rpc.ACLListRequest) (*rpc.ACLBlockDigestsReply, error) {
	out := new(rpc.ACLBlockDigestsReply)
	err := s.Watch(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet) (uint64, error) {
		index, all := s.Store.State().ACLs(ws).Blocks()
		out.Blocked, out.Gone = nil, nil
		for _, b := range all {
			digest := acl.AccessorDigest(b.AccessorID)
			out.Blocked = append(out.Blocked, digest)
			if b.TokenGoneTime != nil {
				out.Gone = append(out.Gone, digest)
			}
		}
		return index, nil
	})
	if out.Index == in.MinIndex {
		out.Blocked, out.Gone = nil, nil // the agent already has these lists
	}
	return out, err
}

// suggestBlock adds a hint to use "consul acl token block" if a token deletion did not reach the primary datacenter's leader. The
// returned error is not retryable, because the call to the primary has already been retried.
func (s *Ops) suggestBlock(err error) error {
	switch kind := fault.Of(err); kind {
	case fault.NoLeader, fault.Unavailable:
		return s.suggestBlock(fault.With(fault.NoRoute, err))
	case fault.NoRoute, fault.Unknown:
		return fault.Newf(kind, "%w; only the primary datacenter %s can delete a global token, "+
			"but \"consul acl token block\" stops it in %s at once", err, s.Primary(), s.Config.Datacenter)
	}
	return err
}

// ReapBlocks periodically removes the block records of tokens that no longer exist, until ctx is done. It runs on the leader.
func (s *Ops) ReapBlocks(ctx context.Context) {
	for s.Config.ACL.Enabled && sleep.For(ctx, expiryInterval) {
		if err := s.reapBlocks(ctx); err != nil && ctx.Err() == nil {
			s.Log.Debug("could not check whether the blocked ACL tokens still exist; the blocks stay", zap.Error(err))
		}
	}
}

func (s *Ops) reapBlocks(ctx context.Context) error {
	_, all := s.Store.State().ACLs(nil).Blocks()
	if len(all) == 0 {
		return nil
	}
	gone, err := s.goneTokens(ctx, all)
	if err != nil {
		return err
	}
	for _, b := range all {
		var c *fsm.ChangeBlock
		var what string
		switch {
		case !gone[b.AccessorID] && b.TokenGoneTime != nil:
			c, what = &fsm.ChangeBlock{Mark: b.AccessorID}, "a blocked ACL token exists again; its block stays"
		case !gone[b.AccessorID]:
			continue
		case b.TokenGoneTime == nil:
			c = &fsm.ChangeBlock{Mark: b.AccessorID, Gone: new(time.Now().UTC().Truncate(time.Second))}
			what = "a blocked ACL token no longer exists; its block ends in a day"
		case time.Since(*b.TokenGoneTime) >= blockGrace:
			c, what = &fsm.ChangeBlock{Delete: b.AccessorID}, "ended the block of an ACL token that no longer exists"
		default:
			continue
		}
		if s.Store.State().ACLs(nil).Block(b.AccessorID) != b {
			continue // an operator has changed the block meanwhile
		}
		if err := s.changeBlock(ctx, c); err != nil {
			return err
		}
		s.Log.Info(what, zap.String("accessor", b.AccessorID))
	}
	return nil
}

// goneTokens returns the accessor IDs of the blocked tokens that certainly no longer exist. A secondary datacenter asks the primary
// through Replicator.Source, whose calls fail if the primary has lost its data. Such a loss therefore never unblocks a token.
func (s *Ops) goneTokens(ctx context.Context, blocks []*acl.Block) (map[string]bool, error) {
	now, gone := s.Store.State().ACLs(nil), map[string]bool{}
	isPrimary := s.IsPrimary()
	for _, b := range blocks {
		switch {
		case now.Token(b.AccessorID) != nil:
		case isPrimary && b.Secret == "": // blocked before a promotion; the token may exist only at the former primary
		case isPrimary:
			gone[b.AccessorID] = true
		default:
			in := &rpc.ACLTokenGetRequest{ReadOptions: s.deps.Replicator.PrimaryReadOptions(0), Accessor: b.AccessorID}
			if _, err := rpc.Call(ctx, s.deps.Replicator.Source(), rpc.ACLTokenGet, in); errors.Is(err, fault.Denied) {
				gone[b.AccessorID] = true
			} else if err != nil {
				return nil, err
			}
		}
	}
	due := func(b *acl.Block) bool {
		return gone[b.AccessorID] && (b.TokenGoneTime == nil || time.Since(*b.TokenGoneTime) >= blockGrace)
	}
	if isPrimary || !slices.ContainsFunc(blocks, due) {
		return gone, nil
	}
	// The primary returns fault.Denied both for a missing token and for a bad replication token. Confirm with the token list.
	in := &rpc.ACLTokenListRequest{ReadOptions: s.deps.Replicator.PrimaryReadOptions(0), Global: true, Paged: true}
	list, err := rpc.Call(ctx, s.deps.Replicator.Source(), rpc.ACLTokenList, in)
	if err == nil {
		err = rpc.ReadMoreTokens(ctx, s.deps.Replicator.Source(), *in, list)
	}
	if err != nil {
		return nil, err
	}
	for _, t := range list.Tokens {
		delete(gone, strings.ToLower(t.AccessorID))
	}
	return gone, nil
}
