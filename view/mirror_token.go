package view

import (
	"errors"
	"time"

	"consul.internal/internal/fault"
)

// ErrNoToken is returned for every name if the agent's DNS token is invalid. (With a valid token,
// unreadable names simply appear not to exist.) It matches ErrNoRights under errors.Is.
var ErrNoToken = refusal(
	"the token for DNS queries (acl.tokens.dns, else acl.tokens.default) is not valid: it was deleted, has expired or was never created")

// ErrOtherToken is returned for names in a remote datacenter if the servers subscribe to them
// with a different ACL token than the agent's. It matches ErrNoRights under errors.Is.
var ErrOtherToken = refusal(
	"the servers subscribe to this datacenter's names with another token: " +
		"set the same acl.tokens.dns on all agents, or run consul acl agent-token at each")

// ErrNarrowToken is returned for names in a remote datacenter if a relay refuses a server's DNS token for having too few rights. It
// matches ErrOtherToken under errors.Is.
var ErrNarrowToken = fault.With(fault.Unavailable, otherToken(
	"a relay shares names only between global DNS tokens that may read all services and nodes, "+
		"and the token of the server behind the relay is not such a one"))

// errRelayToken returns the error for names in a remote datacenter if the relay's own DNS token is invalid or has too few rights.
// via identifies the relay, and is zero on client agents.
func errRelayToken(via Via) error {
	server, where := "the server that passes on this datacenter's names", "each server; consul federation status names those that need it"
	if via.Server != "" {
		server, where = "server "+via.Server+" of "+via.Datacenter+", which passes on this datacenter's names,", via.Server
	}
	return fault.With(fault.Unavailable, otherToken(
		"the DNS token of "+server+" is not valid, or may not read all of them: run consul acl agent-token at "+where))
}

// otherToken is an error that matches ErrOtherToken but has its own message.
type otherToken string

func (e otherToken) Error() string { return string(e) }
func (otherToken) Unwrap() error   { return ErrOtherToken }

// Refused reports whether err means that the servers rejected the agent's ACL token.
func Refused(err error) bool { return errors.Is(err, ErrNoToken) || errors.Is(err, ErrOtherToken) }

// noRights is an error that matches ErrNoRights but has its own message.
type noRights string

func (e noRights) Error() string        { return string(e) }
func (e noRights) Is(target error) bool { return target == ErrNoRights }

func refusal(text string) error { return fault.With(fault.Unavailable, noRights(text)) }

// endFor converts the error with which an entry was removed into the event that ends its relayed
// subscriptions.
func endFor(failed error) Event {
	switch {
	case errors.Is(failed, ErrNoToken):
		return Event{End: EndDenied, Refused: RefusedToken}
	case errors.Is(failed, ErrOtherToken):
		return Event{End: EndDenied, Refused: RefusedOther}
	case errors.Is(failed, fault.Denied):
		return Event{End: EndDenied}
	}
	return Event{End: EndLimit}
}

// Token is the ACL token of a mirror.
type Token struct {
	Secret string
	// Renewed is set if only the current token's secret has changed, so the names that were read with the token are kept.
	Renewed bool
}

// SetToken sets the ACL token for all subscriptions, and reports whether it has removed the names.
func (m *Mirror) SetToken(t Token) bool {
	if !t.Renewed {
		return m.SetSecret(t.Secret)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if t.Secret == m.upstream.secret {
		return false
	}
	m.upstream.secret, m.downstream.unshared, m.index.refused = t.Secret, time.Time{}, false
	m.upstream.renewed = time.Now()
	m.upstream.resubscribe(m.index.entry)
	for _, e := range m.entries.bySubject {
		m.upstream.resubscribe(e)
	}
	if m.full.budget != nil {
		m.full.stop(FullWaiting)
		m.full.plan(0)
	}
	m.zones.subscribe()
	m.queries.subscribe()
	return false
}

// SetSecret sets the ACL token for all subscriptions and reports whether it changed. Because a
// new token may have different rights, a change removes all names from memory and disk, along
// with their pins.
func (m *Mirror) SetSecret(secret string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if secret == m.upstream.secret {
		return false
	}
	m.upstream.secret, m.downstream.unshared, m.index.refused = secret, time.Time{}, false
	for _, e := range m.entries.bySubject {
		m.zones.keepLast(e)
		m.entries.remove(e, nil)
	}
	m.index.hashes, m.index.absent = nil, nil
	m.upstream.last.Store(nil)
	m.full.forget()
	m.full.plan(0)
	m.upstream.resubscribe(m.index.entry)
	m.zones.subscribe()
	m.queries.subscribe()
	m.index.publish()
	return true
}
