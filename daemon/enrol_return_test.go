package daemon_test

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/httpapi/situation"
	"consul.internal/model/trust"
	"consul.internal/rpc"
)

// replaceServer enrols a server of fra, and then kills and revokes another one.
func (f *fleet) replaceServer(former, next string) {
	f.t.Helper()
	code, n := f.invite(former, rpc.InviteRequest{Role: trust.Server}), f.add(spec{key: next})
	e, err := f.apply(n.ip, next, code)
	mustSucceed(f.t, err)
	f.install(n, e)
	f.wantText(next, f.root, "GET /v1/status/peers", n.ip)
	f.must(next, "PUT /v1/enrolment/revoke", fmt.Sprintf(`{"Node": %q}`, former))
	mustSucceed(f.t, f.kill(f.nodes[former]))
	f.must(next, "PUT /v1/kv/replaced", former)
}

// restart stops an agent, lets edit change its identity, and starts it again.
func (f *fleet) restart(key string, edit func(*trust.Identity)) {
	f.t.Helper()
	mustSucceed(f.t, f.stop(f.nodes[key]))
	id := f.identity(key)
	edit(id)
	mustSucceed(f.t, identity.Save(f.identityDir(key), id), f.start(f.nodes[key]))
}

func TestBranchFollowsReplacedHub(t *testing.T) {
	for name, edit := range map[string]func(*trust.Identity){
		"saved by this release": func(*trust.Identity) {},
		"saved by release 0.4.0": func(id *trust.Identity) {
			id.Contacts[""] = id.Contacts["fra"]
			delete(id.Contacts, "fra")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withFleet(t, func(f *fleet) {
				f.enrol("shop1", trust.NewBranch, "shop")
				f.replaceServer("fra1", "fra2")
				f.wantNode("shop1", "fra2", "fra")
				f.wantStatus("shop1", "", situation.Healthy)
				f.restart("shop1", edit)
				f.wantNode("shop1", "fra2", "fra")
				f.wantStatus("shop1", "", situation.Healthy)

				f.replaceServer("fra2", "fra3")
				f.wantNode("shop1", "fra3", "fra")
				f.restart("shop1", func(*trust.Identity) {})
				f.wantNode("shop1", "fra3", "fra")

				// A further server of the branch gets the outdated federation.link of the first.
				code := f.invite("fra3", rpc.InviteRequest{Target: rpc.Target{Datacenter: "shop"}, Role: trust.Server})
				second := f.add(spec{key: "shop2"})
				e, err := f.apply(second.ip, "shop2", code)
				mustSucceed(f.t, err)
				f.install(second, e)
				f.wantText("fra3", f.root, "GET /v1/operator/federation/status", `"Server":"shop2"`)
				f.wantStatus("shop2", "", situation.Healthy)

				// A server that is only down is still reported.
				mustSucceed(f.t, f.kill(f.nodes["fra3"]))
				f.wantStatus("shop1", "", situation.Down, "the link to "+f.nodes["fra3"].ip+":8300 is down")
			})
		})
	}
}

func TestBranchLeavesFormerHub(t *testing.T) {
	t.Parallel()
	withFleet(t, func(f *fleet) {
		f.enrol("shop1", trust.NewBranch, "shop")
		f.wantNode("shop1", "fra1", "fra")
		f.restart("shop1", func(*trust.Identity) {
			path := f.nodes["shop1"].dir + ".hcl"
			config, err := os.ReadFile(path)
			mustSucceed(f.t, err, os.WriteFile(path, []byte(strings.ReplaceAll(string(config), f.nodes["fra1"].ip, "10.9.9.9")), 0o600))
		})
		f.wait(20 * time.Second)
		f.wantStatus("shop1", "", situation.Down, "the link to 10.9.9.9:8300 is down", "no current names from fra")
	})
}

func TestRootGivesAgentNewAddress(t *testing.T) {
	t.Parallel()
	withFleet(t, func(f *fleet) {
		f.enrol("c", trust.Client, "fra")
		f.enrol("shop1", trust.NewBranch, "shop")
		mustSucceed(f.t, f.stop(f.nodes["c"]), f.stop(f.nodes["shop1"]))
		f.replaceServer("fra1", "fra2")
		f.eventually("a new gossip key", func() error {
			if slices.Contains(f.identity("fra2").Ledger.LAN.Keys, f.identity("c").Ledger.LAN.Keys[0]) {
				return errors.New("the server has the former one")
			}
			return nil
		})
		mustSucceed(f.t, f.start(f.nodes["c"]), f.start(f.nodes["shop1"]))
		f.wantStatus("c", "", situation.Down, "sudo consul join ADDRESS")

		root, join := f.identity("c").Secrets().ReadOnly, "PUT /v1/agent/join/"
		for _, token := range []string{"", "wrong", f.identity("shop1").Secrets().ReadOnly} {
			f.wantDenied("c", token, join+f.nodes["fra2"].ip, "", "")
		}
		_, err := f.request("c", root, join+f.nodes["shop1"].ip, "")
		f.wantRefusal(err, "server "+f.nodes["shop1"].ip+":8300")
		_, err = f.request("c", root, join+f.nodes["fra2"].ip+":8301", "")
		mustSucceed(f.t, err)
		f.wantWeb("fra2", "c", "fra")
		f.wantNode("c", "fra2", "fra")

		_, err = f.request("shop1", f.identity("shop1").Secrets().ReadOnly, join+f.nodes["fra2"].ip+"?wan=1", "")
		mustSucceed(f.t, err)
		f.wantNode("shop1", "fra2", "fra")
		for _, key := range []string{"c", "shop1"} {
			f.restart(key, func(*trust.Identity) {})
			f.wantNode(key, "fra2", "fra")
		}
	})
}
