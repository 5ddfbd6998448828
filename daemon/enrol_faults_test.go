package daemon_test

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/model/trust"
)

// enrolWatcher adds the client agent c, which watches fra1, and then two more servers.
func (f *fleet) enrolWatcher() {
	f.enrol("c", trust.Client, "fra")
	f.enrol("fra2", trust.Server, "fra")
	f.enrol("fra3", trust.Server, "fra")
	time.Sleep(30 * time.Second) // until all are voters
}

// wantNewKey waits until the client agent c has only the present gossip key of fra2, which must differ from former.
func (f *fleet) wantNewKey(former string, meanwhile func()) {
	f.t.Helper()
	f.eventually("a new gossip key", func() error {
		meanwhile()
		if keys := f.identity("c").Ledger.LAN.Keys; slices.Contains(keys, former) || !slices.Equal(keys, f.identity("fra2").Ledger.LAN.Keys) {
			return errors.New("the client agent lacks it")
		}
		return nil
	})
	f.wantWeb("fra2", "c", "fra")
}

func TestClientOfRevokedServerStaysAlive(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrolWatcher()
		former := f.identity("c").Ledger.LAN.Keys[0]
		f.must("fra2", "PUT /v1/enrolment/revoke", `{"Node": "fra1"}`)
		f.wantNewKey(former, func() {
			if !slices.Contains(f.identity("c").Ledger.LAN.Keys, f.identity("fra2").Ledger.LAN.Keys[0]) {
				f.t.Fatal("the servers use a gossip key that the client agent lacks")
			}
		})
	})
}

func TestClientOfCutOffServerGetsNewKey(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrolWatcher()
		former := f.identity("c").Ledger.LAN.Keys[0]
		f.net.Cut(f.nodes["fra1"].ip, f.nodes["fra2"].ip)
		f.net.Cut(f.nodes["fra1"].ip, f.nodes["fra3"].ip)
		f.must("fra2", "PUT /v1/enrolment/revoke", `{"Node": "fra1"}`)
		f.wantNewKey(former, func() {})
	})
}

// enrolCutOff adds the client agent c, which then reaches fra1 only by gossip. It returns their gossip key.
func (f *fleet) enrolCutOff() string {
	f.enrol("c", trust.Client, "fra")
	f.wantWeb("fra1", "c", "fra")
	f.net.CutPort(f.nodes["c"].ip, f.nodes["fra1"].ip, 8300)
	return f.identity("c").Ledger.LAN.Keys[0]
}

func TestNewKeyWaitsForLiveMember(t *testing.T) {
	withFleet(t, func(f *fleet) {
		former := f.enrolCutOff()
		f.must("fra1", "PUT /v1/enrolment/replace-root", "{}")
		time.Sleep(25 * time.Second) // in fake time: longer than a rotation that does not wait, and shorter than the wait
		if addrs, err := f.resolve("fra1", "web.service.consul."); !slices.Contains(addrs, f.nodes["c"].ip) {
			f.t.Fatalf("the live client agent is not among %v: %v", addrs, err)
		}
		f.eventually("the end of the wait", func() error {
			if slices.Contains(f.identity("fra1").Ledger.LAN.Keys, former) {
				return errors.New("the server has the former key")
			}
			return nil
		})
		f.wantAddress("fra1", "web.service.consul.", "c", false)
		f.net.HealAll()
		f.wantWeb("fra1", "c", "fra")
	})
}

func TestKeyringDoesNotCutOffLiveMember(t *testing.T) {
	withFleet(t, func(f *fleet) {
		const key = `{"Key": "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="}`
		f.enrolCutOff()
		f.must("fra1", "POST /v1/operator/keyring", key)
		_, err := f.request("fra1", f.root, "PUT /v1/operator/keyring", key)
		f.wantRefusal(err, "allow TCP from c to")
		list := f.must("fra1", "GET /v1/operator/keyring", "")
		if !strings.Contains(list, `Cu5s=":1`) || !strings.Contains(list, `"c":"it has other keys`) {
			f.t.Errorf("the list counts the client agent, or does not name it: %s", list)
		}
		f.net.HealAll()
		f.must("fra1", "PUT /v1/operator/keyring", key)
	})
}

