package replication

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"go.uber.org/zap"
)

// promotingSecret returns the secret of the global token that signed p, or "" if this datacenter has no such token. It also tries
// the initial management token, which has a new accessor ID in a primary that was rebuilt from its configuration.
func (s *Replicator) promotingSecret(p promotion.Promotion) string {
	now := s.Store.State().ACLs(nil)
	for _, t := range []*acl.Token{now.Token(p.Accessor), now.TokenBySecret(s.Config.ACL.InitialManagement)} {
		if t != nil && !t.Local && !t.Expired(time.Now()) && p.SignedBy(t.SecretID, p.Proof) {
			return t.SecretID
		}
	}
	return ""
}

// mayPromote returns an error unless the token has acl:write and operator:write in this datacenter.
func (s *Replicator) mayPromote(ctx context.Context, secret string) error {
	v, err := s.Filter(ctx, rpc.Target{Token: secret})
	if err != nil {
		return err
	}
	if err := v.Need(acl.ACL, "", acl.Write); err != nil {
		return err
	}
	return v.Need(acl.Operator, "", acl.Write)
}

// verifyPromotion checks the promoting token against this datacenter's own tokens. It returns "" if p is acceptable.
func (s *Replicator) verifyPromotion(ctx context.Context, p promotion.Promotion) promotion.Refusal {
	if s.deps.Clusters.Unused(p.Datacenter, p.Cluster) {
		return promotion.Unused
	}
	if !s.Config.ACL.Enabled {
		return ""
	}
	if !s.IsPrimary() && !s.ReplicatesTokens() {
		return promotion.NoCopies
	}
	secret := s.promotingSecret(p)
	if secret == "" {
		return promotion.NoToken
	}
	if s.mayPromote(ctx, secret) != nil {
		return promotion.NoRights
	}
	return ""
}

// concerns reports whether p affects this datacenter's primary. Datacenters in one WAN pool may have different primaries.
func (s *Replicator) concerns(p promotion.Promotion) bool {
	return p.Names(s.Primary()) || slices.ContainsFunc(s.PromotionsInForce().Last().Replaces, p.Names)
}

// supersedes reports whether p affects this datacenter and is newer than the last promotion that it accepted.
// It returns false for the promotion of a branch, whichever token has signed it.
func (s *Replicator) supersedes(p promotion.Promotion) bool {
	return p.Compare(s.PromotionRecord().Last()) > 0 && s.concerns(p) && !s.IsBranch(p.Datacenter)
}

// consider accepts the newest promotion in h that it can verify. If vouched is set, it accepts the last entry of h without
// verification. It returns the reason for refusing that last entry, or "".
//
// Accepting an older entry is still useful: the primary that it names is then trusted to confirm the next promotion.
func (s *Replicator) consider(ctx context.Context, h promotion.History, vouched bool) (refusal promotion.Refusal, err error) {
	for i, p := range slices.Backward(h) {
		if !s.supersedes(p) {
			break
		}
		var why promotion.Refusal
		if !vouched {
			why = s.verifyPromotion(ctx, p)
		}
		if why == "" {
			why, err = s.follow(ctx, h[:i+1])
			return cmp.Or(refusal, why), err
		}
		if refusal == "" {
			refusal = why
		}
	}
	return refusal, nil
}

// follow accepts and stores the last promotion of h, or returns the reason for refusing it.
func (s *Replicator) follow(ctx context.Context, h promotion.History) (promotion.Refusal, error) {
	if h.Last().Datacenter == s.Config.Datacenter && !s.IsPrimary() {
		return s.resume(ctx, h)
	}
	return "", s.paused(ctx, func() error {
		if !s.supersedes(h.Last()) {
			return nil
		}
		return s.storePromotion(ctx, h, nil)
	})
}

