package enrolment_test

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
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// replaceServer enrols a server of fra, and then kills and revokes another one.
func replaceServer(f *lab.Fleet, former, next string) {
	f.T.Helper()
	code, n := f.Invite(former, rpc.InviteRequest{Role: trust.Server}), f.Add(lab.Spec{Key: next})
	e, err := f.Apply(n.IP, next, code)
	harness.Must(f.T, err)
	f.Install(n, e)
	wantText(f, next, f.Root, "GET /v1/status/peers", n.IP)
	f.Insist(next, "PUT /v1/enrolment/revoke", fmt.Sprintf(`{"Node": %q}`, former))
	harness.Must(f.T, f.Kill(f.Nodes[former]))
	f.Insist(next, "PUT /v1/kv/replaced", former)
}

// restart stops an agent, lets edit change its identity, and starts it again.
func restart(f *lab.Fleet, key string, edit func(*trust.Identity)) {
	f.T.Helper()
	harness.Must(f.T, f.Stop(f.Nodes[key]))
	id := f.Identity(key)
	edit(id)
	harness.Must(f.T, identity.Save(f.IdentityDir(key), id), f.Start(f.Nodes[key]))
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
			lab.WithFleet(t, func(f *lab.Fleet) {
				f.Enrol("shop1", trust.NewBranch, "shop")
				replaceServer(f, "fra1", "fra2")
				f.WantNode("shop1", "fra2", "fra")
				wantStatus(f, "shop1", "", situation.Healthy)
				restart(f, "shop1", edit)
				f.WantNode("shop1", "fra2", "fra")
				wantStatus(f, "shop1", "", situation.Healthy)

				replaceServer(f, "fra2", "fra3")
				f.WantNode("shop1", "fra3", "fra")
				restart(f, "shop1", func(*trust.Identity) {})
				f.WantNode("shop1", "fra3", "fra")

				// A further server of the branch gets the outdated federation.link of the first.
				code := f.Invite("fra3", rpc.InviteRequest{Target: rpc.Target{Datacenter: "shop"}, Role: trust.Server})
				second := f.Add(lab.Spec{Key: "shop2"})
				e, err := f.Apply(second.IP, "shop2", code)
				harness.Must(f.T, err)
				f.Install(second, e)
				wantText(f, "fra3", f.Root, "GET /v1/operator/federation/status", `"Server":"shop2"`)
				wantStatus(f, "shop2", "", situation.Healthy)

				// A server that is only down is still reported.
				harness.Must(f.T, f.Kill(f.Nodes["fra3"]))
				wantStatus(f, "shop1", "", situation.Down, "the link to "+f.Nodes["fra3"].IP+":8300 is down")
			})
		})
	}
}

func TestBranchLeavesFormerHub(t *testing.T) {
	t.Parallel()
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("shop1", trust.NewBranch, "shop")
		f.WantNode("shop1", "fra1", "fra")
		restart(f, "shop1", func(*trust.Identity) {
			path := f.Nodes["shop1"].Dir() + ".hcl"
			config, err := os.ReadFile(path)
			harness.Must(f.T, err, os.WriteFile(path, []byte(strings.ReplaceAll(string(config), f.Nodes["fra1"].IP, "10.9.9.9")), 0o600))
		})
		down := statusIs(f, "shop1", f.Identity("shop1").Secrets().ReadOnly, "", situation.Down,
			"the link to 10.9.9.9:8300 is down", "no current names from fra")
		f.Retry("the branch has no link", down)
		f.Consistently(20*time.Second, "the branch does not return to its former hub", every(time.Second, down))
	})
}

func TestRootGivesAgentNewAddress(t *testing.T) {
	t.Parallel()
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("c", trust.Client, "fra")
		f.Enrol("shop1", trust.NewBranch, "shop")
		harness.Must(f.T, f.Stop(f.Nodes["c"]), f.Stop(f.Nodes["shop1"]))
		replaceServer(f, "fra1", "fra2")
		f.Retry("a new gossip key", func() error {
			if slices.Contains(f.Identity("fra2").Ledger.LAN.Keys, f.Identity("c").Ledger.LAN.Keys[0]) {
				return errors.New("the server has the former one")
			}
			return nil
		})
		harness.Must(f.T, f.Start(f.Nodes["c"]), f.Start(f.Nodes["shop1"]))
		wantStatus(f, "c", "", situation.Down, "sudo consul join ADDRESS")

		root, join := f.Identity("c").Secrets().ReadOnly, "PUT /v1/agent/join/"
		for _, token := range []string{"", "wrong", f.Identity("shop1").Secrets().ReadOnly} {
			f.WantDenied("c", token, join+f.Nodes["fra2"].IP, "", "")
		}
		_, err := f.Request("c", root, join+f.Nodes["shop1"].IP, "")
		f.WantRefusal(err, "server "+f.Nodes["shop1"].IP+":8300")
		_, err = f.Request("c", root, join+f.Nodes["fra2"].IP+":8301", "")
		harness.Must(f.T, err)
		f.WantWeb("fra2", "c", "fra")
		f.WantNode("c", "fra2", "fra")

		_, err = f.Request("shop1", f.Identity("shop1").Secrets().ReadOnly, join+f.Nodes["fra2"].IP+"?wan=1", "")
		harness.Must(f.T, err)
		f.WantNode("shop1", "fra2", "fra")
		for _, key := range []string{"c", "shop1"} {
			restart(f, key, func(*trust.Identity) {})
			f.WantNode(key, "fra2", "fra")
		}
	})
}
