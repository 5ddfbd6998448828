package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"slices"
	"time"

	"consul.internal/internal/shell"
	"consul.internal/model/intention"
)

// protocol is the ALPN name negotiated between two built-in proxies. After the handshake, the inbound proxy sends a status byte
// saying whether it reached its application. The outbound proxy sends no data before that byte, so it can still fail over to
// another instance. The extra round trip detects a dead application before any health check does.
const protocol = "consul-mesh/1"

// Values of the status byte.
const (
	statusConnected = iota
	statusUnreachable
	statusFull
	statusNoPort
)

// denial is the error for an authenticated peer that the intentions do not allow.
type denial struct {
	error
	source string
}

func (d denial) Unwrap() error { return d.error }

// authorize returns an error if the intentions deny connections from source. During a trial (a dry run of the intentions), denials
// return no error.
func (p *Policy) authorize(source string) (intention.Decision, error) {
	d := p.Decide(source)
	if !d.Allowed && !d.OnTrial() {
		return d, denial{refuse(reasonDenied, "%s; see: consul explain %s", d.Why(), shell.Args(source, p.service)), source}
	}
	return d, nil
}

func (p *Proxy) serverConfig(st *state) *tls.Config {
	others := &tls.Config{
		Certificates: []tls.Certificate{*st.Leaf}, ClientAuth: tls.RequireAnyClientCert,
		MinVersion: st.policy.minVersion(Inbound), DynamicRecordSizingDisabled: true,
		VerifyConnection: func(cs tls.ConnectionState) error { // also called for resumed sessions
			id, err := p.verifier.verify(st.Identity, cs.PeerCertificates)
			if err != nil {
				return err
			}
			_, err = st.policy.authorize(id.Service)
			return err
		},
	}
	ours := others.Clone()
	ours.NextProtos = []string{protocol}
	// Use ALPN only if the client offers our protocol; otherwise crypto/tls would reject clients
	// that offer only h2 and http/1.1.
	others.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if slices.Contains(hello.SupportedProtos, protocol) {
			return ours, nil
		}
		return forPort(ours, hello), nil
	}
	return others
}

// serveInbound sets up a connection from a peer to the sidecar's local application.
func (p *Proxy) serveInbound(l *link, s *sidecar) {
	l.sidecar, l.pair, l.wire = s, Pair{Inbound, unknown, s.name}, &wire{stream: l.accepted}
	l.unverified()
	ctx, cancel := context.WithTimeout(p.life, p.cfg.Wait)
	defer cancel()
	st, err := await(ctx, func() (*state, error) { return p.current(ctx, s, Inbound) })
	if err != nil {
		l.finish(refuse(reasonNotReady, "%w", err))
		return
	}
	err = l.acceptPeer(st)
	if err != nil && !l.wire.heard && !errors.Is(err, os.ErrDeadlineExceeded) && !errors.Is(err, net.ErrClosed) {
		l.release() // the peer sent nothing: assume a TCP health check
		return
	}
	// Authorize again: the peer can drag out the handshake, and intentions may have changed meanwhile.
	enforced := p.enforced.Load()
	if err == nil {
		err = l.obey(p.judge(l.pair, st.policy))
	}
	if err == nil {
		err = l.reachProgram(st)
	}
	l.finish(err)
	if enforced != p.enforced.Load() {
		p.PolicyChanged() // a concurrent enforce pass may have skipped this link
	}
}

// acceptPeer performs the handshake and sets the link's source.
func (l *link) acceptPeer(st *state) error {
	_ = l.accepted.SetDeadline(time.Now().Add(st.handshakeTimeout))
	l.tls = tls.Server(l.wire, st.server)
	l.p.crowd.Pass(l.p.life)
	err := l.tls.Handshake()
	if err == nil {
		l.verified()
		cs := l.tls.ConnectionState()
		id, err := l.p.verifier.verify(st.Identity, cs.PeerCertificates)
		if err == nil {
			l.pair.Source, l.wire.ours = id.Service, cs.NegotiatedProtocol != ""
		}
		_ = l.accepted.SetDeadline(time.Time{})
		return err
	}
	from := l.accepted.RemoteAddr()
	if d, ok := errors.AsType[denial](err); ok {
		l.pair.Source = d.source
		return err
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return refuse(reasonHandshake, "%s does not speak TLS; programs reach this port through their own proxy", from)
	}
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return refuse(reasonHandshake, "%s did not finish the handshake within %v (handshake_timeout_ms): %w",
			from, st.handshakeTimeout, err)
	case errors.Is(err, net.ErrClosed):
		return refuse(reasonLimit, "%s was the slowest of too many handshakes: %w", from, err)
	case reasonOf(err) == reasonCertificate:
		return refuse(reasonCertificate, "%s: %w", from, err)
	}
	return refuse(reasonHandshake, "the TLS handshake with %s failed: %w", from, err)
}

// reachProgram enforces the inbound limits, dials the local application and sends the status byte.
func (l *link) reachProgram(st *state) error {
	status, now := byte(statusFull), time.Now()
	s := l.sidecar
	local, err := s.localAt(l.tls.ConnectionState().NegotiatedProtocol)
	switch {
	case err != nil:
		status = statusNoPort
	case !l.admit(&s.inbound, st.maxInbound):
		err = refuse(reasonLimit, "the instance has %d connections (MaxInboundConnections)", st.maxInbound)
	case !st.rate.Allow(now):
		err = refuse(reasonLimit, "the instance gets too many new connections (RateLimits.InstanceLevel)")
	default:
		status = statusConnected
		if l.plain, err = l.dial(local, now.Add(st.localTimeout)); err != nil {
			status, err = statusUnreachable, refuse(reasonProgram, "the local program does not accept connections: %w", err)
		}
	}
	if l.wire.ours {
		_, _ = l.tls.Write([]byte{status}) // a failure surfaces on the first read
	}
	return err
}

// ruling is the intention decision for inbound connections from one source to one destination.
type ruling struct {
	intention.Decision
	known   bool  // false if the intentions are unavailable
	refusal error // nil if the connections may go on
}

// judge evaluates the current intentions for pair. If the intentions are unavailable, for example after the agent has left the
// catalog, it evaluates fallback instead. fallback may be nil.
func (p *Proxy) judge(pair Pair, fallback *Policy) ruling {
	policy, err := p.deps.Source.Policy(p.life, pair.Destination)
	if err != nil {
		policy = fallback
	}
	if policy == nil {
		return ruling{}
	}
	d, err := policy.authorize(pair.Source)
	return ruling{d, true, err}
}

// obey returns an error if r denies the inbound connection. If the intentions are unavailable, the previous decision stands. The
// exception is a connection that was let through by a trial (a dry run of the intentions): obey denies it once the trial ends.
func (l *link) obey(r ruling) error {
	if !r.known {
		return l.trialOver()
	}
	l.noteTrial(r.Decision)
	return r.refusal
}

// enforce closes the inbound connections that the intentions deny. It runs after each policy change, and once per Config.Sweep to
// catch expired intention trials.
func (p *Proxy) enforce() {
	p.enforced.Add(1)
	rulings := map[Pair]ruling{}
	for _, l := range p.allLinks() {
		if !l.established.Load() || l.pair.Side != Inbound {
			continue
		}
		r, ok := rulings[l.pair]
		if !ok {
			r = p.judge(l.pair, nil)
			rulings[l.pair] = r
		}
		if err := l.obey(r); err != nil {
			l.end(refuse(reasonRevoked, "%w", err))
		}
	}
}
