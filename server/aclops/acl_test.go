package aclops_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/test/servertest"
)

func TestFirstTokens(t *testing.T) {
	s, st := servertest.OpenWithACLs(t, func(*backend.Config) {})
	all := servertest.Do(t, s, rpc.ACLTokenList, &rpc.ACLTokenListRequest{ReadOptions: servertest.Asking(servertest.Master)}).Tokens
	if len(all) != 2 || (all[0].AccessorID != acl.AnonymousID && all[1].AccessorID != acl.AnonymousID) {
		t.Errorf("tokens: %+v", all)
	}
	if n := len(servertest.Do(t, s, rpc.ACLPolicyList, &rpc.ACLListRequest{ReadOptions: servertest.Asking(servertest.Master)}).Policies); n != 2 {
		t.Errorf("%d policies", n)
	}
	before := st.State().Index()
	s.ACLs.BootstrapACL(t.Context())
	if st.State().Index() != before {
		t.Error("an existing record was written again")
	}
	servertest.Denied(t, s, rpc.ACLBootstrap, &rpc.ACLBootstrapRequest{}, fault.Denied, "ACL bootstrap no longer allowed (reset index: ")
	for _, in := range []*rpc.ACLDeleteRequest{{ID: acl.AnonymousID}, {ID: "x"}} {
		in.ACLWrite = servertest.Writing(servertest.Master)
		servertest.Denied(t, s, rpc.ACLTokenDelete, in, fault.Invalid, "")
	}
	servertest.Denied(t, s, rpc.ACLPolicyDelete, &rpc.ACLDeleteRequest{
		ACLWrite: servertest.Writing(servertest.Master), ID: acl.ManagementID,
	}, fault.Invalid, "builtin global-management")
}

// TestInitialTokenInTime checks that a client which uses the initial management token as soon
// as there is a leader waits for that token, while other secrets are refused at once.
func TestInitialTokenInTime(t *testing.T) {
	s, _ := servertest.OpenAs(t, true, 20*time.Second, func(c *backend.Config, _ *server.Deps) {
		c.ACL = backend.ACL{Enabled: true, InitialManagement: servertest.Master}
	})
	servertest.Denied(t, s, rpc.ACLTokenList, &rpc.ACLTokenListRequest{ReadOptions: servertest.Asking("another")}, fault.Denied, "must be bootstrapped")
	listed := make(chan error)
	go func() {
		_, err := rpc.Call(t.Context(), s, rpc.ACLTokenList, &rpc.ACLTokenListRequest{ReadOptions: servertest.Asking(servertest.Master)})
		listed <- err
	}()
	s.ACLs.BootstrapACL(t.Context())
	if err := <-listed; err != nil {
		t.Errorf("the initial management token was refused: %v", err)
	}
}

func TestBootstrapOnceAndAgain(t *testing.T) {
	reset := uint64(0)
	s, st := servertest.OpenWithACLs(t, func(c *backend.Config) {
		c.ACL.InitialManagement = ""
		c.ACL.TakeReset = func() uint64 { return reset }
	})
	first := servertest.Do(t, s, rpc.ACLBootstrap, &rpc.ACLBootstrapRequest{}).Token
	if first.SecretID == "" || first.Policies[0].Name != acl.ManagementName {
		t.Errorf("first: %+v", first)
	}
	servertest.Denied(t, s, rpc.ACLBootstrap, &rpc.ACLBootstrapRequest{}, fault.Denied, "reset index")
	reset = st.State().ACLs(nil).Bootstrapped()
	second := servertest.Do(t, s, rpc.ACLBootstrap, &rpc.ACLBootstrapRequest{Secret: servertest.Master}).Token
	if second.SecretID != servertest.Master || second.AccessorID == first.AccessorID {
		t.Errorf("second: %+v", second)
	}
	servertest.Denied(t, s, rpc.ACLBootstrap, &rpc.ACLBootstrapRequest{}, fault.Denied, "reset index") // the same index serves once
}

