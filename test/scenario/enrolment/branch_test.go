package enrolment_test

import (
	"encoding/base64"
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
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

func readsOfPrinter() []string {
	return []string{"health/service/print", "health/node/printer", "health/checks/print", "health/state/any", "catalog/service/print",
		"catalog/nodes", "internal/ui/node/printer"}
}

func failoverQuery(name, service, datacenter, token string) string {
	return fmt.Sprintf(`{"Name": %q, "Token": %q, "Service": {"Service": %q, "Failover": {"Datacenters": [%q]}}}`,
		name, token, service, datacenter)
}

func TestMachineBorrowsDNSToken(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Enrol("ams-c", trust.Client, "ams")
		f.Insist("fra1", "PUT /v1/catalog/register", lab.GuardedPrinter)
		f.Insist("ams1", "POST /v1/query", failoverQuery("print", "print", "fra", ""))
		f.WantNode("ams-c", "fra1", "fra")
		own := f.Identity("ams-c").Secrets()
		wantText(f, "ams-c", own.DNS, "GET /v1/query/print/execute", "10.8.0.1")
		wantText(f, "ams-c", own.ReadOnly, "GET /v1/internal/dns/explain?name=print.service.fra.consul", "10.8.0.1")
		for _, path := range readsOfPrinter() {
			if reply := wantText(f, "ams-c", own.ReadOnly, "GET /v1/"+path+"?dc=fra", "printer"); strings.Contains(reply, lab.CheckPassword) {
				f.T.Errorf("%s shows the definition of a check", path)
			}
		}
		wantText(f, "ams-c", f.Root, "GET /v1/health/node/printer?dc=fra", lab.CheckPassword)
		f.WantDenied("ams-c", own.DNS, "GET /v1/health/node/printer?dc=fra&filter=Definition.Body==a", "", "cannot use a filter")
		f.WantDenied("ams-c", own.DNS, "GET /v1/query?dc=fra", "", "ACL not found")
		f.Insist("ams1", "PUT /v1/acl/token/"+own.Digests().Agent, `{"Local": true, "NodeIdentities": [{"NodeName": "ams-c", "Datacenter": "ams"}]}`)
		for _, token := range []string{own.Agent, f.CreateToken("ams", `"Local": true, `+lab.NamesRights).SecretID} {
			f.WantDenied("ams-c", token, "GET /v1/catalog/nodes?dc=fra", "", "ACL not found")
		}
	})
}

// federationIsHealthy holds if "federation status" reports nothing at a machine.
func federationIsHealthy(f *lab.Fleet, key string) lab.Look {
	token := f.Identity(key).Secrets().ReadOnly
	return func() error {
		status, err := rpc.Call(f.T.Context(), f.Nodes[key].Caller, rpc.FederationOverview,
			&rpc.FederationOverviewRequest{Target: rpc.Target{Token: token}})
		if err == nil && len(status.Problems)+len(status.Notes) > 0 {
			return fmt.Errorf("%+v", status)
		}
		return err
	}
}

// wantNoFaults checks what doctor and "federation status" read at a machine, and that the machine logs no further warnings.
func wantNoFaults(f *lab.Fleet, key string) {
	f.T.Helper()
	f.Retry("no faults at "+key, federationIsHealthy(f, key))
	review, err := f.Nodes[key].Guard.Review(f.T.Context())
	harness.Must(f.T, err)
	for _, use := range review.Duties {
		if len(use.Lacks) > 0 {
			f.T.Errorf("the token of %s for %s lacks %v", key, use.What, use.Lacks)
		}
	}
	f.Nodes[key].Logs.TakeAll()
	f.Consistently(70*time.Second, "no warnings", func() error {
		for _, entry := range f.Nodes[key].Logs.TakeAll() {
			if entry.Level >= zap.WarnLevel {
				return fmt.Errorf("%s logs %q: %v", key, entry.Message, entry.ContextMap())
			}
		}
		return nil
	})
}

