package daemon_test

import (
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"consul.internal/acl"
	"consul.internal/gossip"
	"consul.internal/internal/fault"
	"consul.internal/model/promotion"
	"consul.internal/model/trust"
	"consul.internal/rpc"
)

const (
	checkPassword = "password-of-a-check"
	// guardedPrinter has a check whose definition is secret.
	guardedPrinter = `{"Node": "printer", "Address": "10.8.0.1", "Service": {"Service": "print"}, "Check": {"Name": "ready", "Status": "passing",
		"ServiceID": "print", "Definition": {"Header": {"Authorization": ["` + checkPassword + `"]}}}}`
	namesRights = `"TemplatedPolicies": [{"TemplateName": "builtin/dns"}]`
)

func readsOfPrinter() []string {
	return []string{"health/service/print", "health/node/printer", "health/checks/print", "health/state/any", "catalog/service/print",
		"catalog/nodes", "internal/ui/node/printer"}
}

func failoverQuery(name, service, datacenter, token string) string {
	return fmt.Sprintf(`{"Name": %q, "Token": %q, "Service": {"Service": %q, "Failover": {"Datacenters": [%q]}}}`, name, token, service, datacenter)
}

// createToken creates a token at fra1 with the given fields.
func (f *fleet) createToken(datacenter, fields string) (token struct{ AccessorID, SecretID string }) {
	f.t.Helper()
	mustSucceed(f.t, json.Unmarshal([]byte(f.must("fra1", "PUT /v1/acl/token?dc="+datacenter, "{"+fields+"}")), &token))
	return token
}

func TestMachineBorrowsDNSToken(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("ams1", trust.NewDatacenter, "ams")
		f.enrol("ams-c", trust.Client, "ams")
		f.must("fra1", "PUT /v1/catalog/register", guardedPrinter)
		f.must("ams1", "POST /v1/query", failoverQuery("print", "print", "fra", ""))
		f.wantNode("ams-c", "fra1", "fra")
		own := f.identity("ams-c").Secrets()
		f.wantText("ams-c", own.DNS, "GET /v1/query/print/execute", "10.8.0.1")
		f.wantText("ams-c", own.ReadOnly, "GET /v1/internal/dns/explain?name=print.service.fra.consul", "10.8.0.1")
		for _, path := range readsOfPrinter() {
			if reply := f.wantText("ams-c", own.ReadOnly, "GET /v1/"+path+"?dc=fra", "printer"); strings.Contains(reply, checkPassword) {
				f.t.Errorf("%s shows the definition of a check", path)
			}
		}
		f.wantText("ams-c", f.root, "GET /v1/health/node/printer?dc=fra", checkPassword)
		f.wantDenied("ams-c", own.DNS, "GET /v1/health/node/printer?dc=fra&filter=Definition.Body==a", "", "cannot use a filter")
		f.wantDenied("ams-c", own.DNS, "GET /v1/query?dc=fra", "", "ACL not found")
		f.must("ams1", "PUT /v1/acl/token/"+own.Digests().Agent, `{"Local": true, "NodeIdentities": [{"NodeName": "ams-c", "Datacenter": "ams"}]}`)
		for _, token := range []string{own.Agent, f.createToken("ams", `"Local": true, `+namesRights).SecretID} {
			f.wantDenied("ams-c", token, "GET /v1/catalog/nodes?dc=fra", "", "ACL not found")
		}
	})
}

// wantNoFaults checks what doctor and "federation status" read at a machine, and that the machine logs no further warnings.
func (f *fleet) wantNoFaults(key string) {
	f.t.Helper()
	token := f.identity(key).Secrets().ReadOnly
	f.eventually("no faults at "+key, func() error {
		status, err := rpc.Call(f.t.Context(), f.nodes[key].d.Caller(), rpc.FederationOverview,
			&rpc.FederationOverviewRequest{Target: rpc.Target{Token: token}})
		if err == nil && len(status.Problems)+len(status.Notes) > 0 {
			return fmt.Errorf("%+v", status)
		}
		return err
	})
	review, err := f.nodes[key].d.ReviewTokens(f.t.Context())
	mustSucceed(f.t, err)
	for _, use := range review.Duties {
		if len(use.Lacks) > 0 {
			f.t.Errorf("the token of %s for %s lacks %v", key, use.What, use.Lacks)
		}
	}
	f.nodes[key].logs.TakeAll()
	time.Sleep(70 * time.Second)
	for _, entry := range f.nodes[key].logs.All() {
		if entry.Level >= zap.WarnLevel {
			f.t.Errorf("%s logs %q: %v", key, entry.Message, entry.ContextMap())
		}
	}
}

