package enrolment_test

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
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

func enrolmentStatus(f *lab.Fleet, at string) trust.Status { return f.Nodes[at].EnrolmentStatus() }

// wantCondition waits until the enrolment's conditions at an agent contain all texts.
func wantCondition(f *lab.Fleet, at string, texts ...string) {
	f.T.Helper()
	f.Retry("the enrolment's status at "+at, func() error {
		status := enrolmentStatus(f, at)
		for _, text := range texts {
			if got := fmt.Sprint(status.Conditions()); !strings.Contains(got, text) {
				return fmt.Errorf("got %s, want %q", got, text)
			}
		}
		return nil
	})
}

// confirmAt waits until a server reports a change, and confirms it.
func confirmAt(f *lab.Fleet, at, change string) {
	f.T.Helper()
	wantCondition(f, at, change, "consul confirm")
	body := fmt.Sprintf(`{"Code": %q}`, enrolmentStatus(f, at).Unconfirmed[0].Code)
	_, err := f.Request(at, f.Identity(at).Secrets().ReadOnly, "PUT /v1/agent/enrolment/confirm", body)
	f.WantRefusal(err, "403")
	f.Insist(at, "PUT /v1/agent/enrolment/confirm", body)
}

func wantRootOf(f *lab.Fleet, source string, machines ...string) {
	f.T.Helper()
	f.Retry("the root of "+source, sameRoot(f, source, machines...))
}

func heal(f *lab.Fleet, key string, others ...string) {
	for _, other := range others {
		f.Net.Heal(f.Nodes[key].IP, f.Nodes[other].IP)
	}
}

// TestLostSnapshotReachesSiteThatWasOff lets a site that has missed the new root meet a rebuild from a lost snapshot first.
func TestLostSnapshotReachesSiteThatWasOff(t *testing.T) {
	for _, thiefsRoots := range []int{0, 2} {
		t.Run(fmt.Sprint(thiefsRoots, " roots of the thief"), func(t *testing.T) {
			lab.WithFleet(t, func(f *lab.Fleet) {
				f.Enrol("lon1", trust.NewDatacenter, "lon")
				f.Enrol("ams1", trust.NewDatacenter, "ams")
				f.WantWeb("ams1", "lon1", "lon")
				snapshot, lostToken := oldAndLive(f), f.Root
				lost := append(f.Identity("lon1").Secrets().All(), lostToken)
				cutFrom(f, "ams1", "fra1", "lon1")
				f.Insist("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
				replaceManagementToken(f)
				f.Eventually(20*time.Second, "lon follows the new root", sameRoot(f, "fra1", "lon1"), hasRefused(f, "lon1", lost...))
				rebuild(f, rebuilding{key: "thief", snapshot: snapshot, join: "ams1", force: true})
				f.Retry("ams follows the thief", func() error {
					if f.Identity("ams1").Ledger.Machine(f.Identity("thief").Self.ID()) == nil {
						return errors.New("it lacks the record")
					}
					return nil
				})
				for range thiefsRoots {
					f.Retry("a root of the thief", func() error {
						_, err := f.Request("thief", lostToken, "PUT /v1/enrolment/replace-root", "")
						return err
					})
					wantRootOf(f, "thief", "ams1")
				}
				owners := f.Identity("fra1").Ledger
				heal(f, "ams1", "fra1", "lon1")
				f.Consistently(25*time.Second, "the thief gains nothing", every(time.Second, func() error {
					for _, key := range []string{"fra1", "lon1"} {
						if l := f.Identity(key).Ledger; l.RootID() != owners.RootID() || len(l.Servers) != 3 || len(l.Revoked()) > 0 {
							return fmt.Errorf("%s believes the thief: it has %d roots, %d servers and %d revocations",
								key, len(l.Roots), len(l.Servers), len(l.Revoked()))
						}
					}
					for _, key := range []string{"ams1", "thief"} {
						if bytes.Equal(f.Identity(key).Ledger.RootKey, owners.RootKey) {
							return fmt.Errorf("%s has the key of the new root", key)
						}
					}
					if len(validAt(f, "lon1", []string{lostToken})) > 0 {
						return errors.New("lon accepts the deleted management token")
					}
					return nil
				}))
				wantKey(f, "lon1", "data?raw&dc=fra", "live")
				wantCondition(f, "lon1", "a rebuild of fra with server thief", "consul revoke -site=ams")
				wantCondition(f, "fra1", "refuses this machine, so it may follow a thief", "consul revoke -site=ams")
				if refusals := enrolmentStatus(f, "fra1").Refusals; len(refusals) > 0 {
					f.T.Errorf("the real primary is told to enrol again: %v", refusals)
				}
				f.Insist("fra1", "PUT /v1/enrolment/revoke", `{"Site": "ams"}`)
				wantCondition(f, "fra1", "the certificate renews itself")
				wantCondition(f, "lon1", "the certificate renews itself")
			})
		})
	}
}

// TestChangesOfCutOffSitesAwaitConfirmation lets a datacenter enrol a server and revoke a site while it misses a new root.
func TestChangesOfCutOffSitesAwaitConfirmation(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		gone, err := f.Apply("10.9.9.9", "gone1", f.Invite("fra1", rpc.InviteRequest{Role: trust.NewBranch, Site: "gone"}))
		harness.Must(f.T, err)
		code := f.Invite("ams1", rpc.InviteRequest{Role: trust.Server})
		f.Eventually(5*time.Second, "ams hears of the branch", func() error {
			if f.Nodes["ams1"].Identity().Ledger.Machine(gone.Identity.Self.ID()) == nil {
				return errors.New("it lacks the record of gone1")
			}
			return nil
		})
		f.Settle()
		cutFrom(f, "ams1", "fra1")
		f.Insist("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
		f.Insist("ams1", "PUT /v1/enrolment/revoke", `{"Site": "gone"}`)
		ams2, err := f.Apply("10.9.9.8", "ams2", code)
		harness.Must(f.T, err)
		heal(f, "ams1", "fra1")

		wantCondition(f, "fra1", "the enrolment of server ams2 of ams", "the revocation of site gone")
		wantCondition(f, "ams1", "server fra1 of fra withholds its new root")
		restart(f, "fra1", func(*trust.Identity) {})
		if l := f.Identity("fra1").Ledger; l.IsRevoked(&gone.Identity.Self) || l.RootID() == f.Identity("ams1").Ledger.RootID() {
			f.T.Fatal("the sites have merged their ledgers without a confirmation")
		}
		_, err = f.Request("fra1", f.Root, "PUT /v1/agent/enrolment/confirm", `{"Code": "00"}`)
		f.WantRefusal(err, "404")
		confirmAt(f, "fra1", "ams2")
		wantRootOf(f, "fra1", "ams1")
		if l := f.Identity("fra1").Ledger; !l.IsRevoked(&gone.Identity.Self) || l.Machine(ams2.Identity.Self.ID()) == nil {
			f.T.Error("the confirmed changes have no effect")
		}
		f.WantWeb("fra1", "ams1", "ams")
		wantCondition(f, "fra1", "the certificate renews itself")
		wantCondition(f, "ams1", "the certificate renews itself")
	})
}

