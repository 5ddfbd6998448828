package replication

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-memdb"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"consul.internal/store/fsm"
	"consul.internal/store/state"
)

// aclReplicationStatus tracks ACL replication progress while this server is the leader.
type aclReplicationStatus struct {
	mu    sync.Mutex
	reply rpc.ACLReplicationReply
}

func (c *aclReplicationStatus) update(change func(*rpc.ACLReplicationReply)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.reply)
}

func (s *Replicator) aclStatus(ctx context.Context, in *rpc.ACLReplicationRequest) (*rpc.ACLReplicationReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if err := s.VerifyLeader(ctx); err != nil {
		return nil, err
	}
	s.aclReplication.mu.Lock()
	defer s.aclReplication.mu.Unlock()
	out := s.aclReplication.reply
	out.ZonesPending = !s.IsPrimary() && !s.zonesCopied.Load()
	return &out, nil
}

// resetACLStatus initializes the ACL replication status for the current primary.
func (s *Replicator) resetACLStatus() {
	var fresh rpc.ACLReplicationReply
	if s.Config.ACL.Enabled && !s.IsPrimary() {
		fresh = rpc.ACLReplicationReply{Enabled: true, Running: true, SourceDatacenter: s.Primary(), ReplicationType: "policies"}
		if s.ReplicatesTokens() {
			fresh.ReplicationType = "tokens"
		}
	}
	s.aclReplication.update(func(r *rpc.ACLReplicationReply) { *r = fresh })
}

// noteACLStatus records the outcome of a pull, if the kind belongs to the ACLs.
func (s *Replicator) noteACLStatus(k kind, index uint64, err error) {
	if k.aclIndex == nil {
		return
	}
	s.aclReplication.update(func(r *rpc.ACLReplicationReply) {
		now := time.Now().UTC().Truncate(time.Second)
		if err != nil {
			r.LastError, r.LastErrorMessage = now, err.Error()
			return
		}
		r.LastSuccess, *k.aclIndex(r) = now, index
	})
}

// replicationBatch is the maximum number of replicated objects per raft log entry.
const replicationBatch = 100

