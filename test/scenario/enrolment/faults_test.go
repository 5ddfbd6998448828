package enrolment_test

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/model/trust"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// enrolWatcher adds the client agent c, which watches fra1, and then two more servers.
func enrolWatcher(f *lab.Fleet) {
	f.Enrol("c", trust.Client, "fra")
	f.Enrol("fra2", trust.Server, "fra")
	f.Enrol("fra3", trust.Server, "fra")
	awaitVoters(f, 30*time.Second)
}

// wantNewKey waits until the client agent c has only the present gossip key of fra2, which must differ from former.
func wantNewKey(f *lab.Fleet, former string, meanwhile func()) {
	f.T.Helper()
	f.Retry("a new gossip key", func() error {
		meanwhile()
		if keys := f.Identity("c").Ledger.LAN.Keys; slices.Contains(keys, former) || !slices.Equal(keys, f.Identity("fra2").Ledger.LAN.Keys) {
			return errors.New("the client agent lacks it")
		}
		return nil
	})
	f.WantWeb("fra2", "c", "fra")
}

func TestClientOfRevokedServerStaysAlive(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		enrolWatcher(f)
		former := f.Identity("c").Ledger.LAN.Keys[0]
		f.Insist("fra2", "PUT /v1/enrolment/revoke", `{"Node": "fra1"}`)
		wantNewKey(f, former, func() {
			if !slices.Contains(f.Identity("c").Ledger.LAN.Keys, f.Identity("fra2").Ledger.LAN.Keys[0]) {
				f.T.Fatal("the servers use a gossip key that the client agent lacks")
			}
		})
	})
}

func TestClientOfCutOffServerGetsNewKey(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		enrolWatcher(f)
		former := f.Identity("c").Ledger.LAN.Keys[0]
		f.Net.Cut(f.Nodes["fra1"].IP, f.Nodes["fra2"].IP)
		f.Net.Cut(f.Nodes["fra1"].IP, f.Nodes["fra3"].IP)
		f.Insist("fra2", "PUT /v1/enrolment/revoke", `{"Node": "fra1"}`)
		wantNewKey(f, former, func() {})
	})
}

// enrolCutOff adds the client agent c, which then reaches fra1 only by gossip. It returns their gossip key.
func enrolCutOff(f *lab.Fleet) string {
	f.Enrol("c", trust.Client, "fra")
	f.WantWeb("fra1", "c", "fra")
	f.Net.CutPort(f.Nodes["c"].IP, f.Nodes["fra1"].IP, 8300)
	return f.Identity("c").Ledger.LAN.Keys[0]
}

func TestNewKeyWaitsForLiveMember(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		former := enrolCutOff(f)
		f.Insist("fra1", "PUT /v1/enrolment/replace-root", "{}")
		const period = 25 * time.Second // longer than a rotation that does not wait, and shorter than the wait
		f.Consistently(period, "the client agent stays alive", resolves(f, "fra1", "web.service.consul.", "c"))
		f.Retry("the end of the wait", func() error {
			if slices.Contains(f.Identity("fra1").Ledger.LAN.Keys, former) {
				return errors.New("the server has the former key")
			}
			return nil
		})
		f.WantAddress("fra1", "web.service.consul.", "c", false)
		f.Net.HealAll()
		f.WantWeb("fra1", "c", "fra")
	})
}

func TestKeyringDoesNotCutOffLiveMember(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		const key = `{"Key": "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="}`
		enrolCutOff(f)
		f.Insist("fra1", "POST /v1/operator/keyring", key)
		_, err := f.Request("fra1", f.Root, "PUT /v1/operator/keyring", key)
		f.WantRefusal(err, "allow TCP from c to")
		list := f.Insist("fra1", "GET /v1/operator/keyring", "")
		if !strings.Contains(list, `Cu5s=":1`) || !strings.Contains(list, `"c":"it has other keys`) {
			f.T.Errorf("the list counts the client agent, or does not name it: %s", list)
		}
		f.Net.HealAll()
		f.Insist("fra1", "PUT /v1/operator/keyring", key)
	})
}