// TestTwoPrimariesReplaceTheRoot joins two sites that have each made a root. Their client agents must follow the result.
func TestTwoPrimariesReplaceTheRoot(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("c", trust.Client, "fra")
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Eventually(15*time.Second, "ams replicates", federationIsHealthy(f, "ams1"))
		f.Settle()
		cutFrom(f, "ams1", "fra1")
		f.Insist("fra1", "PUT /v1/enrolment/replace-root", "")
		f.Eventually(time.Minute, "fra replaces its keys without ams", keysReplaced(f, "fra1", "c"))
		f.Insist("ams1", "PUT /v1/operator/federation/promote", `{}`)
		f.Insist("ams1", "PUT /v1/enrolment/replace-root", "")
		f.Insist("ams1", "PUT /v1/enrolment/replace-root", "")
		heal(f, "ams1", "fra1")
		confirmAt(f, "ams1", "the new root")
		confirmAt(f, "fra1", "the new root")
		wantRootOf(f, "ams1", "fra1", "c")
		f.WantWeb("c", "ams1", "ams")
	})
}

// TestServerThatWasOffMeetsThief lets one of three servers take a thief's record into its ledger. No machine may end up with both
// that record and the new root.
func TestServerThatWasOffMeetsThief(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		enrolWatcher(f)
		harness.Must(f.T, f.Stop(f.Nodes["fra3"]))
		lost := f.Identity("fra3")
		f.Insist("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
		f.Eventually(30*time.Second, "the keys and secrets of fra3 end",
			keysReplaced(f, "fra1", "fra2", "c"), hasRefused(f, "fra1", lost.Secrets().All()...))
		thief := &trust.Machine{Name: "thief", Site: lost.Self.Site, Server: true, Key: "01"}
		lost.Ledger = lost.Ledger.Merge(trust.Of(thief))
		harness.Must(f.T, identity.Save(f.IdentityDir("fra3"), lost), f.Start(f.Nodes["fra3"]))
		f.Consistently(time.Minute, "the ledgers stay apart", every(time.Second, func() error {
			for _, key := range f.Order {
				if l := f.Identity(key).Ledger; l.Machine(thief.ID()) != nil && l.RootID() != lost.Ledger.RootID() {
					return fmt.Errorf("%s has both the new root and the thief's record", key)
				}
			}
			return nil
		}))
		wantCondition(f, "fra1", "the enrolment of server thief", "consul revoke fra3")
	})
}
