package aclops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"consul.internal/acl"
	"consul.internal/acl/idtoken"
	"consul.internal/internal/fault"
	"consul.internal/internal/logx"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

const (
	// workingDay is the lifetime of a person's token if the auth method has no MaxTokenTTL.
	workingDay = 8 * time.Hour
	// maxDescription limits a login's Meta, which travels in the address of the provider.
	maxDescription = 1024
	maxCode        = 16 << 10
	logEvery       = 10 * time.Second
)

// signOn is the verifier of an auth method of type oidc.
type signOn struct {
	*idtoken.Client
	states            *states
	failures, unbound logx.Throttle
}

func (o *loginOps) newSignOn(m *acl.AuthMethod) (s *signOn, err error) {
	cfg, err := idtoken.ReadOIDCConfig(m.Config)
	if err != nil {
		return nil, err
	}
	s = new(signOn)
	if s.Client, err = idtoken.NewClient(cfg, o.deps.Dial); err != nil {
		return nil, err
	}
	s.states, err = newStates()
	return s, err
}

// admitOIDC returns an error if this datacenter cannot have auth methods of type oidc.
func (o *loginOps) admitOIDC() error {
	if o.InBranch() {
		return fault.Newf(fault.Invalid, "Invalid Auth Method: %s is a branch, which offers no login of type oidc: log in at another site", o.Config.Datacenter)
	}
	return nil
}

// refuseMixUp returns an error if the provider of a new method could be confused with that of another one.
func (o *loginOps) refuseMixUp(ctx context.Context, name string, s *signOn) error {
	_, methods := o.acls().Methods()
	for _, m := range methods {
		v, _ := o.verifierOf(m) // a method without a verifier logs nobody in
		if other, ok := v.verifier.(*signOn); ok && m.Name != name && s.MayMixUp(ctx, other.Client) {
			return fmt.Errorf("the auth method %s has another provider and the same redirect address, and the two are not both known to send "+
				"the parameter iss (RFC 9207): give them different AllowedRedirectURIs", m.Name)
		}
	}
	return nil
}

// isOffered reports whether people can log in with m here. m may be nil. Other datacenters can use only global tokens, and only the primary
// can issue them.
func (o *loginOps) isOffered(m *acl.AuthMethod, forwarded bool) bool {
	switch {
	case m == nil || m.Type != acl.MethodOIDC || o.InBranch():
		return false
	case m.TokenLocality == acl.GlobalTokens:
		return o.IsPrimary()
	}
	return !forwarded
}

func (o *loginOps) mayAskPrimary() bool {
	return o.Config.ACL.Enabled && !o.IsPrimary() && !o.InBranch()
}

// offers serves rpc.OIDCOffers.
func (o *loginOps) offers(ctx context.Context, in *rpc.OIDCOffersRequest) (*rpc.OIDCOffersReply, error) {
	out := new(rpc.OIDCOffersReply)
	if in.OfPrimary && o.mayAskPrimary() {
		remote, err := backend.Forward(ctx, o.Backend, rpc.OIDCOffers, in)
		if err != nil {
			return nil, err
		}
		out.Offers = backend.Keep(remote.Offers, func(offer rpc.OIDCOffer) bool { return o.isForPrimary(offer.Name) })
	}
	_, methods := o.acls().Methods()
	for _, m := range methods {
		if o.isOffered(m, in.Forwarded) {
			out.Offers = append(out.Offers, rpc.OIDCOffer{Name: m.Name, DisplayName: cmp.Or(m.DisplayName, m.Name)})
		}
	}
	return out, o.CheckDatacenter(in.Target)
}

func (o *loginOps) isForPrimary(method string) bool {
	return o.mayAskPrimary() && !o.isOffered(o.acls().Method(method), false)
}

// signOnFor gives the same error for a missing method and for one of another type, whose name a stranger must not learn.
func (o *loginOps) signOnFor(ctx context.Context, t rpc.Target, method string, forwarded bool) (*acl.AuthMethod, *signOn, error) {
	if err := o.requireACLLeader(ctx, t); err != nil {
		return nil, nil, err
	}
	m := o.acls().Method(method)
	if !o.isOffered(m, forwarded) {
		return nil, nil, fault.Newf(fault.Denied, "no auth method %.128q of type oidc serves this datacenter: check its name and its TokenLocality", method)
	}
	v, err := o.verifierOf(m)
	s, _ := v.verifier.(*signOn) // nil only after an error
	return m, s, err
}

