package ui

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"consul.internal/acl"
	"consul.internal/dnsserver"
	"consul.internal/httpapi/edge"
	"consul.internal/rpc"
)

// ruled is an edge.Guard that gives these rules to every token.
type ruled string

func (r ruled) Principal(context.Context, string) (*acl.Principal, error) {
	rules, err := acl.Parse(string(r))
	if err != nil {
		return nil, err
	}
	return &acl.Principal{Authorizer: acl.NewAuthorizer(rules, acl.Options{})}, nil
}

func (r ruled) PrincipalIn(ctx context.Context, _, secret string) (*acl.Principal, error) {
	return r.Principal(ctx, secret)
}

// explained gives the same explanation for every name.
type explained dnsserver.Explanation

func (e *explained) Explain(context.Context, string, string, netip.Addr) (*dnsserver.Explanation, error) {
	out := dnsserver.Explanation(*e)
	out.Domain = "consul"
	out.Instances = append([]dnsserver.ExplainedInstance(nil), e.Instances...)
	return &out, nil
}

// pageWith returns a page as the anonymous token sees it with the given rules.
func pageWith(t *testing.T, w *world, dns *explained, rules ruled, path string) string {
	t.Helper()
	base := &edge.Base{Caller: w, Guard: rules, Settings: func() edge.Settings { return edge.Settings{Datacenter: "dc1", ACLs: true} }}
	routes, err := Routes(Config{}, withStubs(Deps{Base: base, DNS: dns}))
	if err != nil {
		t.Fatal(err)
	}
	v, err := routes[0].Handle(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/ui/dc1/"+path, nil))
	if err != nil {
		t.Fatal(err)
	}
	return string(v.(edge.WithStatus).Value.(edge.Raw))
}

const readsAll ruled = `agent_prefix "" { policy = "read" } service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }
	operator = "read" `

func TestNoSuggestionThatDNSCannotName(t *testing.T) {
	w := &world{edit: func(reply any) error {
		if out, ok := reply.(*rpc.ServicesReply); ok {
			out.Services = map[string][]string{"my.svc": nil, "my svc": nil, "my_svc": nil}
		}
		return nil
	}}
	for _, tt := range []struct {
		explained
		want string
	}{
		{explained{Name: "my.svc.service.consul.", Kind: "service", Tag: "my", Label: "svc"}, "DNS cannot name this service"},
		{explained{Name: "svc.service.consul.", Kind: "service", Label: "svc"}, "Did you mean my_svc.service.consul ?"},
		{explained{Name: "svc.consul."}, "Did you mean my_svc.service.consul ?"},
	} {
		page := wordsOf(pageWith(t, w, &tt.explained, readsAll, "dns?name="+tt.Name))
		if !strings.Contains(page, tt.want) || strings.Contains(page, "my.my") {
			t.Errorf("page for %s = %s, want %q and no my.my", tt.Name, page, tt.want)
		}
	}
}