// writeReplicas applies replicated changes in batches. Deletions go first, so that their names
// can be reused.
func writeReplicas[T any](ctx context.Context, pl *puller, put []T,
	gone []string, into func(c *fsm.ChangeACL, put []T, gone []string)) error {
	for part := range slices.Chunk(gone, replicationBatch) {
		c := &fsm.ChangeACL{Copied: true}
		into(c, nil, part)
		if err := pl.ApplyACLs(ctx, c); err != nil {
			return err
		}
	}
	for part := range slices.Chunk(put, replicationBatch) {
		c := &fsm.ChangeACL{Copied: true}
		into(c, part, nil)
		if err := pl.ApplyACLs(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

func (pl *puller) acls() state.ACLs { return pl.Store.State().ACLs(nil) }

func (pl *puller) pullPolicies(ctx context.Context, index uint64) (uint64, error) {
	out, err := rpc.Call(ctx, &pl.source, rpc.ACLPolicyList, &rpc.ACLListRequest{ReadOptions: pl.PrimaryReadOptions(index)})
	if err != nil {
		return 0, err
	}
	if err := pl.saveUnreplicated(ctx, promotion.Policy, policyObjects(out.Policies)); err != nil {
		return 0, err
	}
	_, have := pl.acls().Policies()
	put, gone := diff(have, out.Policies, func(p *acl.Policy) string { return p.ID },
		func(a, b *acl.Policy) bool { return string(a.Hash) == string(b.Hash) })
	put = freeNames(have, put, func(p *acl.Policy) string { return p.ID }, func(p *acl.Policy) *string { return &p.Name },
		// clearing the hash forces another copy if replication is interrupted here
		func(p *acl.Policy) *acl.Policy { c := *p; c.Hash = nil; return &c })
	return out.Index, writeReplicas(ctx, pl, put, gone, func(c *fsm.ChangeACL, put []*acl.Policy, gone []string) {
		c.Policies, c.DeletePolicies = put, gone
	})
}

func (pl *puller) pullRoles(ctx context.Context, index uint64) (uint64, error) {
	out, err := rpc.Call(ctx, &pl.source, rpc.ACLRoleList, &rpc.ACLListRequest{ReadOptions: pl.PrimaryReadOptions(index)})
	if err != nil {
		return 0, err
	}
	if err := pl.saveUnreplicated(ctx, promotion.Role, roleObjects(out.Roles)); err != nil {
		return 0, err
	}
	_, have := pl.acls().Roles()
	put, gone := diff(have, out.Roles, func(r *acl.Role) string { return r.ID },
		func(a, b *acl.Role) bool { return string(a.Hash) == string(b.Hash) })
	put = freeNames(have, put, func(r *acl.Role) string { return r.ID }, func(r *acl.Role) *string { return &r.Name },
		func(r *acl.Role) *acl.Role { c := *r; c.Hash = nil; return &c })
	put, postponed := awaitLinks(ctx, pl, promotion.Role, put, func(now state.ACLs, r *acl.Role) (missing, stored bool) {
		return hasMissingLink(now, r.Policies, nil), now.FindRole(r.ID) != nil
	})
	err = writeReplicas(ctx, pl, put, gone, func(c *fsm.ChangeACL, put []*acl.Role, gone []string) {
		c.Roles, c.DeleteRoles = put, gone
	})
	return out.Index, cmp.Or(err, postponed)
}

// pullTokens copies global tokens; local ones stay in their datacenter. It fails if the
// replication token may not read secrets, because tokens without their secrets are useless.
func (pl *puller) pullTokens(ctx context.Context, index uint64) (uint64, error) {
	out, err := rpc.Call(ctx, &pl.source, rpc.ACLTokenList, &rpc.ACLTokenListRequest{ReadOptions: pl.PrimaryReadOptions(index), Global: true})
	if err != nil {
		return 0, err
	}
	global := func(tokens []*acl.Token) []*acl.Token {
		return slices.DeleteFunc(slices.Clone(tokens), func(t *acl.Token) bool { return t.Local })
	}
	want := global(out.Tokens)
	if slices.ContainsFunc(want, func(t *acl.Token) bool { return t.SecretID == backend.HiddenSecret }) {
		return 0, fault.Newf(fault.Denied,
			"the replication token may not read the secrets of tokens: give the token in acl.tokens.replication the permission acl:write")
	}
	if err := pl.saveUnreplicated(ctx, promotion.Token, tokenObjects(want)); err != nil {
		return 0, err
	}
	_, have := pl.acls().Tokens()
	put, gone := diff(global(have), want, func(t *acl.Token) string { return t.AccessorID },
		func(a, b *acl.Token) bool { return string(a.Hash) == string(b.Hash) && a.SecretID == b.SecretID })
	put, postponed := awaitLinks(ctx, pl, promotion.Token, put, func(now state.ACLs, t *acl.Token) (missing, stored bool) {
		return hasMissingLink(now, t.Policies, t.Roles), now.Token(t.AccessorID) != nil
	})
	err = writeReplicas(ctx, pl, put, gone, func(c *fsm.ChangeACL, put []*acl.Token, gone []string) {
		c.Tokens, c.DeleteTokens = put, gone
	})
	return out.Index, cmp.Or(err, postponed)
}

// linkWait bounds the wait for linked policies and roles. They normally replicate at about the same time.
const linkWait = time.Second

var errMissingLinks = fault.Newf(fault.Unavailable,
	`new tokens or roles are not copied until their policies and roles have arrived: see "consul federation status"`)

// awaitLinks waits up to linkWait for the policies and roles that the objects link to, and returns the objects to write. The primary
// has just answered, so it also ends the pauses of those kinds.
//
// A token without its policies would get NXDOMAIN for every name. A new object with a missing link is therefore left out, and the error
// is errMissingLinks. A change of a stored object is never left out, because it may take rights away (G12).
func awaitLinks[T any](ctx context.Context, pl *puller, id promotion.Kind, put []T,
	examine func(state.ACLs, T) (missing, stored bool)) ([]T, error) {
	ctx, cancel := context.WithTimeout(ctx, linkWait)
	defer cancel()
	for {
		ws := memdb.NewWatchSet()
		now, complete := pl.Store.State().ACLs(ws), true
		due := backend.Keep(put, func(object T) bool {
			missing, stored := examine(now, object)
			complete = complete && !missing
			return stored || !missing
		})
		if !complete {
			for _, linked := range pl.kindOf(id).refersTo {
				notify.Signal(pl.needed[linked])
			}
		}
		switch {
		case !complete && ws.WatchCtx(ctx) == nil:
		case len(due) < len(put):
			return due, errMissingLinks
		default:
			return put, nil
		}
	}
}

// hasMissingLink reports whether any linked policy or role is missing from the given state.
func hasMissingLink(now state.ACLs, policies, roles []acl.Link) bool {
	return slices.ContainsFunc(policies, func(l acl.Link) bool { return now.FindPolicy(l.ID) == nil }) ||
		slices.ContainsFunc(roles, func(l acl.Link) bool { return now.FindRole(l.ID) == nil })
}
