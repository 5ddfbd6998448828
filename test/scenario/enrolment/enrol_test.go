package enrolment_test

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/gossip"
	"consul.internal/internal/fault"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// applicant is the address of machines that only try to enrol.
const applicant = "10.9.0.1"

func TestEnrolTwoDatacenters(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("fra-c", trust.Client, "fra")
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Enrol("ams2", trust.Server, "ams")
		f.Enrol("ams-c", trust.Client, "ams")
		f.WantWeb("ams2", "fra-c", "fra")
		f.WantWeb("fra1", "ams-c", "ams")

		fra, ams, client := f.Identity("fra1").Ledger, f.Identity("ams2").Ledger, f.Identity("ams-c")
		if fra.WAN.Keys[0] != ams.WAN.Keys[0] || fra.LAN.Keys[0] == ams.LAN.Keys[0] || fra.LAN.Keys[0] == fra.WAN.Keys[0] {
			f.T.Error("each pool must have a gossip key of its own")
		}
		if l := client.Ledger; l.WAN.Keys != nil || l.RootKey != nil || l.Issuer != nil || client.Management != "" {
			f.T.Error("a client agent has a secret of the servers")
		}
		for _, token := range append(client.Secrets().All(), "") {
			for _, line := range []string{"PUT /v1/kv/a", "GET /v1/operator/keyring", "GET /v1/acl/tokens", "PUT /v1/enrolment/invite"} {
				_, err := f.Request("ams-c", token, line, "{}")
				f.WantRefusal(err, "403")
			}
		}
		_, err := f.Request("ams-c", client.Secrets().ReadOnly, "GET /v1/agent/enrolment", "")
		harness.Must(f.T, err)
		_, err = f.Request("ams-c", f.Root, "PUT /v1/enrolment/invite", `{"Role": "branch", "Site": "AMS"}`)
		f.WantRefusal(err, "datacenter ams exists already")
		const local = "10ca1000-0000-4000-8000-000000000001"
		f.Insist("fra1", "PUT /v1/acl/token", `{"SecretID": "`+local+`", "Local": true, "Policies": [{"Name": "global-management"}]}`)
		for route, body := range map[string]string{"invite": `{"Role": "branch", "Site": "a"}`, "revoke": `{"Site": "ams"}`, "replace-root": ""} {
			_, err = f.Request("fra1", local, "PUT /v1/enrolment/"+route, body)
			f.WantRefusal(err, "needs a global token")
		}
		for key, n := range f.Nodes {
			id, log := f.Identity(key), fmt.Sprint(n.Logs.All())
			for _, secret := range slices.Concat(id.Secrets().All(), id.Ledger.LAN.Keys, []string{f.Root, fra.Password()}) {
				if strings.Contains(log, secret) {
					f.T.Errorf("the log of %s has a secret", key)
				}
			}
		}
	})
}

func TestEnrolWithBadInvitations(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		invite := func() *trust.Code { return f.Invite("fra1", rpc.InviteRequest{}) }
		refused := func(name string, code *trust.Code, text string) {
			f.T.Helper()
			_, err := f.Apply(applicant, name, code)
			f.WantRefusal(err, text)
		}
		contested, cancelled, open, brief := invite(), invite(), invite(), f.Invite("fra1", rpc.InviteRequest{TTL: time.Second})
		f.Insist("fra1", "PUT /v1/catalog/register", `{"Node": "printer", "Address": "10.8.0.1"}`)
		before := f.Insist("fra1", "GET /v1/snapshot", "")

		errs := make([]error, 2)
		var wg sync.WaitGroup
		for i := range errs {
			wg.Go(func() { _, errs[i] = f.Apply(applicant, fmt.Sprint("racer", i), contested) })
		}
		if wg.Wait(); (errs[0] == nil) == (errs[1] == nil) {
			f.T.Fatalf("exactly one of two machines must enrol: %v", errs)
		}
		f.Insist("fra1", "PUT /v1/enrolment/cancel/"+cancelled.ID(), "")
		time.Sleep(time.Second) // the TTL of brief
		f.Insist("fra1", "PUT /v1/snapshot", before)
		refused("a", contested, "has been used")
		refused("a", cancelled, "was cancelled")
		refused("a", brief, "expired")
		refused("FRA1", open, "belongs to an enrolled machine")
		refused("Printer", open, "the catalog has a node")
		refused("a b", open, "is not valid")
		refused("a", &trust.Code{Secret: open.Secret, Root: "00", Datacenter: "fra", Servers: open.Servers}, "the secret was not sent")
		refused("a", &trust.Code{Secret: open.Secret, Root: open.Root, Datacenter: "ams", Servers: open.Servers}, "the secret was not sent")
		refused("a", &trust.Code{Servers: []string{"10.9.9.9:8300"}}, "cannot be reached")
		guess := &trust.Code{Secret: trust.NewSecret(), Root: open.Root, Datacenter: "fra", Servers: open.Servers}
		for range 3 {
			refused("a", guess, "is not known")
		}
		refused("a", open, "too many enrolments")

		key, err := trust.NewKey()
		harness.Must(f.T, err)
		for range 2 { // the same key can repeat its enrolment
			_, err := identity.Enrol(f.T.Context(), f.Net.Host("10.9.0.2").Dial, identity.Application{Code: open, Name: "a", Key: key})
			harness.Must(f.T, err)
		}
	})
}

