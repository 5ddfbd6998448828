package enrolops

import (
	"context"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/agent/identity"
	"consul.internal/gossip"
	"consul.internal/internal/version"
	"consul.internal/model/catalog"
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

// oldAgents are the members of the pools that run release 0.4.0, and so can use only derived secrets.
type oldAgents struct {
	running map[string]bool // by folded "node.datacenter"; a server counts while it is failed too
	server  bool            // one of them is a server of this datacenter, and so could not hand out new secrets
}

func memberKey(name, datacenter string) string { return catalog.Fold(name + "." + datacenter) }

func (s *Ops) findOldAgents(id *identity.State) oldAgents {
	old := oldAgents{running: map[string]bool{}}
	for _, m := range s.pools.Members(false) {
		status, server := gossip.Status(m.Status), m.Tags["role"] == gossip.RoleServer
		switch {
		case !version.IsRelease4(m.Tags["build"]), status == gossip.StatusLeft:
		case server && id.Ledger.TrustsServer(id.Self.Site, m.Name):
			old.running[memberKey(m.Name, s.Config.Datacenter)], old.server = true, true
		case !server && status == gossip.StatusAlive:
			old.running[memberKey(m.Name, s.Config.Datacenter)] = true
		}
	}
	for _, m := range s.pools.Members(true) {
		if version.IsRelease4(m.Tags["build"]) && gossip.Status(m.Status) != gossip.StatusLeft {
			old.running[catalog.Fold(m.Name)] = true
		}
	}
	return old
}

// keep reports whether a token of m must keep its derived secret.
func (o oldAgents) keep(m *trust.Machine, t *acl.Token) bool {
	return o.running[memberKey(m.Name, m.Site.Datacenter)] || (t.Local && o.server)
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

// replaceSecrets assigns random secrets to this datacenter's outdated tokens. It reports whether any tokens must wait for an
// upgrade. The caller holds the lock.
func (s *Ops) replaceSecrets(ctx context.Context, id *identity.State) (waiting bool, _ error) {
	if id.TokenGeneration == 0 {
		return false, nil
	}
	old := s.findOldAgents(id)
	var due []*acl.Token
	for m := range id.Ledger.Machines() {
		for _, t := range s.outdatedTokens(id, m) {
			switch {
			case !s.writes(id, m, t):
			case old.keep(m, t):
				waiting = true
			default:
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
			return waiting, err
		}
	}
	return waiting, nil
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
