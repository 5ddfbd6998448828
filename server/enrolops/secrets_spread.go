package enrolops

import (
	"context"

	"consul.internal/model/trust"
	"consul.internal/rpc"
)

// HasOtherSecret reports whether a remote datacenter lacks the secret that this server has stored for its DNS token. That lasts only
// if the primary has died while the secrets of a new root replicated. Only a digest is sent. Without a reply, the result is false.
func (s *Ops) HasOtherSecret(ctx context.Context, datacenter string) bool {
	if !s.Enrolled() {
		return false
	}
	id := s.keeper.State()
	accessors := trust.Tokens{DNS: id.Self.Accessors.DNS}
	secrets := s.Secrets(accessors)
	if _, branch := id.Branches[datacenter]; branch || id.Self.Site.Branch || secrets.DNS == "" { // branches get no global tokens
		return false
	}
	in := &rpc.EnrolWatchRequest{Accessors: accessors, Digests: secrets.Digests()}
	in.ReadOptions = rpc.ReadOptions{Target: rpc.Target{Datacenter: datacenter}, Consistency: rpc.Stale}
	out, err := rpc.Call(ctx, s.Remote, rpc.EnrolWatch, in)
	return err == nil && out.LacksToken
}
