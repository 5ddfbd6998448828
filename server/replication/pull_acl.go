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
	"consul.internal/server/tablecopy"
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

// A raft log entry has at most batchObjects replicated objects. Only a single object may exceed batchBytes.
const (
	batchObjects = 100
	batchBytes   = 1 << 20
)

// batches divides objects among log entries.
func batches[T any](objects []T) (all [][]T) {
	first, size := 0, 0
	for i, o := range objects {
		own := tablecopy.Size(o)
		if i > first && (i-first == batchObjects || size+own > batchBytes) {
			all, first, size = append(all, objects[first:i]), i, 0
		}
		size += own
	}
	if first < len(objects) {
		all = append(all, objects[first:])
	}
	return all
}

// writeReplicas applies replicated changes in batches. Deletions go first, so that their names
// can be reused.
func writeReplicas[T any](ctx context.Context, pl *puller, put []T,
	gone []string, into func(c *fsm.ChangeACL, put []T, gone []string)) error {
	for _, part := range batches(gone) {
		c := &fsm.ChangeACL{Copied: true}
		into(c, nil, part)
		if err := pl.ApplyACLs(ctx, c); err != nil {
			return err
		}
	}
	for _, part := range batches(put) {
		c := &fsm.ChangeACL{Copied: true}
		into(c, part, nil)
		if err := pl.ApplyACLs(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

func (pl *puller) pullPolicies(ctx context.Context, index uint64) (uint64, error) {
	call := func(ctx context.Context, index uint64, in *rpc.CopyRequest) (page tablecopy.Page[acl.Policy], _ error) {
		out, err := rpc.Call(ctx, &pl.source, rpc.ACLPolicyList, &rpc.ACLListRequest{ReadOptions: pl.PrimaryReadOptions(index), Copy: in})
		if err == nil {
			page.Index, page.Objects, page.Copy = out.Index, out.Policies, out.Copy
		}
		return page, err
	}
	d, err := tablecopy.Policies().Fetch(ctx, copyRequest(pl, promotion.Policy, &pl.progress.policies, index, call))
	if err == nil && d.All {
		err = pl.saveUnreplicated(ctx, promotion.Policy, policyObjects(d.Want))
	}
	if err != nil {
		return 0, err
	}
	put, gone := diff(d.Have, d.Want, func(p *acl.Policy) string { return p.ID },
		func(a, b *acl.Policy) bool { return string(a.Hash) == string(b.Hash) })
	put = freeNames(d.Have, put, func(p *acl.Policy) string { return p.ID }, func(p *acl.Policy) *string { return &p.Name },
		// clearing the hash forces another copy if replication is interrupted here
		func(p *acl.Policy) *acl.Policy { c := *p; c.Hash = nil; return &c })
	return d.Finish(writeReplicas(ctx, pl, put, gone, func(c *fsm.ChangeACL, put []*acl.Policy, gone []string) {
		c.Policies, c.DeletePolicies = put, gone
	}))
}

func (pl *puller) pullRoles(ctx context.Context, index uint64) (uint64, error) {
	call := func(ctx context.Context, index uint64, in *rpc.CopyRequest) (page tablecopy.Page[acl.Role], _ error) {
		out, err := rpc.Call(ctx, &pl.source, rpc.ACLRoleList, &rpc.ACLListRequest{ReadOptions: pl.PrimaryReadOptions(index), Copy: in})
		if err == nil {
			page.Index, page.Objects, page.Copy = out.Index, out.Roles, out.Copy
		}
		return page, err
	}
	d, err := tablecopy.Roles().Fetch(ctx, copyRequest(pl, promotion.Role, &pl.progress.roles, index, call))
	if err == nil && d.All {
		err = pl.saveUnreplicated(ctx, promotion.Role, roleObjects(d.Want))
	}
	if err != nil {
		return 0, err
	}
	put, gone := diff(d.Have, d.Want, func(r *acl.Role) string { return r.ID },
		func(a, b *acl.Role) bool { return string(a.Hash) == string(b.Hash) })
	put = freeNames(d.Have, put, func(r *acl.Role) string { return r.ID }, func(r *acl.Role) *string { return &r.Name },
		func(r *acl.Role) *acl.Role { c := *r; c.Hash = nil; return &c })
	put, postponed := awaitLinks(ctx, pl, promotion.Role, put, func(now state.ACLs, r *acl.Role) (missing, stored bool) {
		return hasMissingLink(now, r.Policies, nil), now.FindRole(r.ID) != nil
	})
	err = writeReplicas(ctx, pl, put, gone, func(c *fsm.ChangeACL, put []*acl.Role, gone []string) {
		c.Roles, c.DeleteRoles = put, gone
	})
	return d.Finish(cmp.Or(err, postponed))
}

// pullTokens copies global tokens; local ones stay in their datacenter.
func (pl *puller) pullTokens(ctx context.Context, index uint64) (uint64, error) {
	d, err := tablecopy.Tokens().Fetch(ctx, copyRequest(pl, promotion.Token, &pl.progress.tokens, index, pl.tokenPage))
	if err == nil && d.All {
		err = pl.saveUnreplicated(ctx, promotion.Token, tokenObjects(d.Want))
	}
	if err != nil {
		return 0, err
	}
	put, gone := diff(d.Have, d.Want, func(t *acl.Token) string { return t.AccessorID },
		func(a, b *acl.Token) bool { return string(a.Hash) == string(b.Hash) && a.SecretID == b.SecretID })
	put, postponed := awaitLinks(ctx, pl, promotion.Token, put, func(now state.ACLs, t *acl.Token) (missing, stored bool) {
		return hasMissingLink(now, t.Policies, t.Roles), now.Token(t.AccessorID) != nil
	})
	err = writeReplicas(ctx, pl, put, gone, func(c *fsm.ChangeACL, put []*acl.Token, gone []string) {
		c.Tokens, c.DeleteTokens = put, gone
	})
	return d.Finish(cmp.Or(err, postponed))
}

func (pl *puller) tokenPage(ctx context.Context, index uint64, in *rpc.CopyRequest) (page tablecopy.Page[acl.Token], _ error) {
	list := rpc.ACLTokenListRequest{ReadOptions: pl.PrimaryReadOptions(index), Global: true, Paged: true, Copy: in}
	out, err := rpc.Call(ctx, &pl.source, rpc.ACLTokenList, new(list))
	if err == nil && out.Copy == nil {
		err = pl.completeTokensOfOldPrimary(ctx, list, out)
	}
	if err == nil {
		page.Index, page.Objects, page.Copy = out.Index, out.Tokens, out.Copy
	}
	return page, err
}

// ErrHiddenSecrets returns the error for a replication token without acl:write. Tokens without their secrets are useless.
func ErrHiddenSecrets() error {
	return fault.Newf(fault.Denied,
		"the replication token may not read the secrets of tokens: give the token in acl.tokens.replication the permission acl:write")
}

// completeTokensOfOldPrimary reads the rest of the list from a primary that ignores rpc.CopyRequest.
// Delete this when 0.8.0 is no longer supported.
func (pl *puller) completeTokensOfOldPrimary(ctx context.Context, in rpc.ACLTokenListRequest, out *rpc.ACLTokensReply) error {
	in.Copy = nil
	if err := rpc.ReadMoreTokens(ctx, sameLeader{&pl.source, &out.ReadMeta}, in, out); err != nil {
		return err
	}
	if slices.ContainsFunc(out.Tokens, func(t *acl.Token) bool { return t.SecretID == backend.HiddenSecret }) {
		return ErrHiddenSecrets()
	}
	return nil
}

// sameLeader fails the calls that another leader answers than the one of the first reply.
// Delete this when 0.8.0 is no longer supported.
type sameLeader struct {
	rpc.Caller
	first *rpc.ReadMeta
}

func (c sameLeader) Call(ctx context.Context, method string, in, out any) error {
	err := c.Caller.Call(ctx, method, in, out)
	if meta := rpc.MetaOf(out); err == nil && (meta.DataCluster != c.first.DataCluster || meta.DataReign != c.first.DataReign) {
		return tablecopy.ErrInterrupted()
	}
	return err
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
