package daemon_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/model/trust"
	"consul.internal/rpc"
)

func (f *fleet) enrolmentStatus(at string) trust.Status { return f.nodes[at].d.EnrolmentStatus() }

// wantCondition waits until the enrolment's conditions at an agent contain all texts.
func (f *fleet) wantCondition(at string, texts ...string) {
	f.t.Helper()
	f.eventually("the enrolment's status at "+at, func() error {
		status := f.enrolmentStatus(at)
		for _, text := range texts {
			if got := fmt.Sprint(status.Conditions()); !strings.Contains(got, text) {
				return fmt.Errorf("got %s, want %q", got, text)
			}
		}
		return nil
	})
}

// confirmAt waits until a server reports a change, and confirms it.
func (f *fleet) confirmAt(at, change string) {
	f.t.Helper()
	f.wantCondition(at, change, "consul confirm")
	body := fmt.Sprintf(`{"Code": %q}`, f.enrolmentStatus(at).Unconfirmed[0].Code)
	_, err := f.request(at, f.identity(at).Secrets().ReadOnly, "PUT /v1/agent/enrolment/confirm", body)
	f.wantRefusal(err, "403")
	f.must(at, "PUT /v1/agent/enrolment/confirm", body)
}

func (f *fleet) wantRootOf(source string, machines ...string) {
	f.t.Helper()
	for _, key := range machines {
		f.eventually("the root at "+key, func() error {
			if f.identity(key).Ledger.RootID() != f.identity(source).Ledger.RootID() {
				return errors.New("it differs from that of " + source)
			}
			return nil
		})
	}
}

func (f *fleet) heal(key string, others ...string) {
	for _, other := range others {
		f.net.Heal(f.nodes[key].ip, f.nodes[other].ip)
	}
}

// TestLostSnapshotReachesSiteThatWasOff lets a site that has missed the new root meet a rebuild from a lost snapshot first.
func TestLostSnapshotReachesSiteThatWasOff(t *testing.T) {
	for _, thiefsRoots := range []int{0, 2} {
		t.Run(fmt.Sprint(thiefsRoots, " roots of the thief"), func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				f.enrol("lon1", trust.NewDatacenter, "lon")
				f.enrol("ams1", trust.NewDatacenter, "ams")
				f.wantWeb("ams1", "lon1", "lon")
				snapshot, lostToken := f.oldAndLive(), f.root
				f.cutFrom("ams1", "fra1", "lon1")
				f.must("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
				f.replaceManagementToken()
				f.wait(20 * time.Second)
				f.rebuild(rebuilding{key: "thief", snapshot: snapshot, join: "ams1", force: true})
				f.eventually("ams follows the thief", func() error {
					if f.identity("ams1").Ledger.Machine(f.identity("thief").Self.ID()) == nil {
						return errors.New("it lacks the record")
					}
					return nil
				})
				for range thiefsRoots {
					f.eventually("a root of the thief", func() error {
						_, err := f.request("thief", lostToken, "PUT /v1/enrolment/replace-root", "")
						return err
					})
					f.wantRootOf("thief", "ams1")
				}
				owners := f.identity("fra1").Ledger
				f.heal("ams1", "fra1", "lon1")
				f.wait(25 * time.Second)

				for _, key := range []string{"fra1", "lon1"} {
					if l := f.identity(key).Ledger; l.RootID() != owners.RootID() || len(l.Servers) != 3 || len(l.Revoked()) > 0 {
						f.t.Fatalf("%s believes the thief: it has %d roots, %d servers and %d revocations", key, len(l.Roots), len(l.Servers), len(l.Revoked()))
					}
				}
				for _, key := range []string{"ams1", "thief"} {
					if bytes.Equal(f.identity(key).Ledger.RootKey, owners.RootKey) {
						f.t.Errorf("%s has the key of the new root", key)
					}
				}
				if len(f.validAt("lon1", []string{lostToken})) > 0 {
					f.t.Error("lon accepts the deleted management token")
				}
				f.wantKey("lon1", "data?raw&dc=fra", "live")
				f.wantCondition("lon1", "a rebuild of fra with server thief", "consul revoke -site=ams")
				f.wantCondition("fra1", "refuses this machine, so it may follow a thief", "consul revoke -site=ams")
				if refusals := f.enrolmentStatus("fra1").Refusals; len(refusals) > 0 {
					f.t.Errorf("the real primary is told to enrol again: %v", refusals)
				}
				f.must("fra1", "PUT /v1/enrolment/revoke", `{"Site": "ams"}`)
				f.wantCondition("fra1", "the certificate renews itself")
				f.wantCondition("lon1", "the certificate renews itself")
			})
		})
	}
}