// awaitPromoted returns an error until a newly promoted primary confirms that it has taken over. Replication from that primary must
// not start earlier.
func (s *Replicator) awaitPromoted(ctx context.Context) error {
	p, memory := s.PromotionsInForce().Last(), &s.promotions
	ready := func() bool {
		memory.mu.Lock()
		defer memory.mu.Unlock()
		return p.Generation == 0 || memory.confirmed.Compare(p) == 0
	}
	if ready() {
		return nil
	}
	done, err := memory.asking.Acquire(ctx)
	if err != nil {
		return err
	}
	defer done()
	if ready() {
		return nil
	}
	in := &rpc.PrimaryRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{Datacenter: p.Datacenter}, Consistency: rpc.Consistent}}
	out, err := rpc.Call(ctx, s.Remote, rpc.StatusPrimary, in)
	if err != nil {
		return err
	}
	if out.Datacenter != p.Datacenter {
		return fault.Newf(fault.Unavailable, "the promoted datacenter %s still has %.80q as its primary", p.Datacenter, out.Datacenter)
	}
	memory.mu.Lock()
	defer memory.mu.Unlock()
	memory.confirmed = p
	return nil
}

// prepareReplica updates the promotion.Replica record for promotion p. It must run before p is stored. Otherwise a crash between
// the two writes could leave a secondary that overwrites its objects without saving them to a file.
func (s *Replicator) prepareReplica(ctx context.Context, p promotion.Promotion, handedOver []promotion.Term) error {
	promoted, wasPrimary, sameData := p.Datacenter == s.Config.Datacenter, s.IsPrimary(), p.DataID == s.dataID()
	return s.editReplica(ctx, func(r *promotion.Replica) {
		switch {
		case promoted && wasPrimary:
		case promoted:
			r.EarlierZones = r.EarlierZones || s.unsavedKinds().Has(promotion.Zone)
			r.Unsaved, r.Earlier, r.HandedOver = nil, promotion.Term{}, handedOver
			if p.DataID == s.source.Expected() {
				r.Missing = nil
			}
		case wasPrimary:
			r.Cluster, r.Unsaved, r.Earlier, r.HandedOver = "", s.allKinds(), promotion.Term{}, nil
			s.unreplicated.begin()
			if r.Missing = nil; !sameData {
				r.Missing = s.allKinds()
			}
		default:
			s.changePrimary(r, "")
		}
	})
}

// storePromotion puts the last promotion of h into effect. If it promotes the local datacenter, handedOver lists the terms of
// former primaries whose changes were all replicated here. storePromotion must run inside s.paused.
func (s *Replicator) storePromotion(ctx context.Context, h promotion.History, handedOver []promotion.Term) error {
	p, own, former := h.Last(), s.Config.Datacenter, s.Primary()
	held := cmp.Or(s.source.Expected(), s.dataID())
	if former == own {
		held = s.dataID()
	}
	copiedFrom := s.replica().Cluster
	if err := s.prepareReplica(ctx, p, handedOver); err != nil {
		return err
	}
	err := s.editPromotionRecord(ctx, func(r *promotion.Record) (source string) {
		switch {
		case p.Datacenter == own && former == own:
		case p.Datacenter == own:
			r.Base, r.Unsaved = s.digest(copiedFrom), false
		case former == own:
			r.WasPrimary, r.Unsaved, source = true, true, p.DataID
			if h.Has(r.Last()) {
				// Drop the local digest (Base). The new primary has replicated from this datacenter, so its digest is more recent.
				r.Base = nil
			}
		}
		r.Overrides = h.Replaced(p.Datacenter, slices.Concat(r.Overrides, []string{former, s.ConfiguredPrimary()})...)
		r.History, r.HeldData = h, held
		return source
	})
	if err != nil {
		return err
	}
	s.promotions.lostData.Store(false)
	s.promotions.wake()
	s.Log.Warn("a promotion has changed the primary datacenter", zap.String("primary", p.Datacenter), zap.String("former", former),
		zap.Uint64("generation", p.Generation), zap.String("accessor", p.Accessor))
	if former == own && p.Datacenter != own && s.Config.ACL.Enabled && s.agentReplicationToken() == "" {
		s.Log.Warn("this former primary has no replication token, and uses the promoting token while that is valid; " +
			"on each server, run: consul acl set-agent-token replication SECRET")
	}
	return nil
}

