package readcache

import (
	"context"
	"errors"
	"slices"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// Tokens resolves ACL tokens. The functions are nil if ACLs are disabled.
type Tokens struct {
	// Principal returns the rights of a token. It may ask the servers.
	Principal func(ctx context.Context, secret string) (*acl.Principal, error)
	// Offline returns the rights that a token has while no server answers, by acl.down_policy.
	Offline func(ctx context.Context, secret string) (*acl.Principal, error)
	// Refused reports that the local servers have not accepted a token. It does not block.
	Refused func(secret string, blocked bool)
}

// rights identifies what a token may read.
type rights struct {
	rules        string
	defaultAllow bool
}

func rightsOf(who *acl.Principal) rights { return rights{who.Rules, who.DefaultAllow()} }

// current returns the rights that a token has now.
func (t Tokens) current(ctx context.Context, secret string) (rights, error) {
	if t.Principal == nil {
		return rightsOf(acl.Unguarded()), nil
	}
	who, err := t.Principal(acl.NoWait(ctx), secret)
	if err != nil {
		return rights{}, err
	}
	return rightsOf(who), nil
}

// offline returns the rights of a token while no server answers. It fails if the agent knows that the token is not valid, or if the
// down policy denies everything.
func (t Tokens) offline(ctx context.Context, secret string) (*acl.Principal, error) {
	if t.Offline == nil {
		return acl.Unguarded(), nil
	}
	who, err := t.Offline(ctx, secret)
	if err != nil {
		return nil, err
	}
	return who, who.DownDenial()
}

// endsToken reports whether the result of a call shows that the token of the request is no longer valid.
func endsToken(method string, in any, err error) bool {
	if get, ok := in.(*rpc.ACLTokenGetRequest); ok && get.Accessor == "" && errors.Is(err, fault.UnknownAccessor) {
		return true // the token has asked for itself
	}
	loggedOut := method == rpc.ACLLogout.Name && err == nil
	return loggedOut || errors.Is(err, fault.UnknownToken) || errors.Is(err, fault.BlockedToken)
}

// mayRead reports whether a allows reading all that the reply to a request contains.
func mayRead(a *acl.Authorizer, request, reply any) bool {
	service := func(name string) bool { return a.Allowed(acl.Service, name, acl.Read) }
	secret := func(c *catalog.Check) bool { return a.HidesSecretsOf(c) && !c.Definition.HasPlaceholder() }
	instances := func(of string, all []*catalog.Instance) bool {
		hidden := func(i *catalog.Instance) bool {
			return !service(i.Service.Name) || !a.Allowed(acl.Node, i.Node.Name, acl.Read) || slices.ContainsFunc(i.Checks, secret)
		}
		return service(of) && !slices.ContainsFunc(all, hidden)
	}
	switch reply := reply.(type) {
	case *rpc.DatacentersReply:
		return true
	case *rpc.ServicesReply:
		for name := range reply.Services {
			if !service(name) {
				return false
			}
		}
		return a.Under(acl.Node, "", acl.Read) // the reply does not say from which nodes it comes
	case *rpc.InstancesReply:
		in, ok := request.(*rpc.ServiceRequest)
		return ok && instances(in.Service, reply.Instances)
	case *rpc.QueryExecuteReply:
		return instances(reply.Service, reply.Instances)
	}
	return false
}
