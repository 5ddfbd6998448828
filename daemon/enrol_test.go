package daemon_test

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
)

// applicant is the address of machines that only try to enrol.
const applicant = "10.9.0.1"

func TestEnrolTwoDatacenters(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("fra-c", trust.Client, "fra")
		f.enrol("ams1", trust.NewDatacenter, "ams")
		f.enrol("ams2", trust.Server, "ams")
		f.enrol("ams-c", trust.Client, "ams")
		f.wantWeb("ams2", "fra-c", "fra")
		f.wantWeb("fra1", "ams-c", "ams")

		fra, ams, client := f.identity("fra1").Ledger, f.identity("ams2").Ledger, f.identity("ams-c")
		if fra.WAN.Keys[0] != ams.WAN.Keys[0] || fra.LAN.Keys[0] == ams.LAN.Keys[0] || fra.LAN.Keys[0] == fra.WAN.Keys[0] {
			f.t.Error("each pool must have a gossip key of its own")
		}
		if l := client.Ledger; l.WAN.Keys != nil || l.RootKey != nil || l.Issuer != nil || client.Management != "" {
			f.t.Error("a client agent has a secret of the servers")
		}
		for _, token := range append(client.Secrets().All(), "") {
			for _, line := range []string{"PUT /v1/kv/a", "GET /v1/operator/keyring", "GET /v1/acl/tokens", "PUT /v1/enrolment/invite"} {
				_, err := f.request("ams-c", token, line, "{}")
				f.wantRefusal(err, "403")
			}
		}
		_, err := f.request("ams-c", client.Secrets().ReadOnly, "GET /v1/agent/enrolment", "")
		mustSucceed(f.t, err)
		_, err = f.request("ams-c", f.root, "PUT /v1/enrolment/invite", `{"Role": "branch", "Site": "AMS"}`)
		f.wantRefusal(err, "datacenter ams exists already")
		const local = "10ca1000-0000-4000-8000-000000000001"
		f.must("fra1", "PUT /v1/acl/token", `{"SecretID": "`+local+`", "Local": true, "Policies": [{"Name": "global-management"}]}`)
		for route, body := range map[string]string{"invite": `{"Role": "branch", "Site": "a"}`, "revoke": `{"Site": "ams"}`, "replace-root": ""} {
			_, err = f.request("fra1", local, "PUT /v1/enrolment/"+route, body)
			f.wantRefusal(err, "needs a global token")
		}
		for key, n := range f.nodes {
			id, log := f.identity(key), fmt.Sprint(n.logs.All())
			for _, secret := range slices.Concat(id.Secrets().All(), id.Ledger.LAN.Keys, []string{f.root, fra.Password()}) {
				if strings.Contains(log, secret) {
					f.t.Errorf("the log of %s has a secret", key)
				}
			}
		}
	})
}

func TestEnrolWithBadInvitations(t *testing.T) {
	withFleet(t, func(f *fleet) {
		invite := func() *trust.Code { return f.invite("fra1", rpc.InviteRequest{}) }
		refused := func(name string, code *trust.Code, text string) {
			f.t.Helper()
			_, err := f.apply(applicant, name, code)
			f.wantRefusal(err, text)
		}
		contested, cancelled, open, brief := invite(), invite(), invite(), f.invite("fra1", rpc.InviteRequest{TTL: time.Second})
		f.must("fra1", "PUT /v1/catalog/register", `{"Node": "printer", "Address": "10.8.0.1"}`)
		before := f.must("fra1", "GET /v1/snapshot", "")

		errs := make([]error, 2)
		var wg sync.WaitGroup
		for i := range errs {
			wg.Go(func() { _, errs[i] = f.apply(applicant, fmt.Sprint("racer", i), contested) })
		}
		if wg.Wait(); (errs[0] == nil) == (errs[1] == nil) {
			f.t.Fatalf("exactly one of two machines must enrol: %v", errs)
		}
		f.must("fra1", "PUT /v1/enrolment/cancel/"+cancelled.ID(), "")
		time.Sleep(time.Second)
		f.must("fra1", "PUT /v1/snapshot", before)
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
		mustSucceed(f.t, err)
		for range 2 { // the same key can repeat its enrolment
			_, err := identity.Enrol(f.t.Context(), f.net.Host("10.9.0.2").Dial, identity.Application{Code: open, Name: "a", Key: key})
			mustSucceed(f.t, err)
		}
	})
}