// wantLockedOut waits until a running machine can use neither the server port, nor its tokens, nor gossip.
func wantLockedOut(f *lab.Fleet, key, server string, stolen *trust.Identity) {
	f.T.Helper()
	f.Retry(key+" is locked out", func() error {
		m, _ := f.Nodes[server].Pools.LAN().Member(key)
		if m.Status != gossip.StatusLeft || slices.Contains(f.Identity(server).Ledger.LAN.Keys, f.Identity(key).Ledger.LAN.Keys[0]) {
			return fmt.Errorf("it has the gossip key, or its status is %s", m.Status)
		}
		status, err := f.Request(key, "", "GET /v1/agent/enrolment", "")
		if !strings.Contains(status, "is revoked") {
			return fmt.Errorf("it does not know of its revocation: %s %w", status, err)
		}
		return nil
	})
	for _, token := range stolen.Secrets().All() {
		_, err := f.Request(server, token, "GET /v1/catalog/nodes", "")
		f.WantRefusal(err, "ACL not found")
	}
	_, err := rpc.Call(f.T.Context(), f.Nodes[key].Caller, rpc.CatalogNodes,
		&rpc.NodesRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{Token: f.Root}}})
	if err == nil {
		f.T.Fatalf("%s can still call the servers", key)
	}
	f.WantAddress(server, "web.service.consul.", key, false)
}

func TestEnrolledClientIsRevoked(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		image := f.Invite("fra1", rpc.InviteRequest{Uses: 10, Services: []string{"web"}})
		for _, key := range []string{"stolen", "away"} {
			n := f.Add(lab.Spec{Key: key})
			e, err := f.Apply(n.IP, key, image)
			harness.Must(f.T, err)
			f.Install(n, e)
			f.WantWeb("fra1", key, "fra")
		}
		before := f.Insist("fra1", "GET /v1/snapshot", "")
		f.Enrol("late", trust.Client, "fra")
		harness.Must(f.T, f.Stop(f.Nodes["away"]))
		stolen := f.Identity("stolen")
		if reply := f.Insist("late", "PUT /v1/enrolment/revoke", `{"Node": "stolen"}`); !strings.Contains(reply, image.ID()) {
			f.T.Errorf("the reply does not name the cancelled invitation: %s", reply)
		}
		wantLockedOut(f, "stolen", "fra1", stolen)

		f.Insist("fra1", "PUT /v1/snapshot", before)
		harness.Must(f.T, f.Start(f.Nodes["away"]))
		f.WantWeb("late", "away", "fra")
		f.WantWeb("away", "late", "fra")
		wantLockedOut(f, "stolen", "fra1", stolen)
		_, err := f.Apply(applicant, "another", image)
		f.WantRefusal(err, "was cancelled")
		_, err = f.Apply(applicant, "stolen", f.Invite("fra1", rpc.InviteRequest{}))
		harness.Must(f.T, err)
	})
}

