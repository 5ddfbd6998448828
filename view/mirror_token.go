package view

import (
	"errors"

	"consul.internal/internal/fault"
)

// ErrNoToken is the error for all names if the agent's DNS token is not valid. With a
// valid token, names that it may not read do not exist. ErrNoToken is an ErrNoRights.
var ErrNoToken = refusal("the token for DNS queries (acl.tokens.dns, else acl.tokens.default) is not valid: it was deleted, has expired or was never created")

// ErrOtherToken is the error for names of a remote datacenter if the servers subscribe
// to them with another token. It is an ErrNoRights.
var ErrOtherToken = refusal("the servers subscribe to this datacenter's names with another token: set the same acl.tokens.dns on all agents, or run consul acl agent-token at each")

// Refused reports whether an error is caused by the agent's token.
func Refused(err error) bool { return errors.Is(err, ErrNoToken) || errors.Is(err, ErrOtherToken) }

// noRights is an ErrNoRights with its own text.
type noRights string

func (e noRights) Error() string        { return string(e) }
func (e noRights) Is(target error) bool { return target == ErrNoRights }

func refusal(text string) error { return fault.With(fault.Unavailable, noRights(text)) }

// refused returns the error for lookups of a subject that a server has denied. mu is
// held.
func (m *Mirror) refused(s Subject, why string) error {
	err := ErrNoToken
	switch why {
	case RefusedToken:
	case RefusedOther:
		err = ErrOtherToken
	default:
		return fault.Newf(fault.Denied, "the token does not permit reading %s of datacenter %s: give the agent's DNS token read permission on it", s, m.cfg.Datacenter)
	}
	if m.deps.Refused != nil {
		return m.deps.Refused(m.cfg.Datacenter, err)
	}
	return err
}

// endFor returns the event that ends the relayed subscriptions to an entry which the
// mirror has removed with an error.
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

// SetSecret sets the token of all subscriptions. It removes all names, on disk too,
// because the new token may read others. Pins are removed with them. It returns false
// if the token has not changed.
func (m *Mirror) SetSecret(secret string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if secret == m.cfg.Secret {
		return false
	}
	m.cfg.Secret = secret
	for _, e := range m.entries {
		m.remove(e, nil)
	}
	m.index.hashes, m.index.absent, m.last = nil, nil, nil
	m.conn.resubscribe(m.index.entry)
	m.publishAbsence()
	return true
}
