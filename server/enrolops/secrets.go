package enrolops

import (
	"context"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/agent/identity"
	"consul.internal/model/trust"
	"consul.internal/store/fsm"
)

// This file replaces the secrets of machines after a theft. docs/internals/rebuilds.md has the design.

// A replaced secret stays valid for secretOverlap plus overlapPerMachine per machine, so that all machines can fetch the new secret.
const (
	secretOverlap     = 8 * time.Second
	overlapPerMachine = 10 * time.Millisecond
	// overlapWindow is how long after a new root is created replaced secrets get an overlap. A stolen secret that a later restore
	// brings back gets no overlap.
	overlapWindow = 30 * time.Second
)

// Secrets returns the secrets that this server's state has for the accessor IDs. The secret of a missing token is empty.
func (s *Ops) Secrets(accessors trust.Tokens) trust.Tokens {
	now := s.Store.State().ACLs(nil)
	return accessors.Map(func(accessor string) string {
		if t := now.Token(accessor); t != nil {
			return t.SecretID
		}
		return ""
	})
}

// writes reports whether this datacenter creates and changes a token of m.
func (s *Ops) writes(id *identity.State, m *trust.Machine, t *acl.Token) bool {
	if t.Local {
		return m.Site == id.Self.Site
	}
	return s.IsPrimary()
}

// outdatedTokens returns the tokens of m in this server's state whose secrets are older than the last root that replaces them.
func (s *Ops) outdatedTokens(id *identity.State, m *trust.Machine) (tokens []*acl.Token) {
	if id.TokenGeneration == 0 || (m.Site != id.Self.Site && !m.HoldsRoot()) || id.Ledger.IsRevoked(m) {
		return nil
	}
	now := s.Store.State().ACLs(nil)
	for _, accessor := range m.Accessors.All() {
		if t := now.Token(accessor); t != nil {
			if generation, _ := trust.GenerationOf(accessor, t.SecretID); generation < id.TokenGeneration {
				tokens = append(tokens, t)
			}
		}
	}
	return tokens
}

// OldTokens returns the sorted names of the machines that have outdated tokens in this server's state.
func (s *Ops) OldTokens() (names []string) {
	id := s.keeper.State()
	for m := range id.Ledger.Machines() {
		if len(s.outdatedTokens(id, m)) > 0 {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return names
}

// replaceSecrets assigns random secrets to this datacenter's outdated tokens. The caller holds the lock.
func (s *Ops) replaceSecrets(ctx context.Context, id *identity.State) error {
	if id.TokenGeneration == 0 {
		return nil
	}
	var due []*acl.Token
	for m := range id.Ledger.Machines() {
		for _, t := range s.outdatedTokens(id, m) {
			if s.writes(id, m, t) {
				due = append(due, t)
			}
		}
	}
	for batch := range slices.Chunk(due, 200) {
		c := &fsm.ChangeACL{Copied: true}
		for _, t := range batch {
			c.Tokens = append(c.Tokens, withSecret(t, trust.NewTokenSecret(t.AccessorID, id.TokenGeneration)))
			if time.Since(id.NewTokens) < overlapWindow {
				c.Tokens = append(c.Tokens, retiring(id, t))
			}
		}
		if err := s.ApplyACLs(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

func withSecret(t *acl.Token, secret string) *acl.Token {
	next := *t
	next.SecretID = secret
	next.Seal()
	return &next
}

// retiring returns the token that keeps t's secret and permissions valid during the overlap.
func retiring(id *identity.State, t *acl.Token) *acl.Token {
	machines := len(id.Ledger.Servers) + len(id.Ledger.Clients)
	next := *t
	next.AccessorID, next.Description = trust.RetiringAccessor(t.SecretID), t.Description+", until it has its new secret"
	next.CreateTime = trust.Stamp(time.Now())
	next.ExpirationTime = new(trust.Stamp(time.Now().Add(secretOverlap + time.Duration(machines)*overlapPerMachine)))
	next.Seal()
	return &next
}