// begin serves rpc.OIDCBegin.
func (o *loginOps) begin(ctx context.Context, in *rpc.OIDCBeginRequest) (*rpc.OIDCBeginReply, error) {
	if o.isForPrimary(in.AuthMethod) {
		return backend.Forward(ctx, o.Backend, rpc.OIDCBegin, in)
	}
	m, s, err := o.signOnFor(ctx, in.Target, in.AuthMethod, in.Forwarded)
	if err != nil {
		return nil, err
	}
	p := &pendingLogin{Ends: time.Now().Add(acl.LoginTime).UTC().Truncate(time.Second)}
	if p.Description, err = loginDescription(in.Meta); err != nil {
		return nil, err
	}
	if len(p.Description) > maxDescription {
		return nil, fault.Newf(fault.Invalid, "the Meta of the login is too long: it may have about %d bytes in all", maxDescription)
	}
	if p.Attempt, err = s.Begin(in.RedirectURI); err != nil {
		return nil, fault.With(fault.Denied, err)
	}
	out := new(rpc.OIDCBeginReply)
	if out.State, err = s.states.seal(p, in.ClientNonce); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, rpc.ProviderTime)
	defer cancel()
	if out.AuthURL, out.Issuer, err = s.URL(ctx, p.Attempt, out.State); err != nil {
		return nil, o.refusal(m, s, err)
	}
	return out, nil
}

// finish serves rpc.OIDCFinish.
func (o *loginOps) finish(ctx context.Context, in *rpc.OIDCFinishRequest) (*rpc.ACLTokenReply, error) {
	if o.isForPrimary(in.AuthMethod) {
		return backend.Forward(ctx, o.Backend, rpc.OIDCFinish, in)
	}
	m, s, err := o.signOnFor(ctx, in.Target, in.AuthMethod, in.Forwarded)
	if err != nil {
		return nil, err
	}
	if in.Code == "" || len(in.Code) > maxCode {
		return nil, fault.Newf(fault.Denied, "the provider's code must have 1 to %d bytes: log in again", maxCode)
	}
	exchange, cancel := context.WithTimeout(ctx, rpc.ProviderTime)
	defer cancel()
	p, err := s.states.take(exchange, in.State, in.ClientNonce)
	if err != nil {
		return nil, err
	}
	if in.RedirectURI != "" && in.RedirectURI != p.RedirectURI {
		s.states.release(p, false)
		return nil, errState
	}
	who, err := s.Finish(exchange, p.Attempt, in.Code, in.Issuer)
	if s.states.release(p, err == nil); err != nil {
		return nil, o.refusal(m, s, err)
	}
	o.Log.Log(s.logLevel(), "the provider has confirmed a person", append(claimFields(m, who.VerifiedIdentity),
		zap.String("person", who.Person), zap.Any("audience", who.Audience), zap.Strings("claims_received", who.Claims),
		zap.NamedError("userinfo", who.Unread))...)
	t, err := o.newLoginToken(m, who.VerifiedIdentity)
	if err != nil {
		return nil, o.notBound(m, s, who.Person, err)
	}
	t.Name, t.Description = who.Person, p.Description
	out, err := o.issue(ctx, m, t, cmp.Or(m.MaxTokenTTL, workingDay))
	if err == nil {
		o.Log.Info("a person has logged in", zap.String("auth_method", m.Name), zap.String("person", t.Name), zap.String("accessor_id", t.AccessorID))
	}
	return out, err
}

// logLevel returns the level of the lines that show what a provider has sent.
func (s *signOn) logLevel() zapcore.Level {
	if s.Verbose() {
		return zap.InfoLevel
	}
	return zap.DebugLevel
}

// notBound returns the error for a person whom the provider has confirmed, and for whom newLoginToken has failed.
func (o *loginOps) notBound(m *acl.AuthMethod, s *signOn, person string, err error) error {
	switch {
	case errors.Is(err, idtoken.ErrProvider):
		return o.refusal(m, s, err)
	case !errors.Is(err, fault.Denied):
		return err
	}
	advice := "ask an administrator"
	if withheld, ok := errors.AsType[*acl.UnknownClaimError](err); ok {
		advice = withheld.Error()
	} else if s.unbound.Allow(logEvery) {
		o.Log.Warn("no binding rule grants a person a right; check the selectors, the bound policies and roles, and OIDCScopes; "+
			"VerboseOIDCLogging or the debug level shows the claims", zap.String("auth_method", m.Name), zap.String("person", person))
	}
	return fault.Newf(fault.Denied, "the provider has confirmed you as %s, but no binding rule of the auth method %s grants you a right: %s",
		person, m.Name, advice)
}

// refusal returns the error for the person. A provider's failure is no fault.Unavailable, or agents would blame this server and try others.
func (o *loginOps) refusal(m *acl.AuthMethod, s *signOn, err error) error {
	o.Log.Log(s.logLevel(), "a login is refused", zap.String("auth_method", m.Name), zap.Error(err))
	if !errors.Is(err, idtoken.ErrProvider) {
		return fault.Newf(fault.Denied, "%.500s", err.Error())
	}
	if s.failures.Allow(logEvery) {
		o.Log.Warn("a login has failed at the identity provider; tokens still work", zap.String("auth_method", m.Name), zap.Error(err))
	}
	return fault.Newf(fault.Conflict, "%s: try again, or log in with a token; the log of the leader in %s has the cause",
		idtoken.ErrProvider.Error(), o.Config.Datacenter)
}
