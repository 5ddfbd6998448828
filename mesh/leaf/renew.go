package leaf

import (
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/ca"
	"consul.internal/rpc"
	"go.uber.org/zap"
)

const (
	// retryMin and retryMax bound the renewal backoff. While a leaf has more than about an hour left, the upper bound is instead
	// 1/32 of the remaining lifetime, capped at one hour.
	retryMin, retryMax = time.Second, 2 * time.Minute
	// urgentRetryMax replaces retryMax while a certificate is needed and no valid one is available.
	urgentRetryMax = 10 * time.Second
	// clockCheck caps each sleep, because timers do not account for wall clock changes or system
	// suspend.
	clockCheck = 15 * time.Minute
	// warnInterval is the minimum interval between warnings for the same leaf and error kind.
	warnInterval = time.Hour
	// urgentWarnInterval replaces warnInterval whenever urgentRetryMax applies.
	urgentWarnInterval = 30 * time.Second
)

// keep runs the renewal loop for e until the entry is removed.
func (m *Manager) keep(e *entry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	warned := map[fault.Kind]time.Time{}
	for failures := 0; m.ctx.Err() == nil && m.entries[e.id] == e; {
		if e.abandoned() {
			m.remove(e)
			return
		}
		if left := time.Until(e.due); left > 0 && !e.demanded && !e.fromFuture() {
			m.pause(min(left, clockCheck), e.wake)
			continue
		}
		e.demanded, e.trying = false, e.tokens()
		if e.id.Agent != "" {
			e.trying = []string{m.deps.AgentToken()}
		}
		err := m.renew(e)
		e.trying, e.denied = nil, errors.Is(err, fault.Denied) || (err != nil && e.denied)
		e.finish(err)
		if err == nil || errors.Is(err, fault.Denied) {
			m.roots.wakeUp() // A server has answered, so end the backoff of the roots query.
		}
		if err == nil || m.ctx.Err() != nil {
			failures, e.demanded = 0, false
			continue
		}
		failures++
		longest, quiet := retryMax, warnInterval
		if m.usable(e.value) {
			longest = max(longest, min(time.Until(e.value.TLS.Leaf.NotAfter)/32, time.Hour))
		} else if e.wanted() {
			longest, quiet = urgentRetryMax, urgentWarnInterval
		}
		e.due = time.Now().Add(sleep.Backoff(failures, retryMin, longest))
		// Skip the warning if the service has no leaf yet, because the waiting reader receives the error. Also skip a first
		// failure, which is normal at startup.
		readerIsTold := e.value == nil && e.id.Agent == ""
		lasting := failures > 1 || e.denied
		if !readerIsTold && lasting && time.Since(warned[fault.Of(err)]) >= quiet {
			warned[fault.Of(err)] = time.Now()
			m.deps.Log.Warn("could not get a new certificate; retrying", zap.String(e.kind(), e.name()),
				zap.Bool("has_valid_one", m.usable(e.value)), zap.Error(err))
		}
	}
}

// renew obtains, saves and installs a new leaf. m.mu must be held; it is released during I/O.
func (m *Manager) renew(e *entry) error {
	old, tokens := e.value, e.trying
	m.mu.Unlock()
	next, roots, err := m.request(e.id, old, tokens)
	m.mu.Lock()
	if err != nil {
		return err
	}
	m.lastIndex = max(m.lastIndex, roots.Index) + 1
	next.Index, next.Received = m.lastIndex, time.Now()
	if e.wanted() {
		e.lastRead = time.Now()
	}
	have := m.roots.value
	if roots.Index > have.Roots.Index || !related(&have.Roots, roots) || have.Position(next.rootID) < 0 {
		m.setRoots(roots)
	}
	if err := m.awaitValidity(e, next); err != nil {
		return err
	}
	m.mu.Unlock()
	e.saving.Lock()
	defer e.saving.Unlock()
	m.mu.Lock()
	e.forgetUnusedGrants(max(unreadLimit, next.lifetime()))
	err = m.saveLeaf(e, next, false)
	// If saving failed, a restart would bring back the old leaf, so keep using it while possible.
	if err != nil && m.usable(old) && time.Until(old.TLS.Leaf.NotAfter) > old.lifetime()/4 {
		return fmt.Errorf("could not save the new certificate, so the old one stays in use: %w", err)
	}
	e.value, e.due, e.unrecorded = next, next.renewalTime(), false
	if err != nil {
		m.deps.Log.Error("could not save a certificate; it is used from memory, and lost at a restart. Check the disk of data_dir", zap.String(e.kind(), e.name()), zap.Error(err))
	}
	// Renew again after retryMax in two cases: the leaf is very short-lived because its issuer is about to expire, or a partitioned
	// server signed it under an old root.
	if soon := time.Now().Add(retryMax); e.due.Before(soon) || next.rootID != m.roots.value.ActiveRootID {
		e.due = soon
	}
	m.deps.Log.Debug("got a new certificate", zap.String(e.kind(), e.name()), zap.Time("ends", next.TLS.Leaf.NotAfter))
	return nil
}