func TestRefusals(t *testing.T) {
	s, _ := servertest.OpenWithACLs(t, func(*backend.Config) {})
	reader := servertest.Policy(t, s, "reader", `acl = "read"`)
	token := servertest.Do(t, s, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{
		ACLWrite: servertest.Writing(servertest.Master), Set: acl.Token{Policies: []acl.Link{{Name: "reader"}}},
	}).Token
	anonymous := "anonymous token lacks permission 'acl:read'. The anonymous token is used implicitly when a request does not specify a token."
	servertest.Denied(t, s, rpc.ACLTokenList, &rpc.ACLTokenListRequest{}, fault.Denied, anonymous)
	servertest.Denied(t, s, rpc.ACLRoleList, &rpc.ACLListRequest{}, fault.Denied, anonymous)
	servertest.Denied(t, s, rpc.ACLPermitted, &rpc.ACLPermittedRequest{Access: acl.Read}, fault.Denied, anonymous)
	servertest.Denied(t, s, rpc.ACLTokenList, &rpc.ACLTokenListRequest{ReadOptions: servertest.Asking("nobody's")}, fault.Denied, "ACL not found")
	servertest.Denied(t, s, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: servertest.Writing(token.SecretID)}, fault.Denied,
		"token with AccessorID '"+token.AccessorID+"' lacks permission 'acl:write'")
	servertest.Denied(t, s, rpc.ACLTokenGet, &rpc.ACLTokenGetRequest{}, fault.Denied, "token does not exist: ACL not found")
	for _, x := range servertest.Do(t, s, rpc.ACLTokenList, &rpc.ACLTokenListRequest{ReadOptions: servertest.Asking(token.SecretID)}).Tokens {
		if x.SecretID != "<hidden>" {
			t.Errorf("a token with read permission sees the secret of %s", x.AccessorID)
		}
	}
	if own := servertest.Do(t, s, rpc.ACLTokenGet, &rpc.ACLTokenGetRequest{ReadOptions: servertest.Asking(token.SecretID)}); own.Token.SecretID != token.SecretID {
		t.Error("the token cannot read itself")
	}
	servertest.Do(t, s, rpc.ACLPolicyDelete, &rpc.ACLDeleteRequest{ACLWrite: servertest.Writing(servertest.Master), ID: reader.ID})
	servertest.Denied(t, s, rpc.ACLTokenList, &rpc.ACLTokenListRequest{ReadOptions: servertest.Asking(token.SecretID)},
		fault.Denied, "lacks permission 'acl:read'")
	left := servertest.Do(t, s, rpc.ACLTokenGet,
		&rpc.ACLTokenGetRequest{ReadOptions: servertest.Asking(servertest.Master), Accessor: token.AccessorID})
	if len(left.Token.Policies) != 0 {
		t.Errorf("a link to a deleted policy is returned: %+v", left.Token.Policies)
	}
	servertest.Do(t, s, rpc.ACLTokenDelete, &rpc.ACLDeleteRequest{ACLWrite: servertest.Writing(servertest.Master), ID: token.AccessorID})
	servertest.Denied(t, s, rpc.ACLTokenList, &rpc.ACLTokenListRequest{ReadOptions: servertest.Asking(token.SecretID)}, fault.Denied, "ACL not found")
}

// TestTokenRevokedDuringBlockingQuery checks that a blocking query returns with an error when
// its token loses its rights.
func TestTokenRevokedDuringBlockingQuery(t *testing.T) {
	s, _ := servertest.OpenWithACLs(t, func(*backend.Config) {})
	servertest.Policy(t, s, "reader", `acl = "read"`)
	token := servertest.Do(t, s, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{
		ACLWrite: servertest.Writing(servertest.Master), Set: acl.Token{Policies: []acl.Link{{Name: "reader"}}},
	}).Token
	in := &rpc.ACLListRequest{ReadOptions: servertest.Asking(token.SecretID)}
	in.MinIndex = servertest.Do(t, s, rpc.ACLPolicyList, in).Index
	ended := make(chan error, 1)
	go func() {
		_, err := rpc.Call(t.Context(), s, rpc.ACLPolicyList, in)
		ended <- err
	}()
	servertest.Do(t, s, rpc.ACLTokenDelete, &rpc.ACLDeleteRequest{ACLWrite: servertest.Writing(servertest.Master), ID: token.AccessorID})
	if err := <-ended; !errors.Is(err, fault.Denied) {
		t.Errorf("it ended with %v", err)
	}
}

