package httpapi

import (
	"context"
	"strings"
	"testing"

	"go.uber.org/zap/zaptest"

	"consul.internal/acl"
	"consul.internal/rpc"
	"consul.internal/test/harness"
)

// keyringGuard gives a token the access to the keyring that its secret spells.
type keyringGuard struct{}

func (g keyringGuard) Principal(ctx context.Context, secret string) (*acl.Principal, error) {
	return g.PrincipalIn(ctx, "", secret)
}

func (keyringGuard) PrincipalIn(_ context.Context, _, secret string) (*acl.Principal, error) {
	rules, err := acl.Parse(`keyring = "` + secret + `"`)
	if err != nil {
		return nil, err
	}
	return &acl.Principal{Authorizer: acl.NewAuthorizer(rules, acl.Options{})}, nil
}

func TestAgentHidesKeysFromOldServers(t *testing.T) {
	const key = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
	caller := &fakeCaller{answer: func(_ context.Context, _ string, _, out any) error {
		switch out := out.(type) {
		case *rpc.DatacentersReply:
			out.Datacenters = []string{"dc1", "dc2"}
		case *rpc.KeyringReply:
			out.Pools = []rpc.KeyringPool{{Keys: map[string]int{key: 1}, PrimaryKeys: map[string]int{key: 1}}}
		}
		return nil
	}}
	cfg := DefaultConfig()
	cfg.NodeName, cfg.Datacenter = "me", "dc1"
	deps := Deps{Caller: caller, Guard: keyringGuard{}, Process: fakeProcess{}, Pool: &fakePool{}, Log: zaptest.NewLogger(t)}
	s := harness.Good(New(cfg, withStubs(deps)))(t)
	for access, want := range map[string]string{"read": "fingerprint:", "write": key} {
		if got := text(t, do(s, "GET", "/v1/operator/keyring", "", "X-Consul-Token", access)); strings.Count(got, want) != 4 {
			t.Errorf("keyring:%s lists %s, want %s twice for each datacenter", access, got, want)
		}
	}
}