// wantLockedOut waits until a running machine can use neither the server port, nor its tokens, nor gossip.
func (f *fleet) wantLockedOut(key, server string, stolen *trust.Identity) {
	f.t.Helper()
	f.eventually(key+" is locked out", func() error {
		m, _ := f.nodes[server].d.Pool().Member(key)
		if m.Status != gossip.StatusLeft || slices.Contains(f.identity(server).Ledger.LAN.Keys, f.identity(key).Ledger.LAN.Keys[0]) {
			return fmt.Errorf("it has the gossip key, or its status is %s", m.Status)
		}
		status, err := f.request(key, "", "GET /v1/agent/enrolment", "")
		if !strings.Contains(status, "is revoked") {
			return fmt.Errorf("it does not know of its revocation: %s %w", status, err)
		}
		return nil
	})
	for _, token := range stolen.Secrets().All() {
		_, err := f.request(server, token, "GET /v1/catalog/nodes", "")
		f.wantRefusal(err, "ACL not found")
	}
	_, err := rpc.Call(f.t.Context(), f.nodes[key].d.Caller(), rpc.CatalogNodes, &rpc.NodesRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{Token: f.root}}})
	if err == nil {
		f.t.Fatalf("%s can still call the servers", key)
	}
	f.wantAddress(server, "web.service.consul.", key, false)
}

func TestEnrolledClientIsRevoked(t *testing.T) {
	withFleet(t, func(f *fleet) {
		image := f.invite("fra1", rpc.InviteRequest{Uses: 10, Services: []string{"web"}})
		for _, key := range []string{"stolen", "away"} {
			n := f.add(spec{key: key})
			e, err := f.apply(n.ip, key, image)
			mustSucceed(f.t, err)
			f.install(n, e)
			f.wantWeb("fra1", key, "fra")
		}
		before := f.must("fra1", "GET /v1/snapshot", "")
		f.enrol("late", trust.Client, "fra")
		mustSucceed(f.t, f.stop(f.nodes["away"]))
		stolen := f.identity("stolen")
		if reply := f.must("late", "PUT /v1/enrolment/revoke", `{"Node": "stolen"}`); !strings.Contains(reply, image.ID()) {
			f.t.Errorf("the reply does not name the cancelled invitation: %s", reply)
		}
		f.wantLockedOut("stolen", "fra1", stolen)

		f.must("fra1", "PUT /v1/snapshot", before)
		mustSucceed(f.t, f.start(f.nodes["away"]))
		f.wantWeb("late", "away", "fra")
		f.wantWeb("away", "late", "fra")
		f.wantLockedOut("stolen", "fra1", stolen)
		_, err := f.apply(applicant, "another", image)
		f.wantRefusal(err, "was cancelled")
		_, err = f.apply(applicant, "stolen", f.invite("fra1", rpc.InviteRequest{}))
		mustSucceed(f.t, err)
	})
}