func TestBranchResolvesAndIsManaged(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("ams1", trust.NewDatacenter, "ams")
		f.enrol("shop1", trust.NewBranch, "shop")
		f.enrol("shop2", trust.Server, "shop")
		f.enrol("shop-c", trust.Client, "shop")
		f.enrol("kiosk1", trust.NewBranch, "kiosk")
		f.must("fra1", "PUT /v1/agent/service/register", `{"Name": "web"}`)
		for at := range f.nodes {
			for machine, datacenter := range map[string]string{"fra1": "fra", "ams1": "ams", "shop-c": "shop", "kiosk1": "kiosk"} {
				f.wantWeb(at, machine, datacenter)
				f.wantText(at, f.identity(at).Secrets().ReadOnly, "GET /v1/health/service/web?dc="+datacenter, machine)
			}
		}
		own := f.identity("shop-c")
		f.must("fra1", "PUT /v1/dns/zones/example.org", "")
		f.wantText("shop-c", own.Secrets().ReadOnly, "GET /v1/dns/zones", "example.org")
		f.wantNoFaults("shop1")
		for at, token := range map[string]string{"shop-c": f.root, "fra1": f.identity("fra1").Secrets().ReadOnly} {
			if reply := f.wantText(at, token, "GET /v1/internal/dns/unanswered", ""); strings.Contains(reply, "datacenter ams") {
				f.t.Errorf("doctor at %s would report %s", at, reply)
			}
		}

		for _, line := range []string{"PUT /v1/kv/a", "GET /v1/kv/a", "GET /v1/session/list", "GET /v1/operator/raft/configuration",
			"GET /v1/operator/federation/status", "GET /v1/acl/tokens"} {
			f.must("ams1", line+"?dc=shop", "")
		}
		f.must("ams1", "PUT /v1/enrolment/cancel/"+f.invite("ams1", rpc.InviteRequest{Target: rpc.Target{Datacenter: "shop"}}).ID()+"?dc=shop", "")
		reader := f.createToken("fra", namesRights)
		f.wantText("fra1", reader.SecretID, "GET /v1/catalog/nodes?dc=shop", "shop-c")
		f.wantDenied("fra1", reader.SecretID, "PUT /v1/kv/a?dc=shop", "", reader.AccessorID)
		f.must("fra1", "DELETE /v1/acl/token/"+reader.AccessorID, "")
		f.wantDenied("fra1", reader.SecretID, "GET /v1/catalog/nodes?dc=shop", "", "ACL not found")

		local := f.createToken("shop", `"Local": true, `+namesRights)
		time.Sleep(time.Second) // until both servers have the token
		for _, stranger := range []string{"", local.SecretID} {
			f.wantDenied("shop-c", stranger, "GET /v1/catalog/nodes?dc=fra", "", "may read all services and nodes")
			f.wantDenied("shop-c", stranger, "GET /v1/acl/policies?dc=fra", "", "shop is a branch")
		}
		f.wantDenied("shop-c", f.root, "PUT /v1/kv/a?dc=fra", "", "shop is a branch")
		f.must("ams1", "PUT /v1/acl/token/"+own.Self.Accessors.Agent+"?dc=shop",
			fmt.Sprintf(`{"Local": true, "SecretID": %q, "Policies": [{"Name": "global-management"}]}`, own.Secrets().Agent))
		f.wantText("shop-c", own.Secrets().Agent, "PUT /v1/kv/b", "true")

		alias := acl.Alias(trust.AccessorOf(f.identity("fra1").Self.ID()), f.root, own.Self.Site.ID)
		for at := range f.nodes {
			f.wantDenied(at, alias, "PUT /v1/kv/a", "", "ACL not found")
		}

		f.net.Cut(f.nodes["shop2"].ip, f.nodes["fra1"].ip)
		time.Sleep(15 * time.Second)
		f.wantNode("shop2", "fra1", "fra")
		f.must("fra1", "PUT /v1/enrolment/revoke?dc=shop", `{"Node": "shop-c"}`)
		f.wantAddress("kiosk1", "web.service.shop.consul.", "shop-c", false)
	})
}