func TestEnrolledLeaderIsRevoked(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("fra2", trust.Server, "fra")
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		stolen := f.Identity("fra1")
		if reply := f.Insist("fra2", "PUT /v1/enrolment/revoke", `{"Node": "fra1"}`); !strings.Contains(reply, "does not lock out a thief") {
			f.T.Errorf("the reply has no warning: %s", reply)
		}
		wantLockedOut(f, "fra1", "fra2", stolen)
		f.Retry("a new WAN key", func() error {
			if keys := f.Identity("ams1").Ledger.WAN.Keys; len(keys) != 1 || slices.Contains(f.Identity("fra1").Ledger.WAN.Keys, keys[0]) {
				return errors.New("the revoked server has it")
			}
			return nil
		})
		f.Insist("ams1", "PUT /v1/kv/a?dc=fra", "")

		f.Insist("fra2", "PUT /v1/enrolment/revoke", `{"Site": "ams"}`)
		_, err := f.Request("ams1", f.Root, "PUT /v1/kv/a?dc=fra", "")
		f.WantRefusal(err, "500")
		f.Retry("ams is forgotten", func() error {
			if all := f.Nodes["fra2"].Datacenters(); len(all) > 1 {
				return fmt.Errorf("datacenters %v", all)
			}
			return nil
		})
	})
}

// TestEnrolledServerLosesItsData checks that the first server starts no second cluster (G6).
func TestEnrolledServerLosesItsData(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("fra2", trust.Server, "fra")
		f.Enrol("fra3", trust.Server, "fra")
		f.Insist("fra1", "PUT /v1/kv/a", "")
		awaitVoters(f, 30*time.Second)
		first := f.Nodes["fra1"]
		harness.Must(f.T, f.Stop(first), os.RemoveAll(first.Dir()), f.Start(first))
		f.Insist("fra1", "GET /v1/kv/a?stale", "")
		if ids := f.ClusterIDs(); len(ids) != 1 {
			f.T.Errorf("clusters: %v", ids)
		}
	})
}

func TestEnrolledKeyring(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("c", trust.Client, "fra")
		const key = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
		before := f.Identity("fra1").Ledger
		for _, step := range [][2]string{{"POST", key}, {"PUT", key}, {"DELETE", before.LAN.Keys[0]}} {
			f.Insist("c", step[0]+" /v1/operator/keyring", fmt.Sprintf(`{"Key": %q}`, step[1]))
		}
		list := f.Insist("c", "GET /v1/operator/keyring", "")
		if pool := f.Nodes["c"].Pools.LAN(); !pool.EncryptsWith(key) || pool.Keys() != 1 || strings.Contains(list, before.WAN.Keys[0]) {
			f.T.Errorf("the client agent has %d keys, and lists %s", pool.Keys(), list)
		}
		for _, op := range []gossip.KeyOp{gossip.ListKeys, gossip.InstallKey} {
			result, _ := f.Nodes["c"].Pools.LAN().Keyring(f.T.Context(), op, before.LAN.Keys[0], 0)
			if !slices.Equal(result.Unanswered, []string{"fra1"}) || f.Nodes["fra1"].Pools.LAN().Keys() != 1 {
				f.T.Errorf("the server has obeyed %s by gossip: %+v", op, result)
			}
		}
	})
}

// TestEnrolManyAtOnce lets more machines behind one address use an invitation at once than it allows.
func TestEnrolManyAtOnce(t *testing.T) {
	harness.Long(t, "205 enrolments")
	lab.WithFleet(t, func(f *lab.Fleet) {
		const uses = 200
		code, errs := f.Invite("fra1", rpc.InviteRequest{Uses: uses}), make([]error, uses+5)
		var all sync.WaitGroup
		for i := range errs {
			all.Go(func() {
				for range 4 { // as consul enroll does when the server is busy
					if _, errs[i] = f.Apply(applicant, fmt.Sprint("client-", i), code); !errors.Is(errs[i], fault.Unavailable) {
						return
					}
					time.Sleep(time.Second)
				}
			})
		}
		all.Wait()
		errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
		if len(errs) != 5 {
			f.T.Fatalf("%d machines were refused, want 5: %v", len(errs), errs)
		}
		if n := strings.Count(f.Insist("fra1", "GET /v1/machines", ""), `"client-`); n != uses {
			f.T.Fatalf("%d machines are listed, want %d", n, uses)
		}
	})
}