func TestTokenRules(t *testing.T) {
	s, _ := servertest.OpenWithACLs(t, func(*backend.Config) {})
	servertest.Policy(t, s, "p", "")
	soon := time.Now().Add(time.Second)
	for text, in := range map[string]rpc.ACLTokenSetRequest{
		"SecretID - not a valid UUID":                      {Set: acl.Token{SecretID: "short"}},
		"AccessorID - not a valid UUID":                    {Set: acl.Token{AccessorID: "short"}},
		"SecretID is already in use":                       {Set: acl.Token{SecretID: servertest.Master}},
		"AccessorID is already in use":                     {Set: acl.Token{AccessorID: acl.AnonymousID}},
		`No such ACL policy with name "none"`:              {Set: acl.Token{Policies: []acl.Link{{Name: "none"}}}},
		`No such ACL role with name "none"`:                {Set: acl.Token{Roles: []acl.Link{{Name: "none"}}}},
		"cannot be less than 1m0s in the future (was 1s)":  {TTL: time.Second},
		"cannot be more than 24h0m0s in the future (was 4": {TTL: 48 * time.Hour},
		"cannot both be set":                               {TTL: time.Minute, Set: acl.Token{ExpirationTime: &soon}},
		"should be > 0":                                    {TTL: -1},
		"disallowed outside of Login":                      {Set: acl.Token{AuthMethod: "m"}},
		`Service identity "Bad Name" has an invalid name`:  {Set: acl.Token{ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "Bad Name"}}}},
		"Cannot find token":                                {Update: true, Set: acl.Token{AccessorID: "aaaaaaaa-0000-0000-0000-000000000000"}},
	} {
		in.ACLWrite = servertest.Writing(servertest.Master)
		_, err := rpc.Call(t.Context(), s, rpc.ACLTokenSet, &in)
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("%v, want %s", err, text)
		}
	}
	made := servertest.Do(t, s, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: servertest.Writing(servertest.Master), TTL: time.Hour, Set: acl.Token{
		Description: "d", Policies: []acl.Link{{Name: "p"}, {Name: "p"}}, Local: true,
		TemplatedPolicies: []acl.TemplatedPolicy{{TemplateName: "builtin/service", TemplateVariables: &acl.TemplateVariables{Name: "api"}}},
	}}).Token
	if len(made.Policies) != 1 || !made.ExpirationTime.Equal(made.CreateTime.Add(time.Hour)) || made.TemplatedPolicies[0].TemplateID == "" {
		t.Errorf("made: %+v", made)
	}
	for text, set := range map[string]acl.Token{
		"SecretID is not permitted": {SecretID: servertest.Master, Local: true},
		"toggle local mode":         {},
		"change expiration time":    {Local: true, ExpirationTime: &soon},
	} {
		set.AccessorID = made.AccessorID
		servertest.Denied(t, s, rpc.ACLTokenSet,
			&rpc.ACLTokenSetRequest{ACLWrite: servertest.Writing(servertest.Master), Set: set, Update: true}, fault.Invalid, text)
	}
	changed := servertest.Do(t, s, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: servertest.Writing(servertest.Master), Update: true,
		Set: acl.Token{AccessorID: made.AccessorID, Description: "e", Local: true}}).Token
	if changed.SecretID != made.SecretID || changed.Description != "e" || len(changed.Policies) != 0 ||
		changed.CreateIndex != made.CreateIndex || changed.ExpirationTime == nil {
		t.Errorf("changed: %+v", changed)
	}
	twin := servertest.Do(t, s, rpc.ACLTokenClone,
		&rpc.ACLTokenCloneRequest{ACLWrite: servertest.Writing(servertest.Master), Accessor: made.AccessorID, Description: "twin"}).Token
	if twin.SecretID == made.SecretID || twin.AccessorID == made.AccessorID || twin.Description != "twin" || !twin.Local {
		t.Errorf("twin: %+v", twin)
	}
}