func TestBranchRestartsWhileCutOff(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("shop1", trust.NewBranch, "shop")
		f.enrol("shop-c", trust.Client, "shop")
		f.wantNode("shop-c", "fra1", "fra")
		server, client, own := f.nodes["shop1"], f.nodes["shop-c"], f.identity("shop-c").Secrets()
		f.wantText("shop-c", own.ReadOnly, "GET /v1/catalog/nodes", "shop1") // this token needs a replicated policy
		f.net.Cut(server.ip, f.nodes["fra1"].ip)
		mustSucceed(f.t, f.stop(client), f.stop(server), f.start(server), f.start(client))
		f.wantWeb("shop-c", "shop1", "shop")
		_, err := f.request("shop-c", own.Agent, "PUT /v1/agent/service/register", `{"Name": "web", "ID": "while-cut-off"}`)
		mustSucceed(f.t, err)
		f.wantText("shop-c", own.ReadOnly, "GET /v1/catalog/service/web", "while-cut-off")
		time.Sleep(time.Minute)
		_, stale := f.resolve("shop-c", "fra1.node.fra.consul.")
		f.wantRefusal(stale, f.nodes["fra1"].ip)
		f.net.HealAll()
		f.wantNode("shop-c", "fra1", "fra")
		f.wantWeb("fra1", "shop-c", "shop")
	})
}

func TestBranchFollowsItsHub(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("ams1", trust.NewDatacenter, "ams")
		f.enrol("ams2", trust.Server, "ams") // has no link with the branch
		f.enrolBranch("shop1", "shop", f.nodes["ams1"].ip, func(*trust.Identity) {})
		follows := func(primary string) {
			f.t.Helper()
			f.must("ams1", "PUT /v1/acl/policy", `{"Name": "written-in-`+primary+`"}`)
			f.wantText("ams2", f.root, "GET /v1/acl/policies?dc=shop", "written-in-"+primary)
			if got := f.nodes["shop1"].d.Primary(); got != primary {
				f.t.Fatalf("the primary of the branch is %s, want %s", got, primary)
			}
		}
		f.wantWeb("fra1", "shop1", "shop")
		f.wantNode("shop1", "fra1", "fra")
		f.wantText("fra1", f.root, "GET /v1/acl/policies?dc=shop", "enrolled-read-only")
		_, err := f.request("shop1", f.root, "PUT /v1/operator/federation/promote", `{"Force": true}`)
		f.wantRefusal(err, "because it is a branch")

		mustSucceed(f.t, f.stop(f.nodes["fra1"]), f.stop(f.nodes["shop1"]), f.start(f.nodes["shop1"]))
		f.must("ams2", "PUT /v1/kv/a?dc=shop", "")
		f.wantWeb("ams2", "shop1", "shop")
		if outcome := f.must("ams1", "PUT /v1/operator/federation/promote", ""); strings.Contains(outcome, "shop") {
			f.t.Errorf("the branch has had a say in the promotion: %s", outcome)
		}
		follows("ams")

		mustSucceed(f.t, f.start(f.nodes["fra1"]))
		f.wantText("fra1", f.root, "GET /v1/acl/policies", "written-in-ams")
		f.must("fra1", "PUT /v1/operator/federation/promote", `{"Handover": true}`)
		follows("fra")
		f.net.HealAll()
		f.wantNoFaults("shop1")
	})
}