func TestNewSiteTakesRevokedName(t *testing.T) {
	for _, role := range []trust.Role{trust.NewDatacenter, trust.NewBranch} {
		t.Run(string(role), func(t *testing.T) {
			lab.WithFleet(t, func(f *lab.Fleet) {
				f.Enrol("ams1", trust.NewDatacenter, "ams")
				f.Enrol("old", role, "shop")
				f.WantWeb("ams1", "old", "shop")
				f.Insist("fra1", "PUT /v1/enrolment/revoke", `{"Site": "shop"}`)
				f.Enrol("new", role, "shop")
				f.WantWeb("fra1", "new", "shop")
				f.WantWeb("ams1", "new", "shop")
				f.WantWeb("new", "ams1", "ams")
			})
		})
	}
}

func TestServerEnrolsWhilePrimaryIsDown(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Enrol("ber1", trust.NewDatacenter, "ber")
		f.WantWeb("ams1", "ber1", "ber")
		harness.Must(f.T, f.Stop(f.Nodes["fra1"]))
		f.Enrol("ams2", trust.Server, "ams")
		f.WantWeb("ams2", "ber1", "ber")
		harness.Must(f.T, f.Start(f.Nodes["fra1"]))
		f.Insist("fra1", "PUT /v1/acl/token/"+f.Identity("ams1").Self.Accessors.DNS, "{}") // the borrowed token loses its rights
		time.Sleep(time.Minute)                                                            // until no cache has the former rights
		f.WantWeb("ams2", "ber1", "ber")
	})
}

func TestBranchEnrolsWhileFormerPrimaryIsDown(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("fra2", trust.Server, "fra")
		f.Enrol("fra3", trust.Server, "fra")
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Eventually(15*time.Second, "ams replicates", federationIsHealthy(f, "ams1"))
		f.Settle()
		servers := []string{"fra1", "fra2", "fra3"}
		for _, key := range servers {
			harness.Must(f.T, f.Stop(f.Nodes[key]))
		}
		f.Insist("ams1", "PUT /v1/operator/federation/promote", `{}`)
		f.Insist("ams1", "PUT /v1/enrolment/replace-root", "")
		f.Enrol("shop1", trust.NewBranch, "shop")
		for _, key := range servers {
			harness.Must(f.T, f.Start(f.Nodes[key]))
		}
		f.WantNode("shop1", "fra1", "fra")
	})
}

func TestBranchMovesToAnotherHub(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Enrol("shop1", trust.NewBranch, "shop")
		f.Eventually(15*time.Second, "ams replicates", federationIsHealthy(f, "ams1"))
		f.Settle()
		harness.Must(f.T, f.Stop(f.Nodes["fra1"]))
		f.Insist("ams1", "PUT /v1/operator/federation/promote", `{}`)
		if reply := f.Insist("ams1", "PUT /v1/enrolment/revoke", `{"Site": "fra"}`); !strings.Contains(reply, "whose hub") {
			f.T.Errorf("the reply does not warn of the branch: %s", reply)
		}
		shop := f.Nodes["shop1"]
		config, err := os.ReadFile(shop.Dir() + ".hcl")
		moved := strings.ReplaceAll(string(config), f.Nodes["fra1"].IP, f.Nodes["ams1"].IP)
		harness.Must(f.T, err, f.Stop(shop), os.WriteFile(shop.Dir()+".hcl", []byte(moved), 0o600), f.Start(shop))
		f.WantWeb("shop1", "ams1", "ams")
		f.WantWeb("ams1", "shop1", "shop")
	})
}

func TestLeaderGetsNewsThatOnlyFollowersHear(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Enrol("ams2", trust.Server, "ams")
		f.Enrol("ams3", trust.Server, "ams")
		f.Net.Cut(f.Nodes["fra1"].IP, f.Nodes["ams1"].IP)
		f.Insist("fra1", "PUT /v1/enrolment/replace-root", "")
		wantRootOf(f, "fra1", "ams1")
	})
}
