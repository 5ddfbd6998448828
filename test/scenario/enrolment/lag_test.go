package enrolment_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"consul.internal/model/trust"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// cutFrom cuts a machine off from others.
func cutFrom(f *lab.Fleet, key string, others ...string) {
	for _, other := range others {
		f.Net.Cut(f.Nodes[key].IP, f.Nodes[other].IP)
	}
}

// replaceTokensAt replaces the secrets of all machines, waits until the former ones have ended, and returns those of a machine.
func replaceTokensAt(f *lab.Fleet, server, machine string) trust.Tokens {
	f.T.Helper()
	former := f.Identity(machine).Secrets().All()
	f.Insist(server, "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
	f.Eventually(15*time.Second, "the former secrets end", hasRefused(f, server, former...))
	return f.Identity(machine).Self.Accessors.Map(func(accessor string) string {
		var token struct{ SecretID string }
		harness.Must(f.T, json.Unmarshal([]byte(f.Insist(server, "GET /v1/acl/token/"+accessor, "")), &token))
		return token.SecretID
	})
}

// TestClientMeetsServerWithOldSecrets lets a client agent with new secrets reach only a server that has missed them. That server must
// neither refuse the new secrets nor hand out the former ones.
func TestClientMeetsServerWithOldSecrets(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		enrolWatcher(f)
		f.WantWeb("c", "c", "fra")
		cutFrom(f, "c", "fra2", "fra3") // the agent's names thus stay at the position of fra1
		cutFrom(f, "fra1", "fra2", "fra3")
		want := replaceTokensAt(f, "fra2", "c")
		restart(f, "c", func(id *trust.Identity) { id.TakeSecrets(want) })
		f.Consistently(10*time.Second, "the agent keeps its secrets and its answer",
			every(200*time.Millisecond, hasSecrets(f, "c", want), remembers(f, "c", "web.service.fra.consul.", "c")))
	})
}

// TestClientGetsNewSecretsWithoutLeader lets a client agent with ended secrets return to a server that has lost its leader.
func TestClientGetsNewSecretsWithoutLeader(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		enrolWatcher(f)
		harness.Must(f.T, f.Stop(f.Nodes["c"]))
		want := replaceTokensAt(f, "fra2", "c")
		harness.Must(f.T, f.Kill(f.Nodes["fra2"]), f.Kill(f.Nodes["fra3"]), f.Start(f.Nodes["c"]))
		f.Retry("new secrets", hasSecrets(f, "c", want))
	})
}

// TestClientWatchesServerThatMissesNewSecrets cuts the server that a client agent watches off from the others. The agent must get its
// new secrets from another server, although the watched one reports no change.
func TestClientWatchesServerThatMissesNewSecrets(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		enrolWatcher(f)
		f.WantWeb("c", "c", "fra")
		cutFrom(f, "fra1", "fra2", "fra3")
		f.Eventually(5*time.Second, "an election", func() error {
			if !f.Nodes["fra2"].Store.IsLeader() && !f.Nodes["fra3"].Store.IsLeader() {
				return errors.New("neither fra2 nor fra3 leads")
			}
			return nil
		})
		want := replaceTokensAt(f, "fra2", "c")
		f.Retry("new secrets", func() error {
			_, _ = f.Resolve("c", "web.service.fra.consul.") // a refused query makes the agent try another server
			return hasSecrets(f, "c", want)()
		})
		f.WantWeb("c", "c", "fra")
	})
}

// TestBranchOutlastsHubsSecret asks a branch for new names while the former secret of its hub's DNS token expires.
func TestBranchOutlastsHubsSecret(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Enrol("shop1", trust.NewBranch, "shop")
		f.Enrol("shop2", trust.Server, "shop")
		f.WantWeb("shop1", "ams1", "ams")
		f.Retry("shop2 votes", func() error {
			peers := f.Nodes["shop1"].Store.Stats()["num_peers"]
			return lab.Unless(peers == "1", "shop1 has %s peers", peers)
		})
		f.Down("shop2") // without a leader, the branch keeps its own secret, and so does not subscribe again
		logs := f.Nodes["shop1"].Logs
		logs.TakeAll()
		f.Insist("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
		asked := 0
		f.Consistently(15*time.Second, "after the new root", func() error {
			asked++
			got, refusals := f.Nodes["shop1"].Ask(fmt.Sprintf("new%d.service.ams", asked)), logs.FilterMessageSnippet("does not pass on").All()
			return lab.Unless(got == "NXDOMAIN" && len(refusals) == 0, "got %s and the warnings %v, want only NXDOMAIN", got, refusals)
		})
	})
}