func TestStolenBranchHasNoSecrets(t *testing.T) {
	withFleet(t, func(f *fleet) {
		const proxy, tsig = "10.9.0.9", "c2VjcmV0LW9mLWEtVFNJRy1rZXktMDEyMzQ1Njc4OTA="
		f.enrol("ams1", trust.NewDatacenter, "ams")
		f.enrol("fra-c", trust.Client, "fra")
		var received recorder
		f.enrolBranch("shop1", "shop", proxy, func(id *trust.Identity) { f.record(&received, proxy, id) })
		own, client, ofQuery := f.identity("shop1"), f.identity("fra-c"), f.createToken("fra", namesRights).SecretID
		private := string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: client.Key}))
		f.must("fra1", "PUT /v1/config", fmt.Sprintf(`{"Kind": "inline-certificate", "Name": "gateway", "Certificate": %q, "PrivateKey": %q}`,
			pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: client.Chain[0]}), private))
		f.must("fra1", "PUT /v1/config", `{"Kind": "service-defaults", "Name": "replicated"}`)
		f.must("fra1", "PUT /v1/dns/zones/example.org", "")
		f.must("fra1", "PUT /v1/dns/keys/updates", `{"Zone": "example.org", "Transfer": true, "Secret": "`+tsig+`"}`)
		f.must("fra1", "PUT /v1/catalog/register", guardedPrinter)
		f.must("fra1", "PUT /v1/catalog/register?dc=shop", `{"Node": "till", "Address": "10.8.0.2", "Service": {"Service": "till"}}`)
		f.must("fra1", "POST /v1/query?dc=shop", failoverQuery("print", "print", "fra", ""))
		f.wantText("shop1", own.Secrets().DNS, "GET /v1/query/print/execute", "10.8.0.1")
		for _, path := range readsOfPrinter() {
			f.wantText("shop1", own.Secrets().ReadOnly, "GET /v1/"+path+"?dc=fra", "printer")
		}
		for at, datacenter := range map[string]string{"fra-c": "fra", "ams1": "ams"} {
			f.wantWeb(at, "shop1", "shop")
			f.wantWeb("shop1", at, datacenter)
			f.must(at, "POST /v1/query", failoverQuery("till", "till", "shop", ofQuery))
			f.wantText(at, "", "GET /v1/query/till/execute", "10.8.0.2")
			f.wantText(at, f.identity(at).Secrets().ReadOnly, "GET /v1/catalog/nodes?dc=shop", "till")
			for _, path := range []string{"operator/keyring", "operator/keyring?dc=shop", "operator/usage?global=true", "status/leader?dc=shop",
				"config/service-defaults/replicated?dc=shop", "dns/zones/example.org?dc=shop"} {
				f.must(at, "GET /v1/"+path, "")
			}
			f.must(at, "POST /v1/operator/keyring", `{"Key": "`+tsig+`"}`)
			f.must(at, "PUT /v1/kv/a?dc=shop", "a-value-for-the-branch")
			for line, body := range map[string]string{
				"POST /v1/operator/keyring": `{"Key": "` + tsig + `"}`,
				"PUT /v1/dns/keys/other":    `{"Zone": "example.org", "Transfer": true, "Secret": "` + tsig + `"}`,
				"POST /v1/query":            failoverQuery("other", "till", "fra", ofQuery),
				"PUT /v1/acl/token":         `{"Local": true, "SecretID": "` + ofQuery + `"}`,
				"GET /v1/snapshot":          "",
			} {
				f.wantDenied(at, f.root, line+"?dc=shop", body, "shop is a branch")
			}
		}
		mustSucceed(f.t, f.stop(f.nodes["shop1"]))

		secrets := []string{f.root, ofQuery, tsig, checkPassword, strings.Split(private, "\n")[2]}
		for _, key := range []string{"fra1", "ams1", "fra-c"} {
			id := f.identity(key)
			secrets = slices.Concat(secrets, id.Secrets().All(), id.Ledger.LAN.Keys, id.Ledger.WAN.Keys, []string{id.Ledger.Password()})
			for _, raw := range [][]byte{id.Key, id.Seed(), f.identity("fra1").Ledger.RootKey} {
				secrets = append(secrets, base64.StdEncoding.EncodeToString(raw))
			}
		}
		for where, text := range map[string]string{"on its disk": f.disk("shop1"), "on its connections": received.String()} {
			if !strings.Contains(text, "a-value-for-the-branch") {
				f.t.Errorf("the test cannot read what the branch has %s", where)
			}
			for _, secret := range secrets {
				raw, err := base64.StdEncoding.DecodeString(secret)
				if strings.Contains(text, secret) || (err == nil && strings.Contains(text, string(raw))) {
					f.t.Errorf("the branch has the secret %s %s", secret, where)
				}
			}
		}
	})
}

