package border

import (
	"context"
	"errors"
	"net"
	"testing"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/promotion"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/steer"
)

func TestEveryOperationIsListed(t *testing.T) {
	for name, op := range rpc.All() {
		switch class := classOf(name); {
		case class == unlisted:
			t.Errorf("%s is in no class: add it to classOf", name)
		case (class == names || class == replication) && rpc.ReadOf(op.NewIn()) == nil:
			t.Errorf("%s runs with a token of the hub, and is not a read", name)
		case class != closed && rpc.TokenOf(rpc.WithToken(op.NewIn(), "other")) != "other":
			t.Errorf("the token of %s cannot be replaced", name)
		}
	}
}

// globalTokens takes every secret for a global token.
type globalTokens struct{ Tokens }

func (globalTokens) MayBorrow(context.Context, string, string) bool         { return false }
func (globalTokens) MayHaveMissed(string) bool                              { return false }
func (globalTokens) GlobalAccessor(context.Context, string) (string, error) { return "accessor", nil }

// hub returns a gate at which all connections come from the branch shop.
func hub() *Gate {
	ledger := trust.Of(&trust.Machine{Server: true, Site: trust.Site{ID: "1", Datacenter: "shop", Branch: true}})
	return &Gate{
		Site: trust.Site{Datacenter: "fra"}, Ledger: func() *trust.Ledger { return ledger }, Tokens: globalTokens{},
		ReplicationToken: func() string { return "replication" }, Linked: func(net.Conn) string { return "Shop" },
		Sender:   func(net.Conn) *trust.Machine { return nil },
		DNSToken: func() string { return "dns" },
	}
}

func replying[Reply any](reply Reply) callerFunc {
	return func(_ context.Context, _ string, _, out any) error {
		*out.(*Reply) = reply
		return nil
	}
}

func TestNoOperationSendsItsTokenToBranch(t *testing.T) {
	branch := hub().To("SHOP", callerFunc(func(_ context.Context, name string, in, _ any) error {
		if token := rpc.TokenOf(in); classOf(name) == closed || (token != "" && token != acl.Alias("accessor", "secret", "1")) {
			t.Errorf("%s has arrived, with the token %q", name, token)
		}
		return nil
	}))
	for name, op := range rpc.All() {
		in := op.NewIn()
		if classOf(name) != closed {
			in = rpc.WithToken(in, "secret")
		}
		if err := branch.Call(t.Context(), name, in, op.NewOut()); err != nil && !errors.Is(err, fault.Denied) {
			t.Errorf("Call(%s) = %v, want success or Denied", name, err)
		}
	}
}

func TestRepliesOfBranch(t *testing.T) {
	claims := replying(rpc.ExchangeReply{History: promotion.History{{Datacenter: "ams"}}, Refusal: promotion.Unused})
	out, err := rpc.Call(t.Context(), hub().To("shop", claims), rpc.PromotionExchange, new(rpc.ExchangeRequest))
	if err != nil || out.History != nil || out.Refusal != "" {
		t.Errorf("got %+v and %v, want an empty reply", out, err)
	}
	for _, reply := range []rpc.QueryExecuteReply{
		{Instances: []*catalog.Instance{{}}},
		{Candidates: &steer.Candidates{Sites: []steer.Site{{Drains: []*catalog.Drain{nil}}}}},
	} {
		_, err := rpc.Call(t.Context(), hub().To("shop", replying(reply)), rpc.QueryExecuteRemote, new(rpc.QueryRemoteRequest))
		if !errors.Is(err, fault.Invalid) {
			t.Errorf("%+v gives the error %v", reply, err)
		}
	}
}

func TestBranchGetsNoDigestsOfSecrets(t *testing.T) {
	zones, err := rpc.Call(t.Context(), hub().Caller(replying(rpc.ZoneListReply{KeySum: 1})), rpc.ZoneList, new(rpc.ZoneListRequest))
	if err != nil || zones.KeySum != 0 {
		t.Errorf("got %+v and %v", zones, err)
	}
	primary := replying(rpc.PromotionBaseReply{Base: make(promotion.Digest, 1)})
	base, err := rpc.Call(t.Context(), hub().Caller(primary), rpc.PromotionBase, new(rpc.ReadOptions))
	if err != nil || base.Base != nil {
		t.Errorf("got %+v and %v", base, err)
	}
}