func TestPoliciesAndRoles(t *testing.T) {
	s, _ := servertest.OpenWithACLs(t, func(*backend.Config) {})
	p := servertest.Policy(t, s, "p", `key_prefix "" { policy = "read" }`)
	for text, set := range map[string]acl.Policy{
		`A Policy with Name "p" already exists`: {Name: "p"},
		"no Name is set":                        {},
		"invalid Name":                          {Name: "a b"},
		"Failed to parse ACL rules: ":           {Name: "q", Rules: "key {"},
		"cannot find policy":                    {Name: "q", ID: "aaaaaaaa-0000-0000-0000-000000000000"},
		"is not permitted":                      {Name: acl.ManagementName, ID: acl.ManagementID, Rules: `acl = "deny"`},
		"reserved for builtin policies":         {Name: "builtin/mine"},
	} {
		_, err := rpc.Call(t.Context(), s, rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: servertest.Writing(servertest.Master), Set: set})
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("%v, want %s", err, text)
		}
	}
	r := servertest.Do(t, s, rpc.ACLRoleSet, &rpc.ACLRoleSetRequest{
		ACLWrite: servertest.Writing(servertest.Master), Set: acl.Role{Name: "r", Policies: []acl.Link{{ID: p.ID}}},
	}).Role
	servertest.Do(t, s, rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{
		ACLWrite: servertest.Writing(servertest.Master), Set: acl.Policy{ID: p.ID, Name: "renamed", Rules: p.Rules},
	})
	seen := servertest.Do(t, s, rpc.ACLRoleGet, &rpc.ACLGetRequest{ReadOptions: servertest.Asking(servertest.Master), Name: "R"}).Role
	if seen.ID != r.ID || seen.Policies[0].Name != "renamed" {
		t.Errorf("role: %+v", seen)
	}
	of := servertest.Do(t, s, rpc.ACLRoleList,
		&rpc.ACLListRequest{ReadOptions: servertest.Asking(servertest.Master), Policy: acl.ManagementID}).Roles
	if len(of) != 0 {
		t.Errorf("roles of another policy: %+v", of)
	}
	token := servertest.Do(t, s, rpc.ACLTokenSet,
		&rpc.ACLTokenSetRequest{ACLWrite: servertest.Writing(servertest.Master), Set: acl.Token{Roles: []acl.Link{{Name: "r"}},
			ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "web"}}}}).Token
	got := servertest.Do(t, s, rpc.ACLTokenGet, &rpc.ACLTokenGetRequest{ReadOptions: servertest.Asking(token.SecretID), Expanded: true})
	if len(got.Expanded.Policies) != 2 || len(got.Expanded.Roles) != 1 {
		t.Errorf("expanded: %+v", got.Expanded)
	}
	for name, in := range map[string]*rpc.ACLTokenListRequest{
		"role": {Role: r.ID}, "service": {ServiceName: "web"},
	} {
		in.ReadOptions = servertest.Asking(servertest.Master)
		if list := servertest.Do(t, s, rpc.ACLTokenList, in).Tokens; len(list) != 1 || list[0].AccessorID != token.AccessorID {
			t.Errorf("by %s: %+v", name, list)
		}
	}
	servertest.Do(t, s, rpc.ACLPermitted, &rpc.ACLPermittedRequest{Target: servertest.By(token.SecretID), Resource: acl.Key, Name: "x", Access: acl.Read})
	servertest.Denied(t, s, rpc.ACLPermitted,
		&rpc.ACLPermittedRequest{Target: servertest.By(token.SecretID), Resource: acl.Service, Name: "db", Access: acl.Write},
		fault.Denied, `lacks permission 'service:write' on "db"`)
	servertest.Do(t, s, rpc.ACLRoleDelete, &rpc.ACLDeleteRequest{ACLWrite: servertest.Writing(servertest.Master), ID: r.ID})
	servertest.Denied(t, s, rpc.ACLPermitted,
		&rpc.ACLPermittedRequest{Target: servertest.By(token.SecretID), Resource: acl.Key, Name: "x", Access: acl.Read}, fault.Denied, "key:read")
	servertest.Denied(t, s, rpc.ACLRoleDelete, &rpc.ACLDeleteRequest{ACLWrite: servertest.Writing(servertest.Master), ID: r.ID},
		fault.NotFound, "Cannot find role to delete")
}

