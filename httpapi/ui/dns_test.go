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
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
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
	out.Instances = append([]dnsserver.ExplainedInstance(nil), e.Instances...)
	return &out, nil
}

// pageWith returns a page for a visitor who is not logged in, and has the given rules.
func pageWith(t *testing.T, w *world, dns *explained, rules ruled, path string) string {
	t.Helper()
	base := &edge.Base{Caller: w, Guard: rules, Settings: func() edge.Settings { return edge.Settings{Datacenter: "dc1", ACLs: true} }}
	routes, err := Routes(Config{}, Deps{Base: base, DNS: dns})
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

func TestExplanationHidesInstances(t *testing.T) {
	w := &world{edit: func(reply any) error {
		if _, ok := reply.(*rpc.QueryExplainReply); ok {
			return fault.Newf(fault.Denied, "Permission denied")
		}
		return nil
	}}
	i := dnsserver.ExplainedOf(&catalog.Instance{
		Node: &catalog.Node{Name: "vault-7", Address: "192.0.2.77"}, Service: &catalog.Service{ID: "h1", Name: "hush"},
	})
	i.Given = true
	one := []dnsserver.ExplainedInstance{i}
	for name, e := range map[string]*explained{
		"query":    {Kind: "query", Label: "open", Instances: one},
		"service":  {Kind: "service", Label: "hush", Instances: one},
		"redirect": {Kind: "service", Label: "open", Instances: one},
		"mesh":     {Kind: "mesh", Label: "open", Instances: one},
		"any":      {Kind: "service", Label: "hush", Datacenter: "any"},
	} {
		e.By, e.Status, e.Records, e.Answer = "zone", "NOERROR", 1, "A 192.0.2.77"
		for denied, hidden := range map[ruled]bool{
			"": false, `service_prefix "hush" { policy = "deny" }`: true, `node "vault-7" { policy = "deny" }`: name != "any",
		} {
			page := wordsOf(pageWith(t, w, e, readsAll+denied, "dns?name=a.consul"))
			shown := strings.Contains(page, "192.0.2.77") || strings.Contains(page, "vault-7")
			if shown == hidden || strings.Contains(page, "lacks service:read") != hidden {
				t.Errorf("%s with %q: %s", name, denied, page)
			}
		}
	}
}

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
			t.Errorf("%s: %s", tt.Name, page)
		}
	}
}
