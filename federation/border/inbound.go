package border

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/internal/memory"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/rpc/remote"
)

// confirmTimeout bounds the wait for the own leader before an alias is denied. It leaves the branch the time to ask another server.
const confirmTimeout = 400 * time.Millisecond

// FromBranch reports whether a connection comes over the link of a branch.
func (g *Gate) FromBranch(c net.Conn) bool { return g != nil && g.IsBranch(g.Linked(c)) }

// misusesAlias reports whether token is an alias that was sent by neither a hub nor a server of this datacenter.
func (g *Gate) misusesAlias(c net.Conn, token string) bool {
	return acl.IsAlias(token) && (c == nil || (g.Linked(c) == "" && g.RequireServer(c) != nil))
}

// Caller wraps next to check incoming calls before this server performs or forwards them.
func (g *Gate) Caller(next rpc.Caller) rpc.Caller {
	if g == nil {
		return next
	}
	return callerFunc(func(ctx context.Context, operation string, in, out any) error {
		switch c := rpc.ConnFrom(ctx); {
		case g.FromBranch(c):
			memory.AccountOf(ctx).ByBranch()
			return g.callFromBranch(ctx, next, g.Linked(c), operation, in, out)
		case g.misusesAlias(c, rpc.TokenOf(in)):
			return acl.ErrNoToken()
		}
		return next.Call(ctx, operation, in, out)
	})
}

func (g *Gate) callFromBranch(ctx context.Context, next rpc.Caller, branch, operation string, in, out any) error {
	switch classOf(operation) {
	case public:
		return next.Call(ctx, operation, rpc.WithToken(in, ""), out)
	case names:
		return g.borrowDNSToken(ctx, next, operation, in, out)
	case replication:
		return borrow(ctx, next, g.ReplicationToken(), operation, in, out)
	case ofHub:
		switch in := in.(type) {
		case *rpc.ACLResolveRequest:
			return g.resolve(ctx, next, branch, in, out.(*rpc.ACLResolveReply))
		case *rpc.ExchangeRequest: // the branch learns the promotions that this hub follows, and tells none
			return next.Call(ctx, operation, new(rpc.ExchangeRequest), out)
		}
	}
	return errFromBranch(branch, operation)
}

// resolve returns the rights of a global token or of its alias. It uses the local replicas, so it works while the primary is down.
func (g *Gate) resolve(ctx context.Context, next rpc.Caller, branch string, in *rpc.ACLResolveRequest, out *rpc.ACLResolveReply) error {
	here := rpc.Target{Token: in.Token}
	if in.Datacenter == g.Site.Datacenter {
		here.DataID = in.DataID
	}
	if secret := g.secretOfServer(in); secret != "" {
		here.Token = secret
	} else if acl.IsAlias(in.Token) {
		secret, err := g.unalias(ctx, next, branch, in.Token)
		if err != nil {
			return err
		}
		here.Token = secret
	}
	// Setting FromRemote would skip the check for blocked tokens, so check Global instead.
	said, err := rpc.Call(ctx, next, rpc.ACLResolve, &rpc.ACLResolveRequest{Target: here})
	switch {
	case err != nil && g.Tokens.MayHaveMissed(here.Token):
		return fault.Newf(fault.NoLeader, "No cluster leader")
	case errors.Is(err, fault.Denied), err == nil && !said.Global:
		return fault.Newf(fault.NotFound, "ACL not found")
	case err != nil:
		return err
	}
	*out = *said
	out.Index = 0 // it is from this datacenter's log
	return nil
}

// secretOfServer returns the present secret of a server's DNS token, if that server has subscribed at the branch with the alias in the
// request. The server may have missed a new secret, so the MAC does not count. Otherwise the result is "".
func (g *Gate) secretOfServer(in *rpc.ACLResolveRequest) string {
	if !in.OfServer || !acl.IsAlias(in.Token) {
		return ""
	}
	accessor := acl.AliasAccessor(in.Token)
	if !slices.ContainsFunc(g.Ledger().ServersOf(g.Site), func(m *trust.Machine) bool { return m.Accessors.DNS == accessor }) {
		return ""
	}
	return g.Tokens.StoredSecretOf(accessor)
}

// unalias returns the secret behind a branch's alias, or acl.InvalidAlias.
//
// Another server of the hub may have made the alias from a secret that this one has not applied, and a server that was just cut off
// does not know that it lags. A denial makes the hub drop the branch's names (G2). So an alias is invalid only in a state that a
// leader has confirmed. The leader confirms concurrent reads in one round.
func (g *Gate) unalias(ctx context.Context, next rpc.Caller, branch, alias string) (string, error) {
	id, _ := g.branch(branch)
	if secret := acl.Unalias(alias, id, g.Tokens.SecretOf); secret != acl.InvalidAlias || alias == acl.InvalidAlias {
		return secret, nil
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	leader, err := rpc.Call(ctx, next, rpc.StatusPrimary, &rpc.PrimaryRequest{ReadOptions: rpc.ReadOptions{Consistency: rpc.Consistent}})
	if err != nil || g.WaitIndex(ctx, leader.DataIndex) != nil {
		return "", fault.Newf(fault.NoLeader, "No cluster leader")
	}
	return acl.Unalias(alias, id, g.Tokens.SecretOf), nil
}

// Handler is like Caller, and also refuses the gRPC streams of branches.
func (g *Gate) Handler(next remote.Handler) remote.Handler {
	if g == nil {
		return next
	}
	return handler{g.Caller(next), g, next}
}

type handler struct {
	rpc.Caller
	gate *Gate
	next remote.Handler
}

func (h handler) ServeStream(ctx context.Context, name string, s rpc.Stream) error {
	if c := rpc.ConnFrom(ctx); h.gate.FromBranch(c) {
		return errFromBranch(h.gate.Linked(c), name)
	}
	return h.next.ServeStream(ctx, name, s)
}