func TestBranchResolvesAndIsManaged(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Enrol("shop1", trust.NewBranch, "shop")
		f.Enrol("shop2", trust.Server, "shop")
		f.Enrol("shop-c", trust.Client, "shop")
		f.Enrol("kiosk1", trust.NewBranch, "kiosk")
		f.Insist("fra1", "PUT /v1/agent/service/register", `{"Name": "web"}`)
		for at := range f.Nodes {
			for machine, datacenter := range map[string]string{"fra1": "fra", "ams1": "ams", "shop-c": "shop", "kiosk1": "kiosk"} {
				f.WantWeb(at, machine, datacenter)
				wantText(f, at, f.Identity(at).Secrets().ReadOnly, "GET /v1/health/service/web?dc="+datacenter, machine)
			}
		}
		own := f.Identity("shop-c")
		f.Insist("fra1", "PUT /v1/dns/zones/example.org", "")
		wantText(f, "shop-c", own.Secrets().ReadOnly, "GET /v1/dns/zones", "example.org")
		wantNoFaults(f, "shop1")
		for at, token := range map[string]string{"shop-c": f.Root, "fra1": f.Identity("fra1").Secrets().ReadOnly} {
			if reply := wantText(f, at, token, "GET /v1/internal/dns/unanswered", ""); strings.Contains(reply, "datacenter ams") {
				f.T.Errorf("doctor at %s would report %s", at, reply)
			}
		}

		for _, line := range []string{"PUT /v1/kv/a", "GET /v1/kv/a", "GET /v1/session/list", "GET /v1/operator/raft/configuration",
			"GET /v1/operator/federation/status", "GET /v1/acl/tokens"} {
			f.Insist("ams1", line+"?dc=shop", "")
		}
		f.Insist("ams1", "PUT /v1/enrolment/cancel/"+f.Invite("ams1", rpc.InviteRequest{Target: rpc.Target{Datacenter: "shop"}}).ID()+"?dc=shop", "")
		reader := f.CreateToken("fra", lab.NamesRights)
		wantText(f, "fra1", reader.SecretID, "GET /v1/catalog/nodes?dc=shop", "shop-c")
		f.WantDenied("fra1", reader.SecretID, "PUT /v1/kv/a?dc=shop", "", reader.AccessorID)
		f.Insist("fra1", "DELETE /v1/acl/token/"+reader.AccessorID, "")
		f.WantDenied("fra1", reader.SecretID, "GET /v1/catalog/nodes?dc=shop", "", "ACL not found")

		local := f.CreateToken("shop", `"Local": true, `+lab.NamesRights)
		f.Eventually(time.Second, "both servers have the token", func() error {
			for _, key := range []string{"shop1", "shop2"} {
				if f.Nodes[key].Store.State().ACLs(nil).Token(local.AccessorID) == nil {
					return fmt.Errorf("%s lacks it", key)
				}
			}
			return nil
		})
		for _, stranger := range []string{"", local.SecretID} {
			f.WantDenied("shop-c", stranger, "GET /v1/catalog/nodes?dc=fra", "", "may read all services and nodes")
			f.WantDenied("shop-c", stranger, "GET /v1/acl/policies?dc=fra", "", "shop is a branch")
		}
		f.WantDenied("shop-c", f.Root, "PUT /v1/kv/a?dc=fra", "", "shop is a branch")
		f.Insist("ams1", "PUT /v1/acl/token/"+own.Self.Accessors.Agent+"?dc=shop",
			fmt.Sprintf(`{"Local": true, "SecretID": %q, "Policies": [{"Name": "global-management"}]}`, own.Secrets().Agent))
		wantText(f, "shop-c", own.Secrets().Agent, "PUT /v1/kv/b", "true")

		alias := acl.Alias(trust.AccessorOf(f.Identity("fra1").Self.ID()), f.Root, own.Self.Site.ID)
		for at := range f.Nodes {
			f.WantDenied(at, alias, "PUT /v1/kv/a", "", "ACL not found")
		}

		f.Net.Cut(f.Nodes["shop2"].IP, f.Nodes["fra1"].IP)
		time.Sleep(15 * time.Second) // the cut outlasts the timeout of the link
		f.WantNode("shop2", "fra1", "fra")
		f.Insist("fra1", "PUT /v1/enrolment/revoke?dc=shop", `{"Node": "shop-c"}`)
		f.WantAddress("kiosk1", "web.service.shop.consul.", "shop-c", false)
	})
}

