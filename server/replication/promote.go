package replication

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
)

// maxGenerationGap limits how far a promotion's generation number can jump. A new promotion must exceed the generations that other
// datacenters report. These reports are unverified, so a report that is this far ahead is ignored.
const maxGenerationGap = 1000

// promote makes the local datacenter the primary. If it already is the primary, promote issues a new promotion only to settle a
// disagreement: either another datacenter refused the local promotion, or the local datacenter refused another's.
func (s *Replicator) promote(ctx context.Context, in *rpc.PromoteRequest) (*promotion.Outcome, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if s.InBranch() {
		return nil, fault.Newf(fault.Conflict, "datacenter %s cannot be promoted, because it is a branch: promote another one", s.Config.Datacenter)
	}
	if err := s.VerifyLeader(ctx); err != nil {
		return nil, err
	}
	token, err := s.promotingToken(ctx, in.Token)
	if err != nil {
		return nil, err
	}
	own, before := s.Config.Datacenter, s.PromotionRecord().Last()
	out := &promotion.Outcome{Datacenter: own, Former: s.Primary(), Copies: s.copies()}
	if out.Former == own && s.PromotionsInForce() == nil && !s.promotions.refusesAny() {
		return out, nil
	}
	trial := s.newPromotion(token, before.Generation+1, true)
	replies := s.exchangeWith(ctx, slices.Collect(maps.Keys(s.TrustedDatacenters())), &trial)
	if now := s.PromotionRecord().Last(); now.Compare(before) != 0 {
		return nil, fault.Newf(fault.Conflict,
			"datacenter %s has just learned that %s was promoted; repeat the command", own, now.Datacenter)
	}
	if err := s.planPromotion(out, token, replies, in); err != nil {
		return nil, err
	}
	if err := cmp.Or(s.checkCopies(ctx, out, replies, in.Force), s.warnOfRights(ctx, out, token)); err != nil {
		return nil, err
	}
	out.Others = s.followers(trial, replies, out.Handover)
	if in.DryRun || !out.Needed {
		return out, nil
	}
	generation := trial.Generation
	for _, reply := range replies {
		if reply.Generation >= generation && reply.Generation-before.Generation < maxGenerationGap {
			generation = reply.Generation + 1
		}
	}
	p := s.newPromotion(token, generation, false)
	// Continue even if the caller disconnects. Stopping after the former primary has stepped down would leave no primary.
	ctx, cancel := context.WithTimeout(deadline.Detach(ctx), rpc.Promote.Takes)
	defer cancel()
	if err := s.paused(ctx, func() error { return s.takeOver(ctx, before, p, replies[out.Former], out, in.Force) }); err != nil {
		return nil, err
	}
	out.Promoted = true
	out.Others = s.followers(p, s.exchangeWith(ctx, slices.Collect(maps.Keys(replies)), nil), out.Handover)
	return out, nil
}

// promotingToken returns the token for secret, or an error if that token may not promote this datacenter. It returns nil if ACLs
// are disabled.
func (s *Replicator) promotingToken(ctx context.Context, secret string) (*acl.Token, error) {
	if !s.Config.ACL.Enabled {
		return nil, nil
	}
	if !s.IsPrimary() && !s.ReplicatesTokens() {
		return nil, fault.Newf(fault.Conflict, "datacenter %s cannot be promoted, because it has no copies of the tokens: "+
			"promote one that has acl.enable_token_replication", s.Config.Datacenter)
	}
	if err := s.mayPromote(ctx, secret); err != nil {
		return nil, err
	}
	if secret == "" {
		secret = acl.AnonymousSecret
	}
	token := s.Store.State().ACLs(nil).TokenBySecret(secret)
	switch {
	case token == nil:
		return nil, fault.Newf(fault.Conflict, "the token was not copied to datacenter %s: use a replicated token", s.Config.Datacenter)
	case token.Local:
		return nil, acl.ErrMissingPermission(
			"Permission denied: the token is local to datacenter %s, so no other datacenter can verify it: use a global token", s.Config.Datacenter)
	}
	return token, nil
}

// newPromotion returns a promotion of this datacenter, signed by token unless that is nil.
func (s *Replicator) newPromotion(token *acl.Token, generation uint64, trial bool) promotion.Promotion {
	p := promotion.Promotion{
		Generation: generation, Time: time.Now().UnixMilli(), Datacenter: s.Config.Datacenter, DataID: s.promotedData(), Trial: trial,
		Cluster:  s.Store.State().Cluster().ID,
		Replaces: s.PromotionsInForce().Replaced(s.Config.Datacenter, s.ConfiguredPrimary(), s.Primary()),
	}
	if token != nil {
		p.Accessor = token.AccessorID
		p.Proof = p.Sign(token.SecretID)
	}
	return p
}

