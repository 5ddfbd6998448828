package readcache

import (
	"context"
	"testing"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// webServers answers each read with one instance of the service web on the node n1, or fails with err.
type webServers struct {
	checks []*catalog.Check
	err    error
}

func (s *webServers) Call(_ context.Context, _ string, _, out any) error {
	instances := []*catalog.Instance{{Node: &catalog.Node{Name: "n1"}, Service: &catalog.Service{Name: "web"}, Checks: s.checks}}
	switch out := out.(type) {
	case *rpc.ServicesReply:
		out.Services = map[string][]string{"web": nil}
	case *rpc.InstancesReply:
		out.Instances = instances
	case *rpc.QueryExecuteReply:
		out.Service, out.Instances = "web", instances
	}
	return s.err
}

const readAll = `service_prefix "" { policy = "read" } node_prefix "" { policy = "read" } `

// repliesWithRules returns Replies in dc1, for which each token has the rules that *rules contains at the time.
func repliesWithRules(t *testing.T, s *webServers, rules *string) *Replies {
	resolve := func(context.Context, string) (*acl.Principal, error) {
		parsed, err := acl.Parse(*rules)
		if err != nil {
			t.Fatal(err)
		}
		return &acl.Principal{Authorizer: acl.NewAuthorizer(parsed, acl.Options{}), Rules: *rules}, nil
	}
	c, err := NewReplies(s, "dc1", Tokens{Principal: resolve, Offline: resolve}, Pushed{}, nil, maxBytes)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// succeeding performs three cached reads, and returns how many of them succeed.
func succeeding(ctx context.Context, c *Replies, target rpc.Target) (n int) {
	opts := rpc.ReadOptions{Target: target, Cached: true}
	for _, err := range []error{
		c.Call(ctx, rpc.CatalogServices.Name, &rpc.ServicesRequest{ReadOptions: opts}, new(rpc.ServicesReply)),
		c.Call(ctx, rpc.HealthService.Name, &rpc.ServiceRequest{ReadOptions: opts, Service: "web"}, new(rpc.InstancesReply)),
		c.Call(ctx, rpc.QueryExecute.Name, &rpc.QueryExecuteRequest{ReadOptions: opts, Query: "q"}, new(rpc.QueryExecuteReply)),
	} {
		if err == nil {
			n++
		}
	}
	return n
}

func TestInvalidTokenLosesAllReplies(t *testing.T) {
	local, remote, other := rpc.Target{Token: "a"}, rpc.Target{Token: "a", Datacenter: "dc2"}, rpc.Target{Token: "b"}
	plain, cached := rpc.ReadOptions{Target: local}, rpc.ReadOptions{Target: local, Cached: true}
	noAccessor := fault.Because(fault.UnknownAccessor, fault.Denied)
	logout := rpc.ACLLogout.Operation()
	for _, c := range []struct {
		name string
		op   rpc.Operation
		in   any
		err  error
		want [3]int // reads that still succeed for local, remote and other
	}{
		{"cached read", rpc.CatalogService.Operation(), &rpc.ServiceRequest{ReadOptions: cached}, acl.ErrNoToken(), [3]int{0, 0, 3}},
		{"plain read", rpc.CatalogService.Operation(), &rpc.ServiceRequest{ReadOptions: plain}, acl.ErrNoToken(), [3]int{0, 0, 3}},
		{"own token", rpc.ACLTokenGet.Operation(), &rpc.ACLTokenGetRequest{ReadOptions: plain}, noAccessor, [3]int{0, 0, 3}},
		{"logout", logout, rpc.WithToken(logout.NewIn(), "a"), nil, [3]int{0, 0, 3}},
		{
			"remote block", rpc.CatalogService.Operation(), &rpc.ServiceRequest{ReadOptions: rpc.ReadOptions{Target: remote}},
			acl.ErrBlocked("x", "dc2"), [3]int{3, 0, 3},
		},
		{"other token", rpc.ACLTokenGet.Operation(), &rpc.ACLTokenGetRequest{ReadOptions: plain, Accessor: "x"}, noAccessor, [3]int{3, 3, 3}},
		{"missing right", rpc.CatalogService.Operation(), &rpc.ServiceRequest{ReadOptions: plain}, fault.Denied, [3]int{3, 3, 3}},
	} {
		s := &webServers{}
		replies := repliesWithRules(t, s, new(readAll))
		readEach := func() (n [3]int) {
			for i, target := range []rpc.Target{local, remote, other} {
				n[i] = succeeding(t.Context(), replies, target)
			}
			return n
		}
		readEach()
		s.err = c.err
		_ = replies.Call(t.Context(), c.op.Name, c.in, c.op.NewOut())
		s.err = fault.NoLeader
		if got := readEach(); got != c.want {
			t.Errorf("%s: %v reads succeed without servers, want %v", c.name, got, c.want)
		}
	}
}

func TestRepliesAfterPolicyChange(t *testing.T) {
	for added, want := range map[string]int{
		`key "x" { policy = "read" }`:       3,
		`service "db" { policy = "deny" }`:  3,
		`node "n2" { policy = "deny" }`:     2,
		`service "web" { policy = "deny" }`: 0,
		`node "n1" { policy = "deny" }`:     0,
	} {
		s, rules := &webServers{}, readAll
		replies := repliesWithRules(t, s, &rules)
		succeeding(t.Context(), replies, rpc.Target{Token: "a"})
		s.err, rules = fault.NoLeader, readAll+added
		if got := succeeding(t.Context(), replies, rpc.Target{Token: "a"}); got != want {
			t.Errorf("after the new rule %s, %d reads succeed without servers, want %d", added, got, want)
		}
	}
}

func TestSecretsOfChecksEndWithTheRight(t *testing.T) {
	const writeWeb = `service "web" { policy = "write" } `
	secret := &catalog.Check{Node: "n1", ServiceName: "web", Definition: catalog.CheckDefinition{Body: "s3cret"}}
	for _, c := range []struct {
		check *catalog.Check
		rules string
		want  int
	}{
		{secret, readAll, 1}, // only the list of services
		{secret, readAll + writeWeb + `key "x" { policy = "read" }`, 3},
		{secret.WithoutSecrets(), readAll, 3},
	} {
		s, rules := &webServers{checks: []*catalog.Check{c.check}}, readAll+writeWeb
		replies := repliesWithRules(t, s, &rules)
		succeeding(t.Context(), replies, rpc.Target{Token: "a"})
		s.err, rules = fault.NoLeader, c.rules
		if got := succeeding(t.Context(), replies, rpc.Target{Token: "a"}); got != c.want {
			t.Errorf("with the body %s and the rules %s, %d reads succeed without servers, want %d", c.check.Definition.Body, rules, got, c.want)
		}
	}
}
