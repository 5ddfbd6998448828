//go:build interop

package migration

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"consul.internal/internal/client/consulhttp"
	"consul.internal/test/harness"
)

const (
	shopToken    = "5ec4e700-0000-4000-8000-000000000002"
	revokedToken = "5ec4e700-0000-4000-8000-000000000003"
	rdsAddress   = "192.0.2.7"
)

// steps is one migration. A shop on the machine web-1 keeps its settings in keys, and Patroni runs on two more machines.
type steps struct {
	lab
	old, next, web *machine
	one, two       *patroni
	revoked        string // accessor ID of revokedToken
}

// TestSteps takes the steps of the page. The shop and Patroni move at different times, and both write to the new cluster.
func TestSteps(t *testing.T) {
	withAndWithoutACLs(t, func(l lab) {
		s := &steps{lab: l}
		s.startOldCluster()
		s.next = l.newServer(nil)
		s.next.follow(l.block("dc1", s.old, true))
		s.next.shows("/v1/health/service/web?passing", s.web.addr)
		s.copyData()
		s.moveShop()
		s.movePatroni()
		s.copyAgain()
		s.next.retire("dc1", s.old)
		s.web.resolves("rds.service", rdsAddress)
		s.web.resolves("cart.service", s.web.addr)
		s.web.resolves("primary.orders.service", s.two.on.addr)
		s.web.resolves("consul.service", s.next.addr)
	})
}

func (s *steps) startOldCluster() {
	s.old = s.oldServer(nil)
	cartToken := ""
	if s.acls {
		s.old.token(patroniToken, "patroni", patroniRules)
		s.old.token(shopToken, "shop", `key_prefix "shop/" { policy = "write" }`)
		s.revoked = s.old.token(revokedToken, "contractor", `key_prefix "" { policy = "read" }`)
		cartToken = s.old.login()
	}
	s.one = startPatroni(s.oldClient("db-1", "dc1", s.old))
	s.web = s.oldClient("web-1", "dc1", s.old, "web")
	s.web.must(cartToken, http.MethodPut, "/v1/agent/service/register", `{"Name":"cart","Check":{"TTL":"1h"}}`)
	s.web.must(cartToken, http.MethodPut, "/v1/agent/check/pass/service:cart", "")
	for _, key := range []string{"color", "banner", "draft"} {
		s.web.must(shopToken, http.MethodPut, "/v1/kv/shop/"+key, "old")
	}
	for _, name := range []string{"rds", "retired"} {
		s.old.put("/v1/catalog/register", fmt.Sprintf(`{"Node":%q,"Address":%q,"Service":{"Service":%[1]q}}`, name, rdsAddress))
	}
	s.old.put("/v1/config", `{"Kind":"service-resolver","Name":"web","DefaultSubset":"v1","Subsets":{"v1":{"Filter":"Service.Meta.version == v1"}}}`)
	for source, action := range map[string]string{"*": "allow", "cart": "deny", "web": "allow"} {
		s.old.must(oldRoot, http.MethodPost, "/v1/connect/intentions",
			fmt.Sprintf(`{"SourceName":%q,"DestinationName":"orders","SourceType":"consul","Action":%q}`, source, action))
	}
	s.old.must(oldRoot, http.MethodPost, "/v1/query", `{"Name":"nearest","Service":{"Service":"web"}}`)
	s.one.becomes("primary")
	s.one.sql("create table t (v int primary key); insert into t values (1)", "")
	s.two = startPatroni(s.oldClient("db-2", "dc1", s.old))
	s.two.sql("select sum(v) from t", "1")
}

// copyData is step 3.
func (s *steps) copyData() {
	said := []string{`"service-resolver/web": its Meta gets affects-dns`, `skip: catalog "rds/rds"`, `skip: keys "service/orders/leader"`}
	s.next.migrate(s.old, "-dry-run", 0, append(said, `create: config-entries "service-intentions/orders"`, "nothing was written")...)
	harness.Await(s, "a copy without a difference", func() bool { // Patroni may write its position during a copy
		out, code := s.next.run(s.next.migrateArgs(s.old, ""))
		if code != 0 && !strings.Contains(out, `differs: keys "service/orders/`) {
			s.Fatalf("exit code %d: %s", code, out)
		}
		return code == 0
	})
	s.next.consul("intention check cart orders", 1, "Denied")
	s.next.consul("intention check other orders", 0, "Allowed")
	s.next.resolves("web.service", s.web.addr)
	s.next.shows("/v1/query/nearest/execute", s.web.addr)
	s.next.resolves("primary.orders.service", s.one.on.addr)

	s.next.resolves("retired.service", rdsAddress)
	s.old.put("/v1/catalog/deregister", `{"Node":"retired"}`)
	s.next.resolves("retired.service")
}