func TestBranchRestartsWhileCutOff(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("shop1", trust.NewBranch, "shop")
		f.Enrol("shop-c", trust.Client, "shop")
		f.WantNode("shop-c", "fra1", "fra")
		server, client, own := f.Nodes["shop1"], f.Nodes["shop-c"], f.Identity("shop-c").Secrets()
		wantText(f, "shop-c", own.ReadOnly, "GET /v1/catalog/nodes", "shop1") // this token needs a replicated policy
		f.Net.Cut(server.IP, f.Nodes["fra1"].IP)
		harness.Must(f.T, f.Stop(client), f.Stop(server), f.Start(server), f.Start(client))
		f.WantWeb("shop-c", "shop1", "shop")
		_, err := f.Request("shop-c", own.Agent, "PUT /v1/agent/service/register", `{"Name": "web", "ID": "while-cut-off"}`)
		harness.Must(f.T, err)
		wantText(f, "shop-c", own.ReadOnly, "GET /v1/catalog/service/web", "while-cut-off")
		f.Consistently(time.Minute, "during the cut", every(time.Second, remembers(f, "shop-c", "fra1.node.fra.consul.", "fra1")))
		_, stale := f.Resolve("shop-c", "fra1.node.fra.consul.")
		f.WantRefusal(stale, f.Nodes["fra1"].IP)
		f.Net.HealAll()
		f.WantNode("shop-c", "fra1", "fra")
		f.WantWeb("fra1", "shop-c", "shop")
	})
}

func TestBranchFollowsItsHub(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Enrol("ams2", trust.Server, "ams") // has no link with the branch
		enrolBranch(f, "shop1", "shop", f.Nodes["ams1"].IP, func(*trust.Identity) {})
		follows := func(primary string) {
			f.T.Helper()
			f.Insist("ams1", "PUT /v1/acl/policy", `{"Name": "written-in-`+primary+`"}`)
			wantText(f, "ams2", f.Root, "GET /v1/acl/policies?dc=shop", "written-in-"+primary)
			if got := f.Nodes["shop1"].Primary(); got != primary {
				f.T.Fatalf("the primary of the branch is %s, want %s", got, primary)
			}
		}
		f.WantWeb("fra1", "shop1", "shop")
		f.WantNode("shop1", "fra1", "fra")
		wantText(f, "fra1", f.Root, "GET /v1/acl/policies?dc=shop", "enrolled-read-only")
		_, err := f.Request("shop1", f.Root, "PUT /v1/operator/federation/promote", `{"Force": true}`)
		f.WantRefusal(err, "because it is a branch")

		harness.Must(f.T, f.Stop(f.Nodes["fra1"]), f.Stop(f.Nodes["shop1"]), f.Start(f.Nodes["shop1"]))
		f.Insist("ams2", "PUT /v1/kv/a?dc=shop", "")
		f.WantWeb("ams2", "shop1", "shop")
		if outcome := f.Insist("ams1", "PUT /v1/operator/federation/promote", ""); strings.Contains(outcome, "shop") {
			f.T.Errorf("the branch has had a say in the promotion: %s", outcome)
		}
		follows("ams")

		harness.Must(f.T, f.Start(f.Nodes["fra1"]))
		wantText(f, "fra1", f.Root, "GET /v1/acl/policies", "written-in-ams")
		f.Insist("fra1", "PUT /v1/operator/federation/promote", `{"Handover": true}`)
		follows("fra")
		f.Net.HealAll()
		wantNoFaults(f, "shop1")
	})
}

