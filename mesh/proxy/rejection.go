package proxy

import (
	"errors"
	"net"
	"reflect"
	"slices"
	"time"

	"consul.internal/internal/shell"
	"consul.internal/steer"
)

// rejection wraps the error from a healthy instance that refused the caller because of an intention, the caller's certificate or a
// limit.
type rejection struct{ error }

func (r rejection) Unwrap() error { return r.error }

func turnedAway(err error) bool {
	_, is := errors.AsType[rejection](err)
	return is
}

// shareOf returns e's entry in found, and the groups that precede e's group.
func (a *attempts) shareOf(e *endpoint, found []group) (_ *steer.Share, before []group) {
	for at, g := range found {
		for n := range g {
			if a.route.instanceOf(a.p, g[n]) == e.instance {
				return &g[n], found[:at]
			}
		}
	}
	return nil, nil
}

// within returns the instances that may still be tried after a rejection. kept is the instance that rejected the caller. Only bad
// health, never a rejection, may cause failover to another target or to a drained instance.
func within(found []group, kept *steer.Share) []group {
	drained := func(s *steer.Share) bool { return s.Target.DrainOf(s.Instance) != nil }
	out := make([]group, len(found))
	for n, g := range found {
		out[n] = slices.DeleteFunc(slices.Clone(g), func(s steer.Share) bool {
			return !s.Target.Same(kept.Target) || (drained(&s) && !drained(kept))
		})
	}
	return out
}

// TLS alerts with which a peer rejects the caller, from RFC 8446, section 6.
const (
	alertBadCertificate         = 42
	alertUnsupportedCertificate = 43
	alertCertificateRevoked     = 44
	alertCertificateExpired     = 45
	alertCertificateUnknown     = 46
	alertUnknownCA              = 48
	alertAccessDenied           = 49
	alertCertificateRequired    = 116
)

// alerted returns the error for a TLS alert from an instance of a service.
func (a *attempts) alerted(peer net.Addr, service string, alert error) error {
	var code uint64
	if v := reflect.ValueOf(alert); v.CanUint() { // crypto/tls does not export the type
		code = v.Uint()
	}
	switch code {
	case alertBadCertificate, alertAccessDenied:
		// Built-in proxies of all releases also send bad_certificate when an intention denies the caller, because crypto/tls offers
		// no other alert.
		if own := a.state.Leaf.Leaf; own != nil && (time.Now().Before(own.NotBefore) || time.Now().After(own.NotAfter)) {
			return rejection{refuse(reasonCertificate, "%s rejects the certificate of %s, which is valid from %s to %s; "+
				"check the clock, the servers and the service's token", peer, a.pair.Source, own.NotBefore.UTC(), own.NotAfter.UTC())}
		}
		return rejection{refuse(reasonDenied, "%s rejects the caller, and its log says why; see: consul explain %s",
			peer, shell.Args(a.pair.Source, service))}
	case alertUnsupportedCertificate, alertCertificateRevoked, alertCertificateExpired, alertCertificateUnknown, alertUnknownCA,
		alertCertificateRequired:
		return rejection{refuse(reasonCertificate, "%s rejects the certificate of %s; check the roots and the clock there: %w",
			peer, a.pair.Source, alert)}
	}
	return refuse(reasonHandshake, "%s has ended the TLS handshake; compare its TLS settings with those of the mesh: %w", peer, alert)
}