// moveShop moves the first program, also back and forth. It then writes to the new cluster, where a token is revoked.
func (s *steps) moveShop() {
	s.web.must(shopToken, http.MethodDelete, "/v1/kv/shop/draft", "")
	s.next.migrate(s.old, "-prefix=shop/ -prune", 0, `delete: keys "shop/draft"`)
	if s.acls {
		s.web.convert(s.next, 1, `does not know the tokens of check "service:cart", service "cart"`)
		s.next.migrate(s.old, "-only=tokens -login-tokens", 0, "becomes an ordinary token")
	}
	s.web.move(s.next)
	s.old.shows("/v1/health/service/cart?passing", "web-1-new-dc1")

	s.web.stop()
	s.web.startOld()
	s.old.shows("/v1/health/service/web?passing", `"Node":"web-1"`)
	s.web.stop()
	s.web.startNew()
	for _, at := range []*machine{s.old, s.web} {
		at.resolves("cart.service", s.web.addr)
		at.resolves("web.service", s.web.addr)
		at.resolves("primary.orders.service", s.one.on.addr)
	}

	s.web.must(shopToken, http.MethodPut, "/v1/kv/shop/color", "new")
	s.web.must(shopToken, http.MethodPut, "/v1/kv/shop/offer", "new")
	s.web.must(shopToken, http.MethodDelete, "/v1/kv/shop/banner", "")
	if s.acls {
		s.next.consul("acl token delete -accessor-id="+s.revoked, 0)
	}
}

// movePatroni moves the second program, which has gone on in the old cluster, and then has it switch over.
func (s *steps) movePatroni() {
	s.one.sql("insert into t values (2)", "")
	s.one.request(http.MethodPatch, "/config", `{"maximum_lag_on_failover":2000000}`)
	s.two.stop()
	s.one.stop()
	s.next.migrate(s.old, "-prefix=service/orders/ -prune", 0, `update: keys "service/orders/config"`)
	s.one.on.move(s.next, s.one.start)
	s.one.becomes("primary")
	s.two.on.move(s.next, s.two.start)
	s.two.becomes("replica")
	s.one.sql("insert into t values (3)", "")
	s.two.sql("select sum(v) from t", "6") // the replica streams again, so a switchover loses nothing
	s.old.resolves("primary.orders.service", s.one.on.addr)

	s.one.request(http.MethodPatch, "/config", `{"maximum_lag_on_failover":3000000}`)
	s.one.request(http.MethodPost, "/switchover", `{"leader":"db-1","candidate":"db-2"}`)
	s.two.becomes("primary")
	s.two.sql("insert into t values (4)", "")
	s.one.sql("select sum(v) from t", "10")
	s.old.resolves("primary.orders.service", s.two.on.addr)
	s.web.resolves("replica.orders.service", s.one.on.addr)
}

// copyAgain is the last copy of step 5. It must change nothing that the programs have written, and revive no token.
func (s *steps) copyAgain() {
	keys := func() string {
		return s.next.get("/v1/kv/shop/?recurse") + s.next.get("/v1/kv/service/orders/config") + s.next.get("/v1/kv/service/orders/history")
	}
	before := keys()
	said := []string{`conflict: keys "shop/color"`, `conflict: keys "shop/banner"`, `conflict: keys "service/orders/config"`}
	if s.acls {
		said = append(said, `conflict: tokens "`+s.revoked)
	}
	out := s.next.migrate(s.old, "", 2, said...)
	if after := keys(); after != before || regexp.MustCompile(`(create|update|delete|remove|blocked): |\[#`).MatchString(out) {
		s.Errorf("the last copy has written or failed: %s\nbefore: %s\nafter:  %s", out, before, after)
	}
	s.two.becomes("primary")
	if _, err := s.next.call(revokedToken, http.MethodGet, "/v1/kv/shop/color", ""); s.acls && consulhttp.Status(err).Code != http.StatusForbidden {
		s.Errorf("the revoked token gets %v", err)
	}
}

// TestLimitedSource copies from a Consul that hides keys without a sign, and that has a legacy token.
func TestLimitedSource(t *testing.T) {
	l := lab{t, true}
	old, next := l.oldServer(nil), l.newServer(nil)
	old.put("/v1/kv/app/color", "green")
	old.token(shopToken, "auditor", `acl = "read"`)
	next.migrate(old, "", 0, "no difference")

	l.write(next.dir+"/auditor.token", shopToken)
	next.migrate(old, "-source-token-file="+next.dir+"/auditor.token -only=keys -prune -force", 2, "nothing is pruned")
	next.consul("kv get app/color", 0, "green")

	old.put("/v1/acl/create", `{"Type":"client","Rules":"key \"\" { policy = \"read\" }"}`)
	harness.Await(t, "the legacy token", func() bool {
		out := next.migrate(old, "-only=tokens", 2)
		if strings.Contains(out, "is a legacy token") && strings.Contains(out, "management token") {
			t.Fatalf("a false line about rights: %s", out)
		}
		return strings.Contains(out, "is a legacy token")
	})
}