func TestStolenBranchHasNoSecrets(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		const proxy, tsig = "10.9.0.9", "c2VjcmV0LW9mLWEtVFNJRy1rZXktMDEyMzQ1Njc4OTA="
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Enrol("fra-c", trust.Client, "fra")
		var received recorder
		enrolBranch(f, "shop1", "shop", proxy, func(id *trust.Identity) { record(f, &received, proxy, id) })
		own, client, ofQuery := f.Identity("shop1"), f.Identity("fra-c"), f.CreateToken("fra", lab.NamesRights).SecretID
		private := string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: client.Key}))
		f.Insist("fra1", "PUT /v1/config", fmt.Sprintf(`{"Kind": "inline-certificate", "Name": "gateway", "Certificate": %q, "PrivateKey": %q}`,
			pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: client.Chain[0]}), private))
		f.Insist("fra1", "PUT /v1/config", `{"Kind": "service-defaults", "Name": "replicated"}`)
		f.Insist("fra1", "PUT /v1/dns/zones/example.org", "")
		f.Insist("fra1", "PUT /v1/dns/keys/updates", `{"Zone": "example.org", "Transfer": true, "Secret": "`+tsig+`"}`)
		f.Insist("fra1", "PUT /v1/catalog/register", lab.GuardedPrinter)
		f.Insist("fra1", "PUT /v1/catalog/register?dc=shop", `{"Node": "till", "Address": "10.8.0.2", "Service": {"Service": "till"}}`)
		f.Insist("fra1", "POST /v1/query?dc=shop", failoverQuery("print", "print", "fra", ""))
		wantText(f, "shop1", own.Secrets().DNS, "GET /v1/query/print/execute", "10.8.0.1")
		for _, path := range readsOfPrinter() {
			wantText(f, "shop1", own.Secrets().ReadOnly, "GET /v1/"+path+"?dc=fra", "printer")
		}
		for at, datacenter := range map[string]string{"fra-c": "fra", "ams1": "ams"} {
			f.WantWeb(at, "shop1", "shop")
			f.WantWeb("shop1", at, datacenter)
			f.Insist(at, "POST /v1/query", failoverQuery("till", "till", "shop", ofQuery))
			wantText(f, at, "", "GET /v1/query/till/execute", "10.8.0.2")
			wantText(f, at, f.Identity(at).Secrets().ReadOnly, "GET /v1/catalog/nodes?dc=shop", "till")
			for _, path := range []string{"operator/keyring", "operator/keyring?dc=shop", "operator/usage?global=true", "status/leader?dc=shop",
				"config/service-defaults/replicated?dc=shop", "dns/zones/example.org?dc=shop"} {
				f.Insist(at, "GET /v1/"+path, "")
			}
			f.Insist(at, "POST /v1/operator/keyring", `{"Key": "`+tsig+`"}`)
			f.Insist(at, "PUT /v1/kv/a?dc=shop", "a-value-for-the-branch")
			for line, body := range map[string]string{
				"POST /v1/operator/keyring": `{"Key": "` + tsig + `"}`,
				"PUT /v1/dns/keys/other":    `{"Zone": "example.org", "Transfer": true, "Secret": "` + tsig + `"}`,
				"POST /v1/query":            failoverQuery("other", "till", "fra", ofQuery),
				"PUT /v1/acl/token":         `{"Local": true, "SecretID": "` + ofQuery + `"}`,
				"GET /v1/snapshot":          "",
			} {
				f.WantDenied(at, f.Root, line+"?dc=shop", body, "shop is a branch")
			}
		}
		harness.Must(f.T, f.Stop(f.Nodes["shop1"]))

		secrets := []string{f.Root, ofQuery, tsig, lab.CheckPassword, strings.Split(private, "\n")[2]}
		for _, key := range []string{"fra1", "ams1", "fra-c"} {
			id := f.Identity(key)
			secrets = slices.Concat(secrets, id.Secrets().All(), id.Ledger.LAN.Keys, id.Ledger.WAN.Keys, []string{id.Ledger.Password()})
			for _, raw := range [][]byte{id.Key, id.Seed(), f.Identity("fra1").Ledger.RootKey} {
				secrets = append(secrets, base64.StdEncoding.EncodeToString(raw))
			}
		}
		for where, text := range map[string]string{"on its disk": disk(f, "shop1"), "on its connections": received.String()} {
			if !strings.Contains(text, "a-value-for-the-branch") {
				f.T.Errorf("the test cannot read what the branch has %s", where)
			}
			for _, secret := range secrets {
				raw, err := base64.StdEncoding.DecodeString(secret)
				if strings.Contains(text, secret) || (err == nil && strings.Contains(text, string(raw))) {
					f.T.Errorf("the branch has the secret %s %s", secret, where)
				}
			}
		}
	})
}