// TestTokenExpires checks that a token stops working when it expires, and is deleted soon
// after.
func TestTokenExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, st := servertest.OpenWithACLs(t, func(*backend.Config) {})
		token := servertest.Do(t, s, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: servertest.Writing(servertest.Master), TTL: time.Minute}).Token
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { defer close(ended); s.ACLs.ReapTokens(ctx) }()
		time.Sleep(58 * time.Second)
		servertest.Do(t, s, rpc.ACLTokenGet, &rpc.ACLTokenGetRequest{ReadOptions: servertest.Asking(token.SecretID)})
		time.Sleep(2 * time.Second)
		servertest.Denied(t, s, rpc.ACLTokenGet, &rpc.ACLTokenGetRequest{ReadOptions: servertest.Asking(token.SecretID)}, fault.Denied, "ACL not found")
		time.Sleep(time.Minute)
		if st.State().ACLs(nil).Token(token.AccessorID) != nil {
			t.Error("it is still there")
		}
		cancel()
		<-ended
	})
}

func TestACLsOff(t *testing.T) {
	s, st := servertest.Open(t, true, 20*time.Second)
	servertest.Denied(t, s, rpc.ACLBootstrap, &rpc.ACLBootstrapRequest{}, fault.Denied, "ACL support disabled")
	servertest.Denied(t, s, rpc.ACLTokenGet, &rpc.ACLTokenGetRequest{}, fault.Denied, "ACL support disabled")
	servertest.Denied(t, s, rpc.ACLPolicyList, &rpc.ACLListRequest{}, fault.Denied, "ACL support disabled")
	before := st.State().Index()
	s.ACLs.BootstrapACL(t.Context())
	s.ACLs.ReapTokens(t.Context())
	if st.State().Index() != before {
		t.Error("something was written")
	}
}

// TestACLsOfPrimary checks that a secondary datacenter forwards changes of global ACLs to the
// primary, and performs those of local ones.
func TestACLsOfPrimary(t *testing.T) {
	primary, _ := servertest.OpenWithACLs(t, func(*backend.Config) {})
	s, st := servertest.OpenAs(t, true, 20*time.Second, func(c *backend.Config, d *server.Deps) {
		c.Datacenter, c.PrimaryDatacenter, d.Remote = "dc2", "dc1", primary
		c.ACL = backend.ACL{Enabled: true, InitialManagement: servertest.Master}
	})
	s.ACLs.BootstrapACL(t.Context())
	p := servertest.Policy(t, s, "p", "")
	if servertest.Do(t, primary, rpc.ACLPolicyGet, &rpc.ACLGetRequest{ReadOptions: servertest.Asking(servertest.Master), ID: p.ID}).Policy == nil ||
		st.State().ACLs(nil).FindPolicy(p.ID) != nil {
		t.Error("the policy was written in the wrong datacenter")
	}
	servertest.Denied(t, s, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{
		ACLWrite: rpc.ACLWrite{Target: servertest.By(servertest.Master), ForwardFlag: rpc.ForwardFlag{Forwarded: true}},
	}, fault.Invalid, "primary_datacenter")
}
