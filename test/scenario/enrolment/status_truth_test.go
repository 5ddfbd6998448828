package enrolment_test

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
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

func TestStatusOfClone(t *testing.T) {
	for name, sameID := range map[string]bool{"with the node ID": true, "with an empty data_dir": false} {
		t.Run(name, func(t *testing.T) {
			withStatusFleet(t, func(f *lab.Fleet) {
				original, clone := f.Nodes["app1"], f.Add(lab.Spec{Key: "clone", Name: "app1"})
				if sameID {
					clone.ID = original.ID
				}
				f.Install(clone, &identity.EnrolResult{Identity: f.Identity("app1"), Primary: "fra", Join: []string{f.Nodes["fra1"].IP}})
				want := fmt.Sprintf("two agents run as node app1, at %s:8301 and at %s:8301", original.IP, clone.IP)
				wantStatus(f, "app2", "", situation.Degraded, want)
				f.Consistently(100*time.Second, "the report lasts while the clone runs",
					every(10*time.Second, replies(f, "app2", f.Root, "GET "+situation.Path, want)))
				harness.Must(f.T, f.Kill(clone))
				wantStatus(f, "app2", "", situation.Healthy)
			})
		})
	}
}

// TestCloneLeaves follows the advice of the status, and stops a clone that has run for a while.
func TestCloneLeaves(t *testing.T) {
	withStatusFleet(t, func(f *lab.Fleet) {
		created := func() uint64 {
			var reply struct{ Node struct{ CreateIndex uint64 } }
			harness.Must(f.T, json.Unmarshal([]byte(f.Insist("fra1", "GET /v1/catalog/node/app1", "")), &reply))
			return reply.Node.CreateIndex
		}
		before := created()
		original, clone := f.Nodes["app1"], f.Add(lab.Spec{Key: "clone", Name: "app1"})
		clone.ID = original.ID
		f.Install(clone, &identity.EnrolResult{Identity: f.Identity("app1"), Primary: "fra", Join: []string{f.Nodes["fra1"].IP}})
		time.Sleep(time.Minute) // how long the clone runs
		began := time.Now()
		harness.Must(f.T, f.Leave(clone))
		if took := time.Since(began); took > 20*time.Second {
			f.T.Errorf("the clone took %s to stop, want at most 20s", took)
		}
		if addrs, err := f.Resolve("app2", "app1.node.fra.consul."); err != nil || !slices.Equal(addrs, []string{original.IP}) {
			f.T.Errorf("app1 resolves to %v (%v), want %s", addrs, err, original.IP)
		}
		if after := created(); after != before {
			f.T.Errorf("the node of app1 has the CreateIndex %d, want %d: the clone has deregistered it", after, before)
		}

		harness.Must(f.T, f.Leave(original))
		if after := created(); after != 0 {
			f.T.Error("app1 is still in the catalog after its own leave")
		}
	})
}

func TestStatusOfMovedAgent(t *testing.T) {
	withStatusFleet(t, func(f *lab.Fleet) {
		n := f.Nodes["app1"]
		for _, ip := range []string{"10.7.0.1", n.IP} {
			harness.Must(f.T, f.Kill(n))
			f.Move(n, ip)
			harness.Must(f.T, f.Start(n))
			f.WantNode("app2", "app1", "fra")
		}
		if body := f.Insist("app2", "GET "+situation.Path, ""); strings.Contains(body, "two agents") {
			f.T.Errorf("an agent that has moved and returned counts as a clone: %s", body)
		}
	})
}

func TestRevokedServerLeavesNoRemains(t *testing.T) {
	t.Parallel()
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Enrol("fra2", trust.Server, "fra")
		f.Enrol("fra3", trust.Server, "fra")
		wantText(f, "fra1", f.Root, "GET /v1/status/peers", f.Nodes["fra3"].IP)
		snapshot := saveSnapshot(f, "fra1")
		harness.Must(f.T, f.Kill(f.Nodes["fra3"]))
		time.Sleep(3 * time.Second) // the outage before the revocation
		f.Insist("fra1", "PUT /v1/enrolment/revoke", `{"Node": "fra3"}`)
		wantText(f, "ams1", f.Root, "GET /v1/agent/enrolment", `"RevokedServers":["fra3.fra"]`)
		for _, at := range []string{"fra1", "ams1"} {
			wantText(f, at, f.Root, "GET /v1/agent/members?wan=1&filter=Name+==+%22fra3.fra%22", `"Status":3`)
		}

		// The pools of a rebuilt site have never known the servers in its snapshot.
		harness.Must(f.T, f.Kill(f.Nodes["fra1"]), f.Kill(f.Nodes["fra2"]))
		rebuild(f, rebuilding{key: "fra4", snapshot: snapshot})
		f.Retry("the end of the former servers' nodes", func() error {
			nodes := f.Insist("fra4", "GET /v1/catalog/nodes", "")
			if strings.Count(nodes, `"Node":`) != 1 || !strings.Contains(nodes, "fra4") {
				return fmt.Errorf("the catalog has %s", nodes)
			}
			return nil
		})
	})
}

func TestAcceptAtBranch(t *testing.T) {
	t.Parallel()
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("shop1", trust.NewBranch, "shop")
		f.WantNode("shop1", "fra1", "fra")
		f.WantNode("fra1", "shop1", "shop")
		for _, at := range []string{"shop1", "fra1"} {
			in := &rpc.AcceptDatacenterRequest{Target: rpc.Target{Datacenter: "shop", Token: f.Root}, Name: "fra"}
			out, err := rpc.Call(f.T.Context(), f.Nodes[at].Caller, rpc.AcceptDatacenter, in)
			if err != nil || out.NamesKept != "" || !out.OnlyHere {
				f.T.Errorf("accepting fra for the branch at %s: got %+v, %v; want a success with OnlyHere", at, out, err)
			}
		}
	})
}

func TestStatusOfChangeAtNewServer(t *testing.T) {
	t.Parallel()
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Insist("fra1", "PUT /v1/config", `{"Kind": "traffic-policy", "Name": "*", "Failover": ["nearest"]}`)
		changed, warns := "was changed at "+time.Now().UTC().Format("15:04:"), `"Since":"`+time.Now().UTC().Format("2006-01-02T15:04:")
		f.Insist("fra1", "PUT /v1/agent/check/register", `{"Name": "disk", "TTL": "1h", "Status": "warning"}`)
		time.Sleep(5 * time.Minute) // the age of both changes when the new server gets them
		f.Enrol("fra2", trust.Server, "fra")
		wantStatus(f, "fra2", "", situation.Degraded, changed, warns)
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		wantStatus(f, "ams1", "", situation.Healthy, "was copied from the primary datacenter at")
	})
}