func TestNewSiteTakesRevokedName(t *testing.T) {
	for _, role := range []trust.Role{trust.NewDatacenter, trust.NewBranch} {
		t.Run(string(role), func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				f.enrol("ams1", trust.NewDatacenter, "ams")
				f.enrol("old", role, "shop")
				f.wantWeb("ams1", "old", "shop")
				f.must("fra1", "PUT /v1/enrolment/revoke", `{"Site": "shop"}`)
				f.enrol("new", role, "shop")
				f.wantWeb("fra1", "new", "shop")
				f.wantWeb("ams1", "new", "shop")
				f.wantWeb("new", "ams1", "ams")
			})
		})
	}
}

func TestServerEnrolsWhilePrimaryIsDown(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("ams1", trust.NewDatacenter, "ams")
		f.enrol("ber1", trust.NewDatacenter, "ber")
		f.wantWeb("ams1", "ber1", "ber")
		mustSucceed(f.t, f.stop(f.nodes["fra1"]))
		f.enrol("ams2", trust.Server, "ams")
		f.wantWeb("ams2", "ber1", "ber")
		mustSucceed(f.t, f.start(f.nodes["fra1"]))
		f.must("fra1", "PUT /v1/acl/token/"+f.identity("ams1").Self.Accessors.DNS, "{}") // the borrowed token loses its rights
		time.Sleep(time.Minute)
		f.wantWeb("ams2", "ber1", "ber")
	})
}

func TestBranchEnrolsWhileFormerPrimaryIsDown(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("fra2", trust.Server, "fra")
		f.enrol("fra3", trust.Server, "fra")
		f.enrol("ams1", trust.NewDatacenter, "ams")
		time.Sleep(15 * time.Second)
		servers := []string{"fra1", "fra2", "fra3"}
		for _, key := range servers {
			mustSucceed(f.t, f.stop(f.nodes[key]))
		}
		f.must("ams1", "PUT /v1/operator/federation/promote", `{}`)
		f.must("ams1", "PUT /v1/enrolment/replace-root", "")
		f.enrol("shop1", trust.NewBranch, "shop")
		for _, key := range servers {
			mustSucceed(f.t, f.start(f.nodes[key]))
		}
		f.wantNode("shop1", "fra1", "fra")
	})
}

func TestBranchMovesToAnotherHub(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("ams1", trust.NewDatacenter, "ams")
		f.enrol("shop1", trust.NewBranch, "shop")
		time.Sleep(15 * time.Second)
		mustSucceed(f.t, f.stop(f.nodes["fra1"]))
		f.must("ams1", "PUT /v1/operator/federation/promote", `{}`)
		if reply := f.must("ams1", "PUT /v1/enrolment/revoke", `{"Site": "fra"}`); !strings.Contains(reply, "whose hub") {
			f.t.Errorf("the reply does not warn of the branch: %s", reply)
		}
		shop := f.nodes["shop1"]
		config, err := os.ReadFile(shop.dir + ".hcl")
		moved := strings.ReplaceAll(string(config), f.nodes["fra1"].ip, f.nodes["ams1"].ip)
		mustSucceed(f.t, err, f.stop(shop), os.WriteFile(shop.dir+".hcl", []byte(moved), 0o600), f.start(shop))
		f.wantWeb("shop1", "ams1", "ams")
		f.wantWeb("ams1", "shop1", "shop")
	})
}

func TestLeaderGetsNewsThatOnlyFollowersHear(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("ams1", trust.NewDatacenter, "ams")
		f.enrol("ams2", trust.Server, "ams")
		f.enrol("ams3", trust.Server, "ams")
		f.net.Cut(f.nodes["fra1"].ip, f.nodes["ams1"].ip)
		f.must("fra1", "PUT /v1/enrolment/replace-root", "")
		f.eventually("the new root at the leader", func() error {
			if f.identity("ams1").Ledger.RootID() != f.identity("fra1").Ledger.RootID() {
				return errors.New("it has the former one")
			}
			return nil
		})
	})
}
