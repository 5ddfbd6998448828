package guard

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/agent/tokens"
	"consul.internal/internal/metrics"
	"consul.internal/rpc"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// rulesOf is an rpc.Caller that resolves secrets to their rules. The accessor is the secret in capitals.
type rulesOf map[string]string

func (r rulesOf) Call(_ context.Context, _ string, in, out any) error {
	if _, ok := in.(*rpc.ZoneListRequest); ok {
		return nil
	}
	secret := in.(*rpc.ACLResolveRequest).Token
	rules, known := r[secret]
	if !known {
		return acl.ErrNoToken()
	}
	out.(*rpc.ACLResolveReply).Resolution = acl.Resolution{
		Accessor: strings.ToUpper(secret), Policies: []*acl.Policy{{ID: secret, Rules: rules}},
		Global: secret != "local",
	}
	if secret == "only-dc1" {
		out.(*rpc.ACLResolveReply).Policies[0].Datacenters = []string{"dc1"}
	}
	return nil
}

// open returns the Guard of a client agent under the default policy "deny".
func open(t *testing.T, own map[tokens.Kind]string, servers rulesOf, change ...func(*Deps)) (*Guard, *observer.ObservedLogs) {
	t.Helper()
	store, err := tokens.New(own, "", tokens.Never, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	core, logs := observer.New(zap.WarnLevel)
	deps := Deps{
		Primary: func(context.Context) string { return "dc1" },
		Tokens:  store, Caller: servers, TokenUses: func() []acl.TokenUse { return nil },
		DryRun: NewDryRun(zap.New(core), metrics.New(metrics.Config{})),
	}
	for _, c := range change {
		c(&deps)
	}
	g, err := New(Config{Node: "n1", Datacenter: "dc1", DNS: true, Resolver: acl.ResolverConfig{Datacenter: "dc1", TTL: time.Minute}}, deps)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = g.Close() })
	return g, logs
}

// TestRecoveryToken checks that the recovery token, which the servers do not know, controls this agent and nothing else.
func TestRecoveryToken(t *testing.T) {
	g, _ := open(t, map[tokens.Kind]string{tokens.Recovery: "recovery"}, nil)
	who, err := g.Principal(t.Context(), "recovery")
	if err != nil {
		t.Fatal(err)
	}
	if !who.Allowed(acl.Agent, "n1", acl.Write) || who.Allowed(acl.Agent, "n2", acl.Read) || who.Allowed(acl.Key, "k", acl.Read) {
		t.Error("the recovery token has the wrong rights")
	}
	if got := g.Accessor(t.Context(), "other"); got != "" {
		t.Errorf("an unknown token has the accessor %q", got)
	}
}

// TestDefaultPolicy checks that a change to "allow" applies to cached tokens, and that the dry run then logs what it grants.
func TestDefaultPolicy(t *testing.T) {
	g, logs := open(t, map[tokens.Kind]string{tokens.DNS: "dns"}, rulesOf{"dns": `service "web" { policy = "read" }`})
	if g.HidesService(t.Context(), "web") || !g.HidesService(t.Context(), "db") {
		t.Error("under deny, web is hidden or db is not")
	}
	g.SetDefault(true)
	who, err := g.Principal(t.Context(), "dns")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(who.Need(acl.Service, "web", acl.Read), who.Need(acl.Service, "db", acl.Read)); err != nil {
		t.Error(err)
	}
	if lines := logs.TakeAll(); len(lines) != 1 || lines[0].ContextMap()["resource"] != "db" {
		t.Errorf("the dry run has logged %v", lines)
	}
}

// TestReview checks that an invalid token is refused, and that a DNS token for some names lacks rights but is not refused.
func TestReview(t *testing.T) {
	g, _ := open(t, map[tokens.Kind]string{tokens.Agent: "deleted", tokens.DNS: "dns"},
		rulesOf{"dns": `service "web" { policy = "read" }` + "\n" + `node_prefix "" { policy = "read" }`})
	review, err := g.Review(t.Context())
	if err != nil || len(review.Duties) != 2 {
		t.Fatalf("Review = %+v, %v; want 2 duties", review, err)
	}
	if node := review.Duties[0]; !node.Refused || len(node.Lacks) != 1 {
		t.Errorf("the agent token: %+v", node)
	}
	if dns := review.Duties[1]; dns.Refused || dns.Accessor != "DNS" || len(dns.Lacks) != 1 || dns.Lacks[0].Resource != acl.Service {
		t.Errorf("the DNS token: %+v", dns)
	}
}

// TestPrincipalIn checks that local tokens and policies of one datacenter grant nothing in another.
func TestPrincipalIn(t *testing.T) {
	const rules = `service "web" { policy = "read" }`
	g, _ := open(t, nil, rulesOf{"global": rules, "local": rules, "only-dc1": rules})
	reads := func(datacenter, secret string) bool {
		who, err := g.PrincipalIn(t.Context(), datacenter, secret)
		return err == nil && who.Allowed(acl.Service, "web", acl.Read)
	}
	for secret, remote := range map[string]bool{"global": true, "local": false, "only-dc1": false} {
		if !reads("dc1", secret) || reads("dc2", secret) != remote {
			t.Errorf("%s reads dc1: %v, dc2: %v", secret, reads("dc1", secret), reads("dc2", secret))
		}
	}
	g.SetDefault(true)
	if !reads("dc2", "only-dc1") || !reads("dc3", "only-dc1") {
		t.Error("the new default policy does not apply to other datacenters")
	}
}
