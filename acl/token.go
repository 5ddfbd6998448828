package acl

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"consul.internal/model/history"
)

// IDs and secrets of built-in tokens and policies.
const (
	AnonymousID     = "00000000-0000-0000-0000-000000000002" // accessor ID of the anonymous token
	AnonymousSecret = "anonymous"
	ManagementID    = "00000000-0000-0000-0000-000000000001" // policy with all permissions
	ReadOnlyID      = "00000000-0000-0000-0000-000000000002" // policy with permission to read everything
)

// Link refers to a policy or a role.
type Link struct {
	ID   string
	Name string
}

// Token is an ACL token. The secret ID authenticates requests; the accessor ID identifies the
// token without revealing the secret.
type Token struct {
	AccessorID        string
	SecretID          string
	Name              string `json:",omitempty"`
	Description       string
	Policies          []Link            `json:",omitempty"`
	Roles             []Link            `json:",omitempty"`
	ServiceIdentities []ServiceIdentity `json:",omitempty"`
	NodeIdentities    []NodeIdentity    `json:",omitempty"`
	TemplatedPolicies []TemplatedPolicy `json:",omitempty"`
	Local             bool              // valid in its own datacenter only
	AuthMethod        string            `json:",omitempty"` // auth method that issued the token, if any
	ExpirationTime    *time.Time        `json:",omitempty"`
	CreateTime        time.Time
	Hash              []byte
	CreateIndex       uint64
	ModifyIndex       uint64
}

func (t *Token) Expired(now time.Time) bool { return expired(t.ExpirationTime, now) }

// expired reports whether a token that ends at the given time, or never if that is nil, is invalid at now.
func expired(ends *time.Time, now time.Time) bool { return ends != nil && !now.Before(*ends) }

// Policy is a named set of rules.
type Policy struct {
	ID          string
	Name        string
	Description string
	Rules       string
	Datacenters []string `json:",omitempty"` // datacenters in which the policy applies; empty means all
	Hash        []byte
	CreateIndex uint64
	ModifyIndex uint64
}

// Role is a named set of policies and identities.
type Role struct {
	ID                string
	Name              string
	Description       string
	Policies          []Link            `json:",omitempty"`
	ServiceIdentities []ServiceIdentity `json:",omitempty"`
	NodeIdentities    []NodeIdentity    `json:",omitempty"`
	TemplatedPolicies []TemplatedPolicy `json:",omitempty"`
	Hash              []byte
	CreateIndex       uint64
	ModifyIndex       uint64
}

// hashOf returns the hash of a record. The caller must first zero its hash and index fields.
func hashOf(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		return nil // cannot happen: the records have no unsupported types
	}
	sum := sha256.Sum256(text)
	return sum[:]
}

// Seal recomputes t.Hash from the token's contents, ignoring the indexes.
func (t *Token) Seal() {
	plain := *t
	plain.Hash, plain.CreateIndex, plain.ModifyIndex = nil, 0, 0
	t.Hash = hashOf(plain)
}

// Seal recomputes p.Hash from the policy's contents, ignoring the indexes.
func (p *Policy) Seal() {
	plain := *p
	plain.Hash, plain.CreateIndex, plain.ModifyIndex = nil, 0, 0
	p.Hash = hashOf(plain)
}

// Seal recomputes r.Hash from the role's contents, ignoring the indexes.
func (r *Role) Seal() {
	plain := *r
	plain.Hash, plain.CreateIndex, plain.ModifyIndex = nil, 0, 0
	r.Hash = hashOf(plain)
}

// appliesIn reports whether datacenter is in the list. An empty list matches every datacenter.
func appliesIn(datacenters []string, datacenter string) bool {
	return len(datacenters) == 0 || slices.Contains(datacenters, datacenter)
}

func (p *Policy) AppliesIn(datacenter string) bool { return appliesIn(p.Datacenters, datacenter) }

// ManagesACLs reports whether the policy grants acl:write, which lets a token obtain every other permission.
func (p *Policy) ManagesACLs() bool {
	rules, err := Parse(p.Rules)
	return err == nil && NewAuthorizer(rules, Options{}).Allowed(ACL, "", Write)
}

// Author returns t as the author of a change. It shortens the name, which is stored with each change.
func (t *Token) Author() history.Author {
	const most = 80
	name := cmp.Or(t.Name, t.Description)
	if len(name) > most {
		name = strings.ToValidUTF8(name[:most], "") + "..."
	}
	return history.Author{Via: history.ViaToken, Accessor: t.AccessorID, Name: name}
}
