package identity

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/audit"
	"consul.internal/internal/fault"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/rpc/enroll"
)

// tokenWait is how long a renewal waits for the leader to create missing tokens. The renewal succeeds even without the tokens.
const tokenWait = time.Second

// Serve handles the server side of another machine's exchange. The handshake has verified only that the peer possesses a key.
func (k *Keeper) Serve(ctx context.Context, c *tls.Conn) error {
	chain := c.ConnectionState().PeerCertificates
	sender, err := k.State().Ledger.Recognize(chain)
	if err == nil {
		k.noteVisit(sender)
	}
	return enroll.ServeExchange(ctx, c, err == nil && sender.Server, func(ctx context.Context, in *enroll.Offer) (*enroll.Answer, error) {
		peer, unknown := k.State().Ledger.Recognize(chain) // the peer may have delayed its offer past a revocation or a new root
		switch {
		case !k.open.Load():
			return nil, fault.Newf(fault.Unavailable, "it is starting: try again")
		case in.Secret != nil:
			return k.enrol(ctx, c.RemoteAddr().String(), chain[0], in)
		case unknown != nil && !in.Inquiry && k.State().AwaitsConfirmation(chain):
			return &enroll.Answer{Ledger: new(trust.Ledger), Held: true}, nil
		case unknown != nil:
			return nil, unknown
		case in.Inquiry && peer.Server:
			return k.answerInquiry(ctx, peer), nil
		}
		if err := k.decideRebuild(ctx, peer, in.Witness); err != nil {
			return nil, err
		}
		if peer.Server {
			return k.exchangeLedgers(&source{peer, chain, in.Abandoned}, in)
		}
		return k.renewClient(ctx, peer, chain, in)
	})
}

func (k *Keeper) exchangeLedgers(peer *source, in *enroll.Offer) (*enroll.Answer, error) {
	self := k.State().Self
	if in.Ledger == nil || (self.Site.Branch && peer.Site != self.Site) {
		return nil, fault.Newf(fault.Invalid, "it does not accept requests from datacenter %s: check federation.link", peer.Site.Datacenter)
	}
	s := k.screen(peer, in.Ledger)
	if _, err := s.Ledger.Recognize(peer.chain); err != nil {
		return nil, err
	}
	out, err := k.answer(s, peer.Machine, nil)
	if err == nil && peer.isHeld(s.Identity) {
		out.Ledger, out.Held = out.Ledger.WithoutSecrets(), true
	}
	return out, err
}

func (k *Keeper) renewClient(ctx context.Context, peer *trust.Machine, chain []*x509.Certificate, in *enroll.Offer) (*enroll.Answer, error) {
	s := k.State()
	if peer.Site != s.Self.Site {
		return nil, fault.Newf(fault.Invalid, "it belongs to datacenter %s, and renews only the client agents there", s.Self.Site.Datacenter)
	}
	recorded, secrets := s.Ledger.Machine(peer.ID()) != nil, k.deps.Secrets(peer.Accessors)
	unconfirmed, keys := false, k.checkReport(s, peer, chain, in.Keys)
	if !recorded || secrets.Digests() != in.Digests.Or(peer.Accessors) || keys != (trust.KeyReport{}) {
		ctx, cancel := context.WithTimeout(ctx, tokenWait)
		defer cancel()
		admitted, err := k.admit(ctx, "", rpc.AdmitRequest{Machine: *peer, Seed: in.Seed, Fetches: true, Keys: keys})
		if err == nil {
			secrets = admitted.Secrets
		} else if !recorded { // only the leader knows whether the machine is revoked
			return nil, err
		}
		unconfirmed = err != nil
	}
	out, err := k.answer(k.State(), peer, chain[0])
	if err == nil {
		out.Secrets, out.Unconfirmed, out.Leaderless = secrets, unconfirmed, !k.deps.HasLeader()
	}
	return out, err
}

// enrol redeems an invitation, and logs the attempt.
func (k *Keeper) enrol(ctx context.Context, from string, leaf *x509.Certificate, in *enroll.Offer) (*enroll.Answer, error) {
	if !k.failures.allow(from) {
		return nil, fault.Newf(fault.RateLimited, "too many enrolments from this address have failed: wait a minute, and try again")
	}
	use := audit.Enrolment{Began: time.Now(), RemoteAddr: from, Invitation: (&trust.Code{Secret: in.Secret}).ID(), Node: in.Name}
	out, err := k.admitNew(ctx, leaf, in)
	k.deps.Audit.Enrolment(use, err)
	if IsRefusal(err) {
		k.failures.add(from)
		k.log.Warn("refused an enrolment", zap.String("from", from), zap.Error(err))
	}
	return out, err
}

func (k *Keeper) admitNew(ctx context.Context, leaf *x509.Certificate, in *enroll.Offer) (*enroll.Answer, error) {
	if clock := time.Unix(in.Clock, 0); time.Since(clock).Abs() > trust.MaxSkew {
		return nil, fault.Newf(fault.Invalid, "the new machine's clock shows %s, but the server's shows %s: set the clock, and try again",
			clock.UTC().Format(time.RFC3339), time.Now().UTC().Format(time.RFC3339))
	}
	applicant := trust.Machine{Name: in.Name, Key: trust.KeyID(leaf.RawSubjectPublicKeyInfo)}
	admitted, err := k.admit(ctx, "", rpc.AdmitRequest{Machine: applicant, Seed: in.Seed, Hash: trust.HashOf(in.Secret), Fetches: true})
	if IsRefusal(err) {
		return nil, err
	} else if err != nil {
		return nil, fault.Newf(fault.Unavailable, `its leader could not record the machine (%v): run "consul doctor" there, and try again`, err)
	}
	k.Merge(trust.Of(&admitted.Machine))
	out, err := k.answer(k.State(), &admitted.Machine, leaf)
	if err == nil {
		out.Primary, out.Secrets = admitted.Primary, admitted.Secrets
	}
	return out, err
}

// answer returns the data that peer is allowed to see. If leaf is not nil, the answer includes a new certificate for leaf's key.
// The one state s decides about the revocation and supplies the keys.
func (k *Keeper) answer(s *State, peer *trust.Machine, leaf *x509.Certificate) (_ *enroll.Answer, err error) {
	remote := peer.Site != s.Self.Site
	switch {
	case s.Ledger.IsRevoked(peer):
		return nil, trust.ErrRevoked(peer)
	case s.Refused && (remote || !peer.Server):
		return nil, s.CheckCurrent()
	case !peer.Server && s.LAN < s.Ledger.LAN.Exposures:
		return nil, fault.Newf(fault.Unavailable, "it lacks a revocation until it catches up with its leader: try again")
	}
	out := &enroll.Answer{Machine: *peer, Ledger: s.Ledger.For(&s.Self, peer), Version: s.Version, Clock: time.Now().Unix(), Abandoned: s.Abandoned}
	out.Servers, out.Gossip = k.deps.Servers(s.Self.Site.Datacenter, remote)
	if !remote && peer.Server {
		out.Hubs, out.HubContacts = k.deps.Hubs, s.HubContacts(k.deps.Hubs)
	}
	if remote && peer.Site.Branch {
		if out.Ledger.Issuer, err = s.Ledger.IssuerOf(peer.Site, time.Now()); err != nil {
			return nil, err
		}
	}
	if leaf != nil {
		out.Chain, err = s.Ledger.Certify(peer, leaf.PublicKey, time.Now())
	}
	return out, err
}