// TestStolenBranchChangesNothing assumes the worst: an administrator has typed the management token at the branch.
func TestStolenBranchChangesNothing(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("ams1", trust.NewDatacenter, "ams")
		f.enrol("shop1", trust.NewBranch, "shop")
		f.wantWeb("ams1", "shop1", "shop")
		ctx, certificate, site, hub := f.t.Context(), f.nodes["shop1"].d.InternalTLS(), f.identity("shop1").Self.Site, f.identity("fra1")
		_, err := f.linkAs(certificate, "ams")
		f.wantRefusal(err, "not for server.ams.consul")
		conn, err := f.linkAs(certificate, "shop")
		mustSucceed(f.t, err)

		for name, op := range rpc.All() {
			if !op.Idempotent || slices.Contains([]string{"ACL.TokenGet", "ACL.TokenList", "TSIG.List", "Key.List", "Pool.Keyring", "CA.Secondary",
				"Enrol.Admit", "Enrol.Revoke", "Raft.Pledge", "Zone.Update", "Object.List", "Query.List"}, name) {
				f.wantRefusal(conn.Call(ctx, name, rpc.WithToken(op.NewIn(), f.root), op.NewOut()), "shop is a branch")
			}
		}
		_, err = rpc.Call(ctx, conn, rpc.KeyApply, &rpc.KeyApplyRequest{Target: rpc.Target{Datacenter: "ams", Token: f.root}})
		f.wantRefusal(err, "shop is a branch")
		for _, name := range []string{rpc.SnapshotSave.Name, rpc.SnapshotRestore.Name, rpc.ViewSubscribe.Name} {
			stream, err := conn.Stream(ctx, name)
			mustSucceed(f.t, err)
			_ = stream.Send(&rpc.Target{Token: f.root}) // Recv has the error
			f.wantRefusal(errors.Join(stream.Recv(new(rpc.Empty)), stream.Close()), "shop is a branch")
		}

		accessor := trust.AccessorOf(hub.Self.ID())
		for token, valid := range map[string]bool{
			acl.Alias(accessor, f.root, site.ID):                              true,
			acl.Alias(accessor, f.root, "another site"):                       false,
			acl.Alias(accessor, "", site.ID):                                  false,
			acl.Alias(hub.Self.Accessors.Agent, hub.Secrets().Agent, site.ID): false,
		} {
			_, err := rpc.Call(ctx, conn, rpc.ACLResolve, &rpc.ACLResolveRequest{Target: rpc.Target{Token: token}})
			if (valid && err != nil) || (!valid && !errors.Is(err, fault.NotFound)) {
				f.t.Errorf("%s must be valid: %t; got the error %v", token, valid, err)
			}
		}

		// The branch can promote no datacenter, and no other caller can promote the branch.
		for promoted, caller := range map[string]rpc.Caller{"ams": conn, "shop": f.nodes["ams1"].d.Caller()} {
			p := promotion.Promotion{Generation: 1, Datacenter: promoted, Replaces: []string{"fra"}, Accessor: accessor}
			p.Proof = p.Sign(f.root)
			out, err := rpc.Call(ctx, caller, rpc.PromotionExchange, &rpc.ExchangeRequest{Target: rpc.Target{Datacenter: "fra"}, History: promotion.History{p}})
			if err != nil || out.Primary != "fra" {
				f.t.Fatalf("the promotion of %s gives %+v and %v", promoted, out, err)
			}
		}

		f.must("ams1", "PUT /v1/enrolment/revoke", `{"Site": "shop"}`)
		time.Sleep(time.Minute)
		if conn.Ping(ctx) == nil {
			f.t.Error("the link of the revoked branch is still open")
		}
		_, err = f.linkAs(certificate, "shop")
		f.wantRefusal(err, "revoked")
		for _, key := range []string{"fra1", "ams1"} {
			for _, m := range f.nodes[key].d.WAN().Members() {
				if m.Name == "shop1.shop" && m.Status == gossip.StatusAlive {
					f.t.Errorf("%s still hears the gossip of the revoked branch", key)
				}
			}
		}
	})
}
