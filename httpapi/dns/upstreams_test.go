package dns

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"consul.internal/acl"
	"consul.internal/dnsserver/recurse"
	"consul.internal/httpapi/edge"
)

// ruled gives every token these rules.
type ruled string

func (r ruled) Principal(context.Context, string) (*acl.Principal, error) {
	rules, err := acl.Parse(string(r))
	return &acl.Principal{Authorizer: acl.NewAuthorizer(rules, acl.Options{})}, err
}

func (r ruled) PrincipalIn(ctx context.Context, _, secret string) (*acl.Principal, error) {
	return r.Principal(ctx, secret)
}

type twoUpstreams struct{}

func (twoUpstreams) Upstreams(context.Context) []recurse.Status {
	return []recurse.Status{{Recursor: true, Zones: []string{"a.example."}}, {Zones: []string{"a.example.", "b.example."}}}
}

func (twoUpstreams) ProbeDNSSEC(context.Context, []recurse.Status) {}

func (u twoUpstreams) ProbeUpstreams(ctx context.Context) ([]recurse.Status, error) {
	return u.Upstreams(ctx), nil
}

func TestUpstreamsOfZonesNeedARight(t *testing.T) {
	for rules, want := range map[ruled]string{
		`node_prefix "" { policy = "read" }`:       "[[]]",
		`dns_zone "b.example" { policy = "read" }`: "[[] [b.example]]",
		`operator = "read"`:                        "[[a.example] [a.example b.example]]",
	} {
		for _, probe := range []bool{false, true} {
			handle := Upstreams(&edge.Base{Guard: rules}, echo{twoUpstreams{}}, probe)
			v, err := handle(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil))
			if err != nil {
				t.Fatal(err)
			}
			var zones [][]string
			for _, u := range v.([]recurse.Status) {
				zones = append(zones, u.Zones)
			}
			if got := fmt.Sprint(zones); got != want {
				t.Errorf("%s, probe %t: got %s, want %s", rules, probe, got, want)
			}
		}
	}
}