// promotedData returns the data ID for this datacenter's promotion. The ID names the cluster that created the ACLs and config
// entries. Even a partly replicated secondary uses the primary's data ID, so that the other datacenters accept a forced promotion.
func (s *Replicator) promotedData() string {
	if s.IsPrimary() || len(s.missingKinds()) == len(s.copiedKinds()) {
		return s.dataID()
	}
	return s.Store.State().Cluster().DataID()
}

// exchangeWith calls exchange for each datacenter concurrently, and returns the successful replies.
func (s *Replicator) exchangeWith(ctx context.Context, datacenters []string, trial *promotion.Promotion) map[string]*rpc.ExchangeReply {
	replies := map[string]*rpc.ExchangeReply{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, name := range datacenters {
		wg.Go(func() {
			if out, err := s.exchange(ctx, name, trial); err == nil {
				mu.Lock()
				defer mu.Unlock()
				replies[name] = out
			}
		})
	}
	wg.Wait()
	return replies
}

// planPromotion uses the replies to a trial (dry-run) promotion to decide whether a promotion is needed, and whether the current
// primary can hand over. It returns an error if the promotion would lose data needlessly.
func (s *Replicator) planPromotion(out *promotion.Outcome, token *acl.Token,
	replies map[string]*rpc.ExchangeReply, in *rpc.PromoteRequest) error {
	if token != nil && token.ExpirationTime != nil {
		out.Warnings = append(out.Warnings, fmt.Sprintf("the token expires at %s; a datacenter that returns later cannot verify it",
			token.ExpirationTime.UTC().Format(time.RFC3339)))
	}
	if out.Former == out.Datacenter {
		last := s.PromotionsInForce().Last()
		for _, reply := range replies {
			sameFederation := last.Names(reply.Primary) || reply.History != nil
			if sameFederation && reply.Primary != out.Datacenter {
				out.Needed = true
			}
		}
		return nil
	}
	out.Needed = true
	former := replies[out.Former]
	s.warnOfMethods(out, former)
	var obstacle string
	unused := slices.ContainsFunc(slices.Collect(maps.Values(replies)), func(r *rpc.ExchangeReply) bool { return r.Refusal == promotion.Unused })
	switch {
	case unused:
		obstacle = "the other datacenters know another cluster under its name, and do not use this one"
	case s.source.Expected() == "":
		obstacle = "it has never copied from the primary " + out.Former
	case former == nil || former.DataID != s.source.Expected() || former.Primary != out.Former:
		// The primary is unreachable, or was rebuilt without its data.
		if in.Handover {
			obstacle = fmt.Sprintf("the primary %s does not answer with its data, so it cannot hand over", out.Former)
		}
	case former.Refusal != "":
		obstacle = fmt.Sprintf("the primary %s answers and would not follow: %s", out.Former, former.Refusal.Reason())
	default:
		out.Handover = true
	}
	if obstacle == "" {
		return nil
	}
	return obstruct(out, obstacle, in.Force)
}

// obstruct returns the error for an obstacle to a promotion. With force it adds a warning instead.
func obstruct(out *promotion.Outcome, obstacle string, force bool) error {
	if !force {
		return fault.Newf(fault.Conflict,
			"datacenter %s was not promoted, because %s; correct that, or use -force", out.Datacenter, obstacle)
	}
	out.Handover, out.Warnings = false, append(out.Warnings, obstacle)
	return nil
}

// takeOver stores promotion p. It fails if the latest stored promotion no longer equals the before argument. It must run inside
// s.paused.
//
// In a handover, the former primary accepts p first and stops taking writes, so a final replication pass gets all its changes. The
// former argument is that primary's reply to the dry run.
func (s *Replicator) takeOver(ctx context.Context, before, p promotion.Promotion, former *rpc.ExchangeReply,
	out *promotion.Outcome, force bool) error {
	if now := s.PromotionRecord().Last(); now.Compare(before) != 0 {
		return fault.Newf(fault.Conflict, "datacenter %s was promoted meanwhile; see \"consul federation status\"", now.Datacenter)
	}
	h := s.PromotionsInForce().With(p)
	if out.Handover {
		if err := s.copyOnce(ctx); err != nil {
			obstacle := fmt.Sprintf("the primary %s answers, and copying from it fails: %v", out.Former, err)
			if err := obstruct(out, obstacle, force); err != nil {
				return err
			}
		}
	}
	if !out.Handover {
		return s.storePromotion(ctx, h, nil)
	}
	reply, err := s.sendPromotions(ctx, out.Former, &rpc.ExchangeRequest{History: h})
	if err == nil && reply.Primary != p.Datacenter {
		return fault.Newf(fault.Conflict,
			"datacenter %s was not promoted, because %s did not accept the promotion and has %.80q as its primary; repeat the command",
			p.Datacenter, out.Former, reply.Primary)
	}
	if err == nil {
		err = s.copyOnce(ctx)
	}
	if err != nil { // the former primary may have stepped down, so aborting could leave no primary
		out.Handover = false
		out.Warnings = append(out.Warnings, fmt.Sprintf("%s stopped answering during the handover, and saves what was not copied: %v",
			out.Former, err))
		return s.storePromotion(ctx, h, nil)
	}
	terms := former.HandedOver[max(0, len(former.HandedOver)-promotion.MaxHistory+1):]
	if cluster := s.replica().Cluster; cluster != "" {
		terms = append(terms, promotion.Term{Cluster: cluster, Promoted: s.PromotionsInForce().Last().Time})
	}
	return s.storePromotion(ctx, h, terms)
}

// copyOnce replicates every kind from the primary once, even if the primary has just stepped down in a handover. It must run inside
// s.paused.
func (s *Replicator) copyOnce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, rpc.Promote.Takes/4)
	defer cancel()
	if err := s.source.Verify(ctx); err != nil {
		return err
	}
	p, kinds := &puller{Replicator: s}, s.copied()
	slices.SortStableFunc(kinds, func(a, b kind) int { return len(a.refersTo) - len(b.refersTo) })
	var failed error
	for _, k := range kinds { // continue after a failure, so that a forced promotion still gets the revocations
		_, err := p.pull(context.WithValue(ctx, handoverKey{}, true), k, 0)
		failed = cmp.Or(failed, err)
	}
	return failed
}

