package daemon_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/httpapi/situation"
	"consul.internal/model/trust"
	"consul.internal/rpc"
)

func TestStatusOfClone(t *testing.T) {
	for name, sameID := range map[string]bool{"with the node ID": true, "with an empty data_dir": false} {
		t.Run(name, func(t *testing.T) {
			withStatusFleet(t, func(f *fleet) {
				original, clone := f.nodes["app1"], f.add(spec{key: "clone", name: "app1"})
				if sameID {
					clone.id = original.id
				}
				f.install(clone, &identity.EnrolResult{Identity: f.identity("app1"), Primary: "fra", Join: []string{f.nodes["fra1"].ip}})
				want := fmt.Sprintf("two agents run as node app1, at %s:8301 and at %s:8301", original.ip, clone.ip)
				f.wantStatus("app2", "", situation.Degraded, want)
				for range 10 {
					f.wait(10 * time.Second)
					if body := f.must("app2", "GET "+situation.Path, ""); !strings.Contains(body, want) {
						t.Fatalf("the report has ended while the clone runs: %s", body)
					}
				}
				mustSucceed(f.t, f.kill(clone))
				f.wantStatus("app2", "", situation.Healthy)
			})
		})
	}
}

// TestCloneLeaves follows the advice of the status, and stops a clone that has run for a while.
func TestCloneLeaves(t *testing.T) {
	withStatusFleet(t, func(f *fleet) {
		created := func() uint64 {
			var reply struct{ Node struct{ CreateIndex uint64 } }
			mustSucceed(f.t, json.Unmarshal([]byte(f.must("fra1", "GET /v1/catalog/node/app1", "")), &reply))
			return reply.Node.CreateIndex
		}
		before := created()
		original, clone := f.nodes["app1"], f.add(spec{key: "clone", name: "app1"})
		clone.id = original.id
		f.install(clone, &identity.EnrolResult{Identity: f.identity("app1"), Primary: "fra", Join: []string{f.nodes["fra1"].ip}})
		f.wait(time.Minute)
		began := time.Now()
		mustSucceed(f.t, f.leave(clone))
		if took := time.Since(began); took > 20*time.Second {
			f.t.Errorf("the clone took %s to stop, want at most 20s", took)
		}
		if addrs, err := f.resolve("app2", "app1.node.fra.consul."); err != nil || !slices.Equal(addrs, []string{original.ip}) {
			f.t.Errorf("app1 resolves to %v (%v), want %s", addrs, err, original.ip)
		}
		if after := created(); after != before {
			f.t.Errorf("the node of app1 has the CreateIndex %d, want %d: the clone has deregistered it", after, before)
		}

		mustSucceed(f.t, f.leave(original))
		if after := created(); after != 0 {
			f.t.Error("app1 is still in the catalog after its own leave")
		}
	})
}

func TestStatusOfMovedAgent(t *testing.T) {
	withStatusFleet(t, func(f *fleet) {
		n := f.nodes["app1"]
		for _, ip := range []string{"10.7.0.1", n.ip} {
			mustSucceed(f.t, f.kill(n))
			f.move(n, ip)
			mustSucceed(f.t, f.start(n))
			f.wantNode("app2", "app1", "fra")
		}
		if body := f.must("app2", "GET "+situation.Path, ""); strings.Contains(body, "two agents") {
			t.Errorf("an agent that has moved and returned counts as a clone: %s", body)
		}
	})
}

func TestRevokedServerLeavesNoRemains(t *testing.T) {
	t.Parallel()
	withFleet(t, func(f *fleet) {
		f.enrol("ams1", trust.NewDatacenter, "ams")
		f.enrol("fra2", trust.Server, "fra")
		f.enrol("fra3", trust.Server, "fra")
		f.wantText("fra1", f.root, "GET /v1/status/peers", f.nodes["fra3"].ip)
		snapshot := f.snapshot("fra1")
		mustSucceed(f.t, f.kill(f.nodes["fra3"]))
		f.wait(3 * time.Second)
		f.must("fra1", "PUT /v1/enrolment/revoke", `{"Node": "fra3"}`)
		f.wantText("ams1", f.root, "GET /v1/agent/enrolment", `"RevokedServers":["fra3.fra"]`)
		for _, at := range []string{"fra1", "ams1"} {
			f.wantText(at, f.root, "GET /v1/agent/members?wan=1&filter=Name+==+%22fra3.fra%22", `"Status":3`)
		}

		// The pools of a rebuilt site have never known the servers in its snapshot.
		mustSucceed(f.t, f.kill(f.nodes["fra1"]), f.kill(f.nodes["fra2"]))
		f.rebuild(rebuilding{key: "fra4", snapshot: snapshot})
		f.eventually("the end of the former servers' nodes", func() error {
			nodes := f.must("fra4", "GET /v1/catalog/nodes", "")
			if strings.Count(nodes, `"Node":`) != 1 || !strings.Contains(nodes, "fra4") {
				return fmt.Errorf("the catalog has %s", nodes)
			}
			return nil
		})
	})
}

func TestAcceptAtBranch(t *testing.T) {
	t.Parallel()
	withFleet(t, func(f *fleet) {
		f.enrol("shop1", trust.NewBranch, "shop")
		f.wantNode("shop1", "fra1", "fra")
		f.wantNode("fra1", "shop1", "shop")
		for _, at := range []string{"shop1", "fra1"} {
			in := &rpc.AcceptDatacenterRequest{Target: rpc.Target{Datacenter: "shop", Token: f.root}, Name: "fra"}
			out, err := rpc.Call(f.t.Context(), f.nodes[at].d.Caller(), rpc.AcceptDatacenter, in)
			if err != nil || out.NamesKept != "" || !out.OnlyHere {
				t.Errorf("accepting fra for the branch at %s: got %+v, %v; want a success with OnlyHere", at, out, err)
			}
		}
	})
}

func TestStatusOfChangeAtNewServer(t *testing.T) {
	t.Parallel()
	withFleet(t, func(f *fleet) {
		f.must("fra1", "PUT /v1/config", `{"Kind": "traffic-policy", "Name": "*", "Failover": ["nearest"]}`)
		changed := "was changed at " + time.Now().UTC().Format("15:04:")
		f.must("fra1", "PUT /v1/agent/check/register", `{"Name": "disk", "TTL": "1h", "Status": "warning"}`)
		f.wait(5 * time.Minute)
		f.enrol("fra2", trust.Server, "fra")
		f.wantStatus("fra2", "", situation.Degraded, changed, `"Earlier":true`) // it does not know since when the check warns
		f.enrol("ams1", trust.NewDatacenter, "ams")
		f.wantStatus("ams1", "", situation.Healthy, "was copied from the primary datacenter at")
	})
}
