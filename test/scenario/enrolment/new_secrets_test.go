package enrolment_test

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/httpapi/situation"
	"consul.internal/internal/fault"
	"consul.internal/model/condition"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestCutOffHubServerDeniesNoAlias lets a branch ask about a new token at a server that does not know yet that it is cut off.
func TestCutOffHubServerDeniesNoAlias(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		enrolWatcher(f)
		f.Enrol("shop1", trust.NewBranch, "shop")
		f.WantWeb("fra1", "shop1", "shop")
		f.Insist("fra1", "POST /v1/operator/raft/transfer-leader", "")
		conn, err := linkAs(f, f.Nodes["shop1"].TLS.InternalRPC, "shop")
		harness.Must(f.T, err)
		const accessor, secret = "00000000-0000-4000-8000-00000000000a", "00000000-0000-4000-8000-00000000000b"
		alias := acl.Alias(accessor, secret, f.Identity("shop1").Self.Site.ID)
		gives := func(want error) lab.Look {
			return func() error {
				_, err := rpc.Call(f.T.Context(), conn, rpc.ACLResolve, &rpc.ACLResolveRequest{Target: rpc.Target{Token: alias}})
				return lab.Unless(errors.Is(err, want), "resolving the alias at fra1: got %v, want %v", err, want)
			}
		}
		f.Retry("a follower denies an unknown alias", gives(fault.NotFound))

		cutFrom(f, "fra1", "fra2", "fra3")
		f.Insist("fra2", "PUT /v1/acl/token", `{"AccessorID": "`+accessor+`", "SecretID": "`+secret+`"}`)
		f.Consistently(3*time.Second, "while fra1 is cut off", gives(fault.NoLeader))
		f.Net.Heal(f.Nodes["fra1"].IP, f.Nodes["fra2"].IP)
		f.Net.Heal(f.Nodes["fra1"].IP, f.Nodes["fra3"].IP)
		f.Retry("after the cut", gives(nil))
	})
}

// TestClientGetsNewSecretsAfterOutage replaces the root when the pauses of a client agent have grown, because its server was down.
// The agent must have its new secrets well before the former ones end.
func TestClientGetsNewSecretsAfterOutage(t *testing.T) {
	for name, after := range map[string]time.Duration{"during a pause": 0, "after the first exchange": 9 * time.Second} {
		t.Run(name, func(t *testing.T) {
			lab.WithFleet(t, func(f *lab.Fleet) {
				f.Enrol("c", trust.Client, "fra")
				f.Settle()
				former := f.Identity("c").Secrets().DNS
				hasFormer := func(want bool) lab.Look {
					return func() error {
						got := f.Identity("c").Secrets().DNS == former
						return lab.Unless(got == want, "the agent has its former secret: got %t, want %t", got, want)
					}
				}
				f.Down("fra1")
				f.Consistently(30*time.Second, "the server is down", hasFormer(true))
				f.Up("fra1")
				f.Consistently(after, "the server is back", hasFormer(true))
				f.Insist("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
				f.Eventually(4500*time.Millisecond, "new secrets", hasFormer(false))
			})
		})
	}
}

// TestPrimaryDiesAmidNewSecrets checks the stated limit: ams has the new secrets and ber has not, until the primary runs again.
func TestPrimaryDiesAmidNewSecrets(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Enrol("ber1", trust.NewDatacenter, "ber")
		f.WantWeb("ams1", "ber1", "ber")
		f.WantWeb("ber1", "ams1", "ams")
		blames := func(at string, want bool) lab.Look {
			return func() error {
				reply, err := f.Request(at, f.Root, "GET "+situation.Path, "")
				got := strings.Contains(reply, string(condition.SecretsDiffer.Code))
				return errors.Join(err, lab.Unless(got == want, "the status of %s is %s; want secrets-differ: %t", at, reply, want))
			}
		}
		f.Settle()
		f.Down("fra1")
		f.Consistently(15*time.Second, "the primary is down", blames("ams1", false))
		cutFrom(f, "ams1", "ber1")
		f.Consistently(15*time.Second, "ber is cut off too", blames("ams1", false))
		f.Net.Heal(f.Nodes["ams1"].IP, f.Nodes["ber1"].IP)
		f.Up("fra1")
		f.WantWeb("ams1", "ber1", "ber")
		f.WantNode("ams1", "fra1", "fra")

		cutFrom(f, "ber1", "fra1", "ams1")
		former := f.Nodes["ams1"].Tokens.DNS()
		f.Insist("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
		f.Retry("ams has the new secrets", func() error { return lab.Unless(f.Nodes["ams1"].Tokens.DNS() != former, "it has the former ones") })
		f.Down("fra1")
		f.Net.Heal(f.Nodes["ber1"].IP, f.Nodes["ams1"].IP)
		f.Net.Heal(f.Nodes["ber1"].IP, f.Nodes["fra1"].IP)
		for _, at := range []string{"ams1", "ber1"} {
			f.Eventually(20*time.Second, "the status gives the cause", blames(at, true))
		}
		f.Consistently(time.Minute, "the status keeps the cause", blames("ams1", true))
		f.Now("the names still arrive", lab.All(
			resolves(f, "ams1", "web.service.ber.consul.", "ber1"), resolves(f, "ber1", "web.service.ams.consul.", "ams1")))
		for _, at := range []string{"ams1", "ber1"} {
			var report situation.Report
			harness.Must(f.T, json.Unmarshal([]byte(f.Insist(at, "GET "+situation.Path, "")), &report))
			for _, shown := range report.Causes() {
				if shown.Code == condition.DNSTokenRefused.Code || shown.Code == condition.AgentTokenInsufficient.Code {
					f.T.Errorf("the status of %s advises %q, but a new token cannot help", at, shown.Next)
				}
			}
		}

		f.Up("fra1")
		f.Eventually(30*time.Second, "the secrets replicate", blames("ams1", false))
		f.Consistently(5*time.Second, "the finding has gone", blames("ams1", false))
	})
}

// TestServerWithoutLeaderKeepsOwnNames gives a server a new DNS secret that its state lacks. Its own datacenter's names must not depend on
// the primary, which alone can check that secret (G2).
func TestServerWithoutLeaderKeepsOwnNames(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Enrol("ams2", trust.Server, "ams")
		f.Enrol("ams3", trust.Server, "ams")
		f.Settle()
		own := remembers(f, "ams3", "web.service.consul.", "ams1")
		cutFrom(f, "ams3", "ams1", "ams2")
		former := f.Nodes["ams3"].Tokens.DNS()
		f.Insist("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
		f.Retry("ams3 has the new secret", func() error { return lab.Unless(f.Nodes["ams3"].Tokens.DNS() != former, "it has the former one") })
		f.Consistently(15*time.Second, "the primary can check the secret", own)

		f.Down("fra1")
		f.Consistently(15*time.Second, "the primary is down", own)
		f.Down("ams3")
		f.Up("ams3")
		f.Eventually(time.Second, "after a restart", own)
		f.Consistently(15*time.Second, "after a restart", own)
	})
}
