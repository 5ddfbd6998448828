// Package border decides what crosses between enrolled datacenters.
//
// The tables in operations.go list the calls that a branch may make and get. outbound.go applies them to what a server sends, and
// inbound.go and subscriber.go to what it receives. The hub's half is enough to protect the other datacenters. The branch's half protects the names
// from strangers at the branch. docs/internals/enrolment.md has the design.
package border

import (
	"context"
	"net"
	"strings"
	"sync/atomic"

	"consul.internal/model/trust"
)

// Tokens is implemented by authz.Authorizer, which documents the methods.
type Tokens interface {
	MayBorrow(ctx context.Context, datacenter, secret string) bool
	RequireAllNames(ctx context.Context, datacenter, secret string) error
	GlobalAccessor(ctx context.Context, secret string) (string, error)
	MayHaveMissed(secret string) bool
	SecretOf(accessor string) string
	StoredSecretOf(accessor string) string
}

// Gate checks the calls and subscriptions between an enrolled server and other datacenters. All fields are required.
// Any other agent has a nil Gate, which lets everything pass.
type Gate struct {
	Site   trust.Site
	Ledger func() *trust.Ledger
	Tokens Tokens
	// DNSToken and ReplicationToken return this server's own tokens.
	DNSToken, ReplicationToken func() string
	// Linked returns the certificate-verified datacenter of a stream on a link, or "" for any other connection.
	Linked func(net.Conn) string
	// Sender returns the machine whose key has opened a TLS connection or a link, or nil. A forwarded connection has none.
	Sender func(net.Conn) *trust.Machine
	// RequireServer returns an error unless a connection comes from a server of this datacenter.
	RequireServer func(net.Conn) error
	// WaitIndex waits until this server has applied a raft index.
	WaitIndex func(context.Context, uint64) error

	branches   atomic.Pointer[branches]
	subscribed serverAliases // only at a branch
}

// branches describes the branches of one ledger. It is computed once per ledger.
type branches struct {
	ledger *trust.Ledger
	ids    map[string]string // site IDs by datacenter; "" for a revoked branch
}

// branch returns the site ID of a branch. It ignores case, as certificate verification does.
func (g *Gate) branch(datacenter string) (id string, ok bool) {
	b, l := g.branches.Load(), g.Ledger()
	if b == nil || b.ledger != l {
		b = &branches{l, map[string]string{}}
		for name := range l.Branches() {
			b.ids[name] = ""
		}
		for _, site := range l.Sites() {
			if site.Branch {
				b.ids[site.Datacenter] = site.ID
			}
		}
		g.branches.Store(b)
	}
	id, ok = b.ids[strings.ToLower(datacenter)]
	return id, ok
}

// IsBranch reports whether a datacenter is or was a branch.
func (g *Gate) IsBranch(datacenter string) bool {
	if g == nil {
		return false
	}
	_, ok := g.branch(datacenter)
	return ok
}

// Restricts reports whether a remote datacenter or the local one is a branch.
func (g *Gate) Restricts(datacenter string) bool {
	return g != nil && datacenter != g.Site.Datacenter && (g.Site.Branch || g.IsBranch(datacenter))
}