// exchangePromotions serves rpc.PromotionExchange. It considers the caller's promotions, and replies with any newer local ones.
func (s *Replicator) exchangePromotions(ctx context.Context, in *rpc.ExchangeRequest) (*rpc.ExchangeReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	err := in.History.Validate()
	if err == nil && in.Trial != nil {
		err = in.Trial.Validate()
	}
	if err != nil {
		return nil, fault.With(fault.Invalid, err)
	}
	if err := s.VerifyLeader(ctx); err != nil {
		return nil, err
	}
	if s.Store.AwaitsData() || s.dataID() == "" {
		return nil, fault.Newf(fault.NoLeader, "No cluster leader")
	}
	out := new(rpc.ExchangeReply)
	if out.Refusal, err = s.consider(ctx, in.History, false); err != nil {
		return nil, err
	}
	if out.Refusal != "" {
		s.noteUnverified(in.History.Last().Datacenter)
	}
	if in.Trial != nil {
		out.Held, out.Source = s.heldKinds(), cmp.Or(s.source.Expected(), s.dataID())
		out.HandedOver = s.replica().HandedOver
		if out.Refusal = s.verifyPromotion(ctx, *in.Trial); out.Refusal == "" {
			out.Copies, out.GlobalMethods = s.oldestCopies(), s.globalMethods()
		}
	}
	r, h := s.PromotionRecord(), s.PromotionsInForce()
	out.Primary, out.DataID, out.Generation = s.Primary(), s.dataID(), r.Last().Generation
	out.Unsaved, out.Uncopied = !s.IsPrimary() && len(s.unsavedKinds()) > 0, len(s.savedFiles()) > 0
	if h != nil {
		out.HeldData = r.HeldData
	}
	if h.Last().Compare(in.History.Last()) > 0 {
		out.History, out.Witnessed = h, s.witness(h.Last(), in.Witness)
	}
	return out, nil
}

// witness signs p with the global token that has the given fingerprint. It returns nil if there is no such token.
func (s *Replicator) witness(p promotion.Promotion, fingerprint []byte) []byte {
	if len(fingerprint) == 0 {
		return nil
	}
	_, tokens := s.Store.State().ACLs(nil).Tokens()
	for _, t := range tokens {
		if !t.Local && bytes.Equal(promotion.Fingerprint(t.SecretID), fingerprint) {
			p.Accessor = "" // so that the signature cannot pass for a promotion made with this token
			return p.Sign(t.SecretID)
		}
	}
	return nil
}

// witnessSecret returns the replication token if this is a secondary that has not replicated any tokens yet, and "" otherwise. Such
// a secondary has no other token with which to verify a promotion. The replication token qualifies because it has acl:write.
func (s *Replicator) witnessSecret() string {
	if !s.Config.ACL.Enabled || !s.Config.ACL.TokenReplication || s.IsPrimary() {
		return ""
	}
	if s.Store.State().ACLs(nil).Token(acl.AnonymousID) != nil { // every primary has this token, so tokens were replicated
		return ""
	}
	return s.ReplicationToken()
}

// vouches reports whether the last promotion in a datacenter's reply can be accepted without verifyPromotion. The current primary
// is trusted to name its successor, since it controls the tokens and could pass any verification. Any other reply must be signed
// with this datacenter's replication token; see witnessSecret.
func (s *Replicator) vouches(datacenter string, out *rpc.ExchangeReply) bool {
	if s.InBranch() { // a branch trusts its hub, which answers for every datacenter
		return true
	}
	if want := s.source.Expected(); datacenter == s.Primary() && (want == "" || want == out.HeldData) {
		return true
	}
	p := out.History.Last()
	p.Accessor = ""
	return p.SignedBy(s.witnessSecret(), out.Witnessed)
}

// acceptPromotion accepts a datacenter's previously refused promotion at an operator's request, and reports whether there was such
// a promotion. The operator needs the same permissions as for promoting, because the new primary controls all tokens.
func (s *Replicator) acceptPromotion(ctx context.Context, datacenter, secret string) (bool, error) {
	if datacenter == s.Config.Datacenter || !s.promotions.refuses(datacenter) {
		return false, nil
	}
	out, err := s.sendPromotions(ctx, datacenter, &rpc.ExchangeRequest{})
	if err != nil {
		return false, fmt.Errorf("could not ask datacenter %s for its promotion status; repeat the command: %v", datacenter, err)
	}
	if p := out.History.Last(); p.Datacenter != datacenter || !s.supersedes(p) {
		return false, nil
	}
	if err := s.mayPromote(ctx, secret); err != nil {
		return false, err
	}
	_, err = s.follow(ctx, out.History) // no refusal is possible: follow refuses only promotions of the local datacenter
	return true, err
}