// TestChangesOfCutOffSitesAwaitConfirmation lets a datacenter enrol a server and revoke a site while it misses a new root.
func TestChangesOfCutOffSitesAwaitConfirmation(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("ams1", trust.NewDatacenter, "ams")
		gone, err := f.apply("10.9.9.9", "gone1", f.invite("fra1", rpc.InviteRequest{Role: trust.NewBranch, Site: "gone"}))
		mustSucceed(f.t, err)
		code := f.invite("ams1", rpc.InviteRequest{Role: trust.Server})
		f.wait(5 * time.Second)
		f.cutFrom("ams1", "fra1")
		f.must("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
		f.must("ams1", "PUT /v1/enrolment/revoke", `{"Site": "gone"}`)
		ams2, err := f.apply("10.9.9.8", "ams2", code)
		mustSucceed(f.t, err)
		f.heal("ams1", "fra1")

		f.wantCondition("fra1", "the enrolment of server ams2 of ams", "the revocation of site gone")
		f.wantCondition("ams1", "server fra1 of fra withholds its new root")
		f.restart("fra1", func(*trust.Identity) {})
		if l := f.identity("fra1").Ledger; l.IsRevoked(&gone.Identity.Self) || l.RootID() == f.identity("ams1").Ledger.RootID() {
			f.t.Fatal("the sites have merged their ledgers without a confirmation")
		}
		_, err = f.request("fra1", f.root, "PUT /v1/agent/enrolment/confirm", `{"Code": "00"}`)
		f.wantRefusal(err, "404")
		f.confirmAt("fra1", "ams2")
		f.wantRootOf("fra1", "ams1")
		if l := f.identity("fra1").Ledger; !l.IsRevoked(&gone.Identity.Self) || l.Machine(ams2.Identity.Self.ID()) == nil {
			f.t.Error("the confirmed changes have no effect")
		}
		f.wantWeb("fra1", "ams1", "ams")
		f.wantCondition("fra1", "the certificate renews itself")
		f.wantCondition("ams1", "the certificate renews itself")
	})
}

// TestTwoPrimariesReplaceTheRoot joins two sites that have each made a root. Their client agents must follow the result.
func TestTwoPrimariesReplaceTheRoot(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("c", trust.Client, "fra")
		f.enrol("ams1", trust.NewDatacenter, "ams")
		f.wait(15 * time.Second)
		f.cutFrom("ams1", "fra1")
		f.must("fra1", "PUT /v1/enrolment/replace-root", "")
		f.wait(time.Minute)
		f.must("ams1", "PUT /v1/operator/federation/promote", `{}`)
		f.must("ams1", "PUT /v1/enrolment/replace-root", "")
		f.must("ams1", "PUT /v1/enrolment/replace-root", "")
		f.heal("ams1", "fra1")
		f.confirmAt("ams1", "the new root")
		f.confirmAt("fra1", "the new root")
		f.wantRootOf("ams1", "fra1", "c")
		f.wantWeb("c", "ams1", "ams")
	})
}

// TestServerThatWasOffMeetsThief lets one of three servers take a thief's record into its ledger. No machine may end up with both
// that record and the new root.
func TestServerThatWasOffMeetsThief(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrolWatcher()
		mustSucceed(f.t, f.stop(f.nodes["fra3"]))
		lost := f.identity("fra3")
		f.must("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
		f.wait(30 * time.Second)
		thief := &trust.Machine{Name: "thief", Site: lost.Self.Site, Server: true, Key: "01"}
		lost.Ledger = lost.Ledger.Merge(trust.Of(thief))
		mustSucceed(f.t, identity.Save(f.identityDir("fra3"), lost), f.start(f.nodes["fra3"]))
		f.wait(time.Minute)
		f.wantCondition("fra1", "the enrolment of server thief", "consul revoke fra3")
		for _, key := range []string{"fra1", "fra2", "fra3", "c"} {
			if l := f.identity(key).Ledger; l.Machine(thief.ID()) != nil && l.RootID() != lost.Ledger.RootID() {
				f.t.Errorf("%s has both the new root and the thief's record", key)
			}
		}
	})
}