func TestEnrolledLeaderIsRevoked(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("fra2", trust.Server, "fra")
		f.enrol("ams1", trust.NewDatacenter, "ams")
		stolen := f.identity("fra1")
		if reply := f.must("fra2", "PUT /v1/enrolment/revoke", `{"Node": "fra1"}`); !strings.Contains(reply, "does not lock out a thief") {
			f.t.Errorf("the reply has no warning: %s", reply)
		}
		f.wantLockedOut("fra1", "fra2", stolen)
		f.eventually("a new WAN key", func() error {
			if keys := f.identity("ams1").Ledger.WAN.Keys; len(keys) != 1 || slices.Contains(f.identity("fra1").Ledger.WAN.Keys, keys[0]) {
				return errors.New("the revoked server has it")
			}
			return nil
		})
		f.must("ams1", "PUT /v1/kv/a?dc=fra", "")

		f.must("fra2", "PUT /v1/enrolment/revoke", `{"Site": "ams"}`)
		_, err := f.request("ams1", f.root, "PUT /v1/kv/a?dc=fra", "")
		f.wantRefusal(err, "500")
		f.eventually("ams is forgotten", func() error {
			if all := f.nodes["fra2"].d.Datacenters(); len(all) > 1 {
				return fmt.Errorf("datacenters %v", all)
			}
			return nil
		})
	})
}

// TestEnrolledServerLosesItsData checks that the first server starts no second cluster (G6).
func TestEnrolledServerLosesItsData(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("fra2", trust.Server, "fra")
		f.enrol("fra3", trust.Server, "fra")
		f.must("fra1", "PUT /v1/kv/a", "")
		time.Sleep(30 * time.Second) // until all are voters
		first := f.nodes["fra1"]
		mustSucceed(f.t, f.stop(first), os.RemoveAll(first.dir), f.start(first))
		f.must("fra1", "GET /v1/kv/a?stale", "")
		if ids := f.clusterIDs(); len(ids) != 1 {
			f.t.Errorf("clusters: %v", ids)
		}
	})
}

func TestEnrolledKeyring(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("c", trust.Client, "fra")
		const key = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
		before := f.identity("fra1").Ledger
		for _, step := range [][2]string{{"POST", key}, {"PUT", key}, {"DELETE", before.LAN.Keys[0]}} {
			f.must("c", step[0]+" /v1/operator/keyring", fmt.Sprintf(`{"Key": %q}`, step[1]))
		}
		list := f.must("c", "GET /v1/operator/keyring", "")
		if pool := f.nodes["c"].d.Pool(); !pool.EncryptsWith(key) || pool.Keys() != 1 || strings.Contains(list, before.WAN.Keys[0]) {
			f.t.Errorf("the client agent has %d keys, and lists %s", pool.Keys(), list)
		}
		for _, op := range []gossip.KeyOp{gossip.ListKeys, gossip.InstallKey} {
			result, _ := f.nodes["c"].d.Pool().Keyring(f.t.Context(), op, before.LAN.Keys[0], 0)
			if !slices.Equal(result.Unanswered, []string{"fra1"}) || f.nodes["fra1"].d.Pool().Keys() != 1 {
				f.t.Errorf("the server has obeyed %s by gossip: %+v", op, result)
			}
		}
	})
}

// TestEnrolManyAtOnce lets more machines behind one address use an invitation at once than it allows.
func TestEnrolManyAtOnce(t *testing.T) {
	harness.Long(t, "205 enrolments")
	withFleet(t, func(f *fleet) {
		const uses = 200
		code, errs := f.invite("fra1", rpc.InviteRequest{Uses: uses}), make([]error, uses+5)
		var all sync.WaitGroup
		for i := range errs {
			all.Go(func() {
				for range 4 { // as consul enroll does when the server is busy
					if _, errs[i] = f.apply(applicant, fmt.Sprint("client-", i), code); !errors.Is(errs[i], fault.Unavailable) {
						return
					}
					time.Sleep(time.Second)
				}
			})
		}
		all.Wait()
		errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
		if len(errs) != 5 {
			f.t.Fatalf("%d machines were refused, want 5: %v", len(errs), errs)
		}
		if n := strings.Count(f.must("fra1", "GET /v1/machines", ""), `"client-`); n != uses {
			f.t.Fatalf("%d machines are listed, want %d", n, uses)
		}
	})
}
