package border

import (
	"cmp"
	"context"
	"crypto/subtle"
	"errors"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/internal/memory"
	"consul.internal/rpc"
	"consul.internal/view"
)

type callerFunc func(ctx context.Context, operation string, in, out any) error

func (f callerFunc) Call(ctx context.Context, operation string, in, out any) error {
	return f(ctx, operation, in, out)
}

// To wraps the connection to a server of the datacenter peer, which may be a relay.
func (g *Gate) To(peer string, conn rpc.Caller) rpc.Caller {
	switch {
	case g == nil, peer == g.Site.Datacenter:
		return conn
	case g.Site.Branch:
		return g.toHub(conn)
	case g.IsBranch(peer):
		return g.lending(g.toBranch(peer, conn))
	}
	return g.lending(conn)
}

// lending lets a machine's local token read names with this server's DNS token. A lagging server may not recognize the machine's
// token. In that case it does not return a denial, which would make the machine drop its cache.
func (g *Gate) lending(next rpc.Caller) callerFunc {
	return func(ctx context.Context, operation string, in, out any) error {
		if classOf(operation) != names {
			return next.Call(ctx, operation, in, out)
		}
		missed := g.Tokens.MayHaveMissed(rpc.TokenOf(in)) // asked first, because this server may catch up during the call
		if g.Tokens.MayBorrow(ctx, rpc.DatacenterOf(in), rpc.TokenOf(in)) {
			return g.borrowDNSToken(ctx, next, operation, in, out)
		}
		err := next.Call(ctx, operation, in, out)
		if missed && errors.Is(err, fault.Denied) {
			return fault.Newf(fault.NoLeader, "No cluster leader")
		}
		return err
	}
}

// borrowDNSToken reads names with this server's DNS token. If that token is refused, the error is not reported as a denial: the
// caller would assume that its own token was refused, and drop its cache.
func (g *Gate) borrowDNSToken(ctx context.Context, next rpc.Caller, operation string, in, out any) error {
	token, datacenter := g.DNSToken(), cmp.Or(rpc.DatacenterOf(in), g.Site.Datacenter)
	err := borrow(ctx, next, token, operation, in, out)
	if errors.Is(err, fault.Denied) && (g.Tokens.RequireAllNames(ctx, datacenter, token) != nil || !accepts(ctx, next, datacenter, token)) {
		return fault.Newf(fault.Unavailable, `a server of %s cannot read the names in %.80q with its DNS token (%s): run "consul doctor" there`,
			g.Site.Datacenter, datacenter, err)
	}
	return err
}

// accepts reports whether a datacenter takes a token for a small read. It may refuse a valid one if it has missed a new secret.
func accepts(ctx context.Context, next rpc.Caller, datacenter, token string) bool {
	opts := rpc.ReadOptions{Target: rpc.Target{Datacenter: datacenter, Token: token}, Consistency: rpc.Stale}
	_, err := rpc.Call(ctx, next, rpc.CatalogNode, &rpc.NodeRequest{ReadOptions: opts, Node: "any"})
	return err == nil
}

// borrow performs a read with one of this server's tokens.
func borrow(ctx context.Context, next rpc.Caller, token, operation string, in, out any) error {
	if err := refuseFilter(operation, in); err != nil {
		return err
	}
	defer removeSecrets(out)
	return next.Call(rpc.Amending(ctx, out, func() { removeSecrets(out) }), operation, rpc.WithToken(in, token), out)
}

// toHub checks the token before a call leaves a branch, because the hub checks only the certificate.
func (g *Gate) toHub(conn rpc.Caller) callerFunc {
	return func(ctx context.Context, operation string, in, out any) error {
		switch token := rpc.TokenOf(in); classOf(operation) {
		case ofHub:
			if r, ok := in.(*rpc.ACLResolveRequest); ok {
				r = new(*r)
				r.OfServer, in = g.subscribed.has(token), r
			}
			return conn.Call(ctx, operation, in, out)
		case public:
		case names:
			if err := g.Tokens.RequireAllNames(ctx, rpc.DatacenterOf(in), token); err != nil {
				return err
			}
		case replication:
			if subtle.ConstantTimeCompare([]byte(token), []byte(g.ReplicationToken())) != 1 {
				return errFromBranch(g.Site.Datacenter, operation)
			}
		default:
			return errFromBranch(g.Site.Datacenter, operation)
		}
		return conn.Call(ctx, operation, rpc.WithToken(in, ""), out)
	}
}

func (g *Gate) toBranch(branch string, conn rpc.Caller) callerFunc {
	return func(ctx context.Context, operation string, in, out any) (err error) {
		var alias string
		switch classOf(operation) {
		case public:
		case names, replication, ofHub, management:
			if alias, err = g.alias(ctx, branch, rpc.TokenOf(in)); err != nil {
				return err
			}
		default:
			return errToBranch(branch, operation)
		}
		in = rpc.WithToken(in, alias)
		if err := requestToBranch(in); err != nil {
			return err
		}
		if err := conn.Call(memory.OfBranch(ctx), operation, in, out); err != nil {
			return err
		}
		return replyFromBranch(out)
	}
}

func (g *Gate) alias(ctx context.Context, branch, secret string) (string, error) {
	if secret == "" || secret == acl.AnonymousSecret {
		return "", nil
	}
	accessor, err := g.Tokens.GlobalAccessor(ctx, secret)
	if err != nil {
		return "", err
	}
	id, _ := g.branch(branch)
	return acl.Alias(accessor, secret, id), nil
}

// CheckStream returns an error unless a gRPC stream may be forwarded to a remote datacenter. Servers forward streams without decoding them.
func (g *Gate) CheckStream(datacenter, name string) error {
	switch {
	case datacenter == "", !g.Restricts(datacenter):
		return nil
	case g.Site.Branch:
		return errFromBranch(g.Site.Datacenter, name)
	}
	return errToBranch(datacenter, name)
}

// Session wraps an open session with a server in the datacenter peer. ctx specifies the datacenter whose names the session carries.
func (g *Gate) Session(ctx context.Context, peer string, s view.Session) view.Session {
	if !g.Restricts(peer) {
		return s
	}
	return session{s, func(secret string) (string, error) {
		if g.Site.Branch {
			return "", g.Tokens.RequireAllNames(acl.NoWait(ctx), rpc.DatacenterFrom(ctx), secret)
		}
		return g.alias(acl.NoWait(ctx), peer, secret)
	}}
}

type session struct {
	view.Session
	replace func(secret string) (string, error)
}

func (s session) Send(a view.Ask) (err error) {
	if a.Stop || a.More {
		a.Secret = ""
		return s.Session.Send(a)
	}
	a.Secret, err = s.replace(a.Secret)
	if errors.Is(err, fault.Denied) {
		a.Secret = acl.InvalidAlias // the peer's refusal makes the mirror drop its names and report the token
	} else if err != nil {
		return err
	}
	return s.Session.Send(a)
}

func errFromBranch(branch, operation string) error {
	return acl.ErrMissingPermission("Permission denied: %s is a branch, which only reads names in other datacenters (refused: %.80s): "+
		"run the command at an agent outside of branches", branch, operation)
}

func errToBranch(branch, operation string) error {
	return fault.Newf(fault.Denied, "Permission denied: %s is a branch, so %.80s is not sent to it: "+
		"choose another datacenter, or run the command at the branch with a local token", branch, operation)
}