// handoverKey marks the context of copyOnce.
type handoverKey struct{}

// followers reports, for each remote datacenter except branches, whether its reply accepts promotion p.
func (s *Replicator) followers(p promotion.Promotion, replies map[string]*rpc.ExchangeReply, handover bool) (all []promotion.Follower) {
	for _, name := range slices.Sorted(maps.Keys(s.TrustedDatacenters())) {
		f := promotion.Follower{Datacenter: name}
		reply := replies[name]
		if reply != nil {
			f.Answers, f.Copies = true, reply.Copies
		}
		switch {
		case reply == nil:
		case reply.Primary == p.Datacenter:
			f.Follows = true
		case !p.Names(reply.Primary) && reply.History == nil:
			f.Reason = fmt.Sprintf("its primary is %.80q", reply.Primary)
		case reply.Refusal == "" && !p.Trial:
			f.Reason = fmt.Sprintf("it follows the later promotion of %.80q", reply.Primary)
		case reply.Refusal == "", handover && reply.Refusal != promotion.Outdated: // in a handover, the former primary vouches for p
			f.Follows = true
		default:
			f.Reason = reply.Refusal.Reason()
		}
		all = append(all, f)
	}
	return all
}

// copies returns the number and age of the replicated objects of each kind. It returns nil in the primary.
func (s *Replicator) copies() (all []promotion.Copies) {
	replications := s.Replications()
	for _, kind := range s.allKinds() {
		what := s.kindOf(kind).name
		if i := slices.IndexFunc(replications, func(r ReplicationStatus) bool { return r.What == what }); i >= 0 {
			all = append(all, promotion.Copies{What: what, Count: len(s.ownObjects(kind).byKey()), CopyAge: replications[i].age()})
		}
	}
	return all
}

// age returns the time since the primary last answered. The replicated data may be fresher than that, because a blocking query
// returns only after a change or after primaryWait.
func (c ReplicationStatus) age() promotion.CopyAge {
	return promotion.CopyAge{Age: time.Since(c.At), AtLeast: c.Index == 0}
}

// oldestCopies returns the greatest replication age among all kinds, or nil in the primary.
func (s *Replicator) oldestCopies() (oldest *promotion.CopyAge) {
	for _, r := range s.Replications() {
		if age := r.age(); oldest == nil || age.Age > oldest.Age {
			oldest = &age
		}
	}
	return oldest
}