// request asks a server to sign a new key. If the servers reject the trust domain or sign with a former root, it fetches
// their current roots and tries once more.
func (m *Manager) request(id ca.ID, old *Leaf, tokens []string) (*Leaf, *ca.Roots, error) {
	if old != nil {
		if err := m.compareClocks(); err != nil {
			return nil, nil, err
		}
	}
	caller := m.deps.Caller
	if id.Agent != "" {
		caller = m.deps.Enroll
	}
	for retry := false; ; retry = true {
		if retry || m.serversRoots() == nil {
			if _, err := m.fetchRoots(caller, 0); err != nil {
				return nil, nil, explain(err)
			}
		}
		roots := m.serversRoots()
		if roots == nil {
			return nil, nil, errors.New("the servers have sent no root certificates of the mesh: run \"consul doctor\"")
		}
		next, roots, err := m.sign(caller, id, roots, old, tokens)
		if retry || !errors.Is(err, fault.Invalid) {
			return next, roots, explain(err)
		}
	}
}

// serversRoots returns the roots most recently received from the servers, or nil.
func (m *Manager) serversRoots() *ca.Roots {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.offered == nil && m.roots.value != nil {
		return &m.roots.value.Roots
	}
	return m.offered
}

// explain annotates a no-leader error with the limits on signing without a leader.
func explain(err error) error {
	if errors.Is(err, fault.NoLeader) {
		return fmt.Errorf("%w: without a leader, servers that have kept running only renew valid certificates, for one leaf lifetime", err)
	}
	return err
}

func (m *Manager) sign(caller rpc.Caller, id ca.ID, roots *ca.Roots, old *Leaf, tokens []string) (*Leaf, *ca.Roots, error) {
	id.TrustDomain, id.Datacenter = roots.TrustDomain, m.cfg.Datacenter
	names := &x509.CertificateRequest{URIs: []*url.URL{id.URI()}}
	if id.Agent != "" {
		names.DNSNames, names.IPAddresses = m.cfg.DNSNames, m.cfg.IPs
	}
	csr, key, err := ca.NewCSR(names, "ec", 256)
	in := &rpc.CASignRequest{CSR: csr, RootsIndex: roots.Index}
	if err == nil && old != nil {
		in.Proof, err = ca.Prove(csr, old.CertPEM, old.TLS.PrivateKey.(crypto.Signer)) // every crypto/tls private key is a crypto.Signer
	}
	if err != nil {
		return nil, nil, err
	}
	var out *rpc.CASignReply
	for _, in.Token = range tokens {
		in.Now = time.Now().Round(0)
		if out, err = rpc.Call(m.ctx, caller, rpc.CASign, in); !errors.Is(err, fault.Denied) {
			break
		}
	}
	if err != nil {
		return nil, nil, err
	}
	if err := m.noteClock(out.Now, out.Chain != ""); err != nil {
		return nil, nil, err
	}
	// A late reply, or one from a partitioned server, must not bring back a dropped root.
	// After a restore, the leader confirms the older roots when Manager.request fetches them.
	if known := m.serversRoots(); out.Roots.Index < known.Index && known.Position(out.Roots.ActiveRootID) < 0 {
		return nil, nil, fault.Newf(fault.Invalid,
			"a server has signed with a root that is no longer trusted: check that all servers have a leader")
	}
	next, err := newLeaf(out.Chain, key, out.Roots.ActiveRootID, in.Token)
	if err == nil {
		err = checkLeaf(next, id, out)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("the server has sent a certificate that cannot be used: %w", err)
	}
	return next, &out.Roots, nil
}

func checkLeaf(l *Leaf, id ca.ID, out *rpc.CASignReply) error {
	chain, err := ca.ParseChain(l.CertPEM)
	switch {
	case err != nil:
		return err
	case l.ID != id || out.Roots.Active() == nil:
		return fmt.Errorf("the signed certificate is for another identity (%s), or came without its root", l.ID.URI())
	case !time.Now().Before(chain[0].NotAfter), time.Until(chain[0].NotBefore) > ca.MaxSkew:
		return fmt.Errorf(
			"the signed certificate is valid only from %s to %s: compare the clocks of this machine and the servers",
			ca.Stamp(chain[0].NotBefore), ca.Stamp(chain[0].NotAfter))
	}
	return ca.Verify(chain, out.Roots.CertPool(), out.Now)
}