// TestStolenBranchChangesNothing assumes the worst: an administrator has typed the management token at the branch.
func TestStolenBranchChangesNothing(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Enrol("shop1", trust.NewBranch, "shop")
		f.WantWeb("ams1", "shop1", "shop")
		ctx, certificate, site, hub := f.T.Context(), f.Nodes["shop1"].TLS.InternalRPC, f.Identity("shop1").Self.Site, f.Identity("fra1")
		_, err := linkAs(f, certificate, "ams")
		f.WantRefusal(err, "not for server.ams.consul")
		conn, err := linkAs(f, certificate, "shop")
		harness.Must(f.T, err)

		for name, op := range rpc.All() {
			if !op.Idempotent || slices.Contains([]string{"ACL.TokenGet", "ACL.TokenList", "TSIG.List", "Key.List", "Pool.Keyring", "CA.Secondary",
				"Enrol.Admit", "Enrol.Revoke", "Raft.Pledge", "Zone.Update", "Object.List", "Query.List"}, name) {
				f.WantRefusal(conn.Call(ctx, name, rpc.WithToken(op.NewIn(), f.Root), op.NewOut()), "shop is a branch")
			}
		}
		_, err = rpc.Call(ctx, conn, rpc.KeyApply, &rpc.KeyApplyRequest{Target: rpc.Target{Datacenter: "ams", Token: f.Root}})
		f.WantRefusal(err, "shop is a branch")
		for _, name := range []string{rpc.SnapshotSave.Name, rpc.SnapshotRestore.Name} {
			stream, err := conn.Stream(ctx, name)
			harness.Must(f.T, err)
			_ = stream.Send(&rpc.Target{Token: f.Root}) // Recv has the error
			f.WantRefusal(errors.Join(stream.Recv(new(rpc.Empty)), stream.Close()), "shop is a branch")
		}

		accessor := trust.AccessorOf(hub.Self.ID())
		for token, valid := range map[string]bool{
			acl.Alias(accessor, f.Root, site.ID):                              true,
			acl.Alias(accessor, f.Root, "another site"):                       false,
			acl.Alias(accessor, "", site.ID):                                  false,
			acl.Alias(hub.Self.Accessors.Agent, hub.Secrets().Agent, site.ID): false,
		} {
			_, err := rpc.Call(ctx, conn, rpc.ACLResolve, &rpc.ACLResolveRequest{Target: rpc.Target{Token: token}})
			if (valid && err != nil) || (!valid && !errors.Is(err, fault.NotFound)) {
				f.T.Errorf("%s must be valid: %t; got the error %v", token, valid, err)
			}
		}

		// The branch can promote no datacenter, and no other caller can promote the branch.
		for promoted, caller := range map[string]rpc.Caller{"ams": conn, "shop": f.Nodes["ams1"].Caller} {
			p := promotion.Promotion{Generation: 1, Datacenter: promoted, Replaces: []string{"fra"}, Accessor: accessor}
			p.Proof = p.Sign(f.Root)
			out, err := rpc.Call(ctx, caller, rpc.PromotionExchange,
				&rpc.ExchangeRequest{Target: rpc.Target{Datacenter: "fra"}, History: promotion.History{p}})
			if err != nil || out.Primary != "fra" {
				f.T.Fatalf("the promotion of %s gives %+v and %v", promoted, out, err)
			}
		}

		f.Insist("ams1", "PUT /v1/enrolment/revoke", `{"Site": "shop"}`)
		revoked := time.Now()
		lockedOut := func() error {
			for _, key := range []string{"fra1", "ams1"} {
				if m, _ := f.Nodes[key].Pools.WAN().Member("shop1.shop"); m.Status == gossip.StatusAlive {
					return fmt.Errorf("%s still hears its gossip", key)
				}
			}
			if conn.Ping(ctx) == nil {
				return errors.New("its link is still open")
			}
			return nil
		}
		f.Eventually(time.Minute, "the revoked branch is locked out", lockedOut)
		f.Consistently(time.Minute-time.Since(revoked), "the revoked branch stays locked out", every(time.Second, lockedOut))
		_, err = linkAs(f, certificate, "shop")
		f.WantRefusal(err, "revoked")
	})
}
