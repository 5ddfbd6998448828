package lookups_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/lookups"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

func TestRestartCrashAndDamage(t *testing.T) {
	withSites(t, "1s1 1c1", "", func(s *lab.Sites, o operator) {
		n := s.Nodes["1c1"]
		o.ask("1c1", "db.service")
		for _, stop := range []func(*lab.Node) error{s.Stop, s.Leave} {
			s.Must(stop(n), s.Start(n))
			time.Sleep(10 * time.Second)
			o.who("db", 0, "at 1 agent")
		}
		s.Down("1c1")
		o.who("db", 4, n.Name)
		s.Up("1c1")
		time.Sleep(10 * time.Second)
		o.who("db", 4, "at 1 agent", "may have lost lookups in a crash")
		time.Sleep(time.Minute)
		o.who("db", 0)
		s.Must(s.Stop(n), os.WriteFile(filepath.Join(n.Dir(), "lookups"), []byte("damaged"), 0o600), s.Start(n))
		time.Sleep(10 * time.Second)
		s.Expect("with a damaged file", "1c1", "db.service", "NOERROR 10.9.0.1")
		o.who("db", 4, "at 1 agent", "began to record")
	})
}

func TestCutOffAgentAndSilentDatacenter(t *testing.T) {
	withSites(t, "1s1 1c1 2s1", "", func(s *lab.Sites, o operator) {
		o.place("2s1", "far")
		o.send("1s1", `POST /v1/query {"Name":"t-","Template":{"Type":"name_prefix_match"},"Service":{"Service":"db","Near":"_ip"}}`)
		s.Sever("1c1", "1s1")
		o.who("far", 4, "No lookup of", "unknown "+s.Nodes["1c1"].Name)
		s.Expect("cut off", "1c1", "far.service.dc2 t-x.query", "SERVFAIL")
		s.Mend("1c1", "1s1")
		time.Sleep(40 * time.Second)
		o.who("far", 0, o.row("1c1", "this machine DNS far.service.dc2"))
		o.who("db", 4, "could not answer a query name")
		s.Down("2s1")
		o.who("db", 4, "unknown dc2 the datacenter has no leader, or does not answer")
	})
}

func TestRecordingIsOff(t *testing.T) {
	withSites(t, "1s1", `record_lookups = "off"`, func(s *lab.Sites, o operator) {
		o.ask("1s1", "db.service db.service")
		o.who("db", 4, `has record_lookups = "off"`)
		n := s.Nodes["1s1"]
		next, err := n.Load()
		s.Must(err)
		next.Lookups = lookups.Agents
		s.Must(n.Daemon.Reload(next))
		o.who("db", 4, "No lookup of", "began to record")
		time.Sleep(2 * time.Minute)
		o.ask("1s1", "db.service")
		o.who("db", 0, "at 1 agent")
	})
}

func TestRights(t *testing.T) {
	t.Parallel()
	lab.WithFleet(t, func(f *lab.Fleet) {
		o := operator{f.Cluster, "fra1", f.Root}
		f.Enrol("app1", trust.Client, "fra")
		f.Enrol("shop1", trust.NewBranch, "shop")
		o.place("fra1", "db vault")
		o.send("fra1", `PUT /v1/config {"Kind":"service-resolver","Name":"secret","Redirect":{"Service":"db"}}`)
		o.send("fra1", `PUT /v1/acl/policy {"Name":"narrow",
			"Rules":"operator = \"write\" service \"db\" { policy = \"read\" } node \"fra1\" { policy = \"read\" }"}`)
		narrow := operator{f.Cluster, "app1", f.CreateToken("fra", `"Policies":[{"Name":"narrow"}]`).SecretID}
		time.Sleep(2 * time.Minute)
		for _, at := range []string{"fra1", "app1", "shop1"} {
			o.ask(at, "db.service.fra secret.service.fra")
			for _, token := range []string{"", "wrong", narrow.token} {
				f.Nodes[at].Send(token, "GET /v1/health/service/vault?dc=fra")
				f.Nodes[at].Send(token, "GET /v1/catalog/service/vault?dc=fra")
			}
		}
		o.who("db", 0, "at 3 agents in 2 datacenters", "secret")
		o.who("vault", 0, "No lookup of")
		narrow.who("db", 4, "fra1 fra", "the token may not read", "shop refuses", "!app1", "!shop1", "!secret", "!consul")
		o.send("fra1", `PUT /v1/acl/policy {"Name":"nodes",
			"Rules":"operator = \"write\" service_prefix \"\" { policy = \"read\" } node \"fra1\" { policy = \"read\" }"}`)
		fewNodes := operator{f.Cluster, "fra1", f.CreateToken("fra", `"Policies":[{"Name":"nodes"}]`).SecretID}
		fewNodes.who("db", 4, "fra1 fra", "has something that matters here", "!app1")
		narrow.who("-unasked", 4, "!vault")
		narrow.who("vault", 1, "service:read")

		local := f.CreateToken("shop", `"Local":true,"Policies":[{"Name":"global-management"}]`).SecretID
		operator{f.Cluster, "shop1", local}.who("db", 4, "shop1 shop", "a branch may not ask", "!app1", "!fra1")

		secrets := f.Identity("app1").Secrets()
		asRoot := http.Header{trust.LocalSecretHeader: {f.Nodes["app1"].Root.Secret}, "X-Consul-Token": {secrets.ReadOnly}}
		if got := f.Nodes["app1"].Do("GET /v1/lookups?name=db", asRoot); got.Status != http.StatusForbidden {
			t.Errorf("root on a client agent gets %v, want a refusal", got)
		}
		for at, token := range map[string]string{"app1": secrets.ReadOnly, "shop1": f.Root} {
			ctx, caller, target := f.T.Context(), f.Nodes[at].Caller, rpc.Target{Datacenter: "fra", Token: token}
			inquiry := &rpc.InquiryRequest{Target: target, Question: rpc.Question{Lookups: new(lookups.Question)}}
			_, ask := rpc.Call(ctx, caller, rpc.LookupsAsk, &rpc.LookupsAskRequest{Target: target})
			_, site := rpc.Call(ctx, caller, rpc.LookupsSite, &rpc.LookupsSiteRequest{Target: target})
			_, datacenter := rpc.Call(ctx, caller, rpc.InquireDatacenter, inquiry)
			_, server := rpc.Call(ctx, caller, rpc.InquireServer, inquiry)
			for i, err := range []error{ask, site, datacenter, server} {
				if !errors.Is(err, fault.Denied) {
					t.Errorf("call %d from %s: got %v, want a refusal", i, at, err)
				}
			}
		}
	})
}

// TestFullTableOfAClient needs an answer far above the usual size of a frame.
func TestFullTableOfAClient(t *testing.T) {
	withSites(t, "1s1 1c1", "", func(s *lab.Sites, o operator) {
		o.ask("1c1", "db.service")
		for i := range lookups.MaxKeys {
			s.Nodes["1c1"].Lookups.Note(lookups.ByDNS, netip.IPv6Loopback(), lookups.NameOf(lookups.Node, "dc1", fmt.Sprint(i)).Hit(lookups.Found))
		}
		o.who("-unasked", 4, "had no room for a name", "!db ")
	})
}
