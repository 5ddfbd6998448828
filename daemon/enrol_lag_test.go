package daemon_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"consul.internal/model/trust"
)

// cutFrom cuts a machine off from others.
func (f *fleet) cutFrom(key string, others ...string) {
	for _, other := range others {
		f.net.Cut(f.nodes[key].ip, f.nodes[other].ip)
	}
}

// replaceTokensAt replaces the secrets of all machines, waits until the former ones have ended, and returns those of a machine.
func (f *fleet) replaceTokensAt(server, machine string) trust.Tokens {
	f.t.Helper()
	f.must(server, "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
	f.wait(15 * time.Second)
	return f.identity(machine).Self.Accessors.Map(func(accessor string) string {
		var token struct{ SecretID string }
		mustSucceed(f.t, json.Unmarshal([]byte(f.must(server, "GET /v1/acl/token/"+accessor, "")), &token))
		return token.SecretID
	})
}

// TestClientMeetsServerWithOldSecrets lets a client agent with new secrets reach only a server that has missed them. That server must
// neither refuse the new secrets nor hand out the former ones.
func TestClientMeetsServerWithOldSecrets(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrolWatcher()
		f.wantWeb("c", "c", "fra")
		f.cutFrom("c", "fra2", "fra3") // the agent's names thus stay at the position of fra1
		f.cutFrom("fra1", "fra2", "fra3")
		want := f.replaceTokensAt("fra2", "c")
		f.restart("c", func(id *trust.Identity) { id.TakeSecrets(want) })
		for range 40 {
			f.wait(250 * time.Millisecond)
			if got := f.identity("c").Secrets(); got != want {
				f.t.Fatalf("the agent has the secrets %v, want %v", got, want)
			}
			if _, err := f.resolve("c", "web.service.fra.consul."); err != nil && !strings.Contains(err.Error(), f.nodes["c"].ip) {
				f.t.Fatalf("want the last known answer: %v", err)
			}
		}
	})
}

// TestClientGetsNewSecretsWithoutLeader lets a client agent with ended secrets return to a server that has lost its leader.
func TestClientGetsNewSecretsWithoutLeader(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrolWatcher()
		mustSucceed(f.t, f.stop(f.nodes["c"]))
		want := f.replaceTokensAt("fra2", "c")
		mustSucceed(f.t, f.kill(f.nodes["fra2"]), f.kill(f.nodes["fra3"]), f.start(f.nodes["c"]))
		f.eventually("new secrets", func() error {
			if got := f.identity("c").Secrets(); got != want {
				return fmt.Errorf("the agent has %v, want %v", got, want)
			}
			return nil
		})
	})
}

// TestClientWatchesServerThatMissesNewSecrets cuts the server that a client agent watches off from the others. The agent must get its
// new secrets from another server, although the watched one reports no change.
func TestClientWatchesServerThatMissesNewSecrets(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrolWatcher()
		f.wantWeb("c", "c", "fra")
		f.cutFrom("fra1", "fra2", "fra3")
		f.wait(5 * time.Second) // for an election
		want := f.replaceTokensAt("fra2", "c")
		f.eventually("new secrets", func() error {
			_, _ = f.resolve("c", "web.service.fra.consul.") // a refused query makes the agent try another server
			if got := f.identity("c").Secrets(); got != want {
				return fmt.Errorf("the agent has %v, want %v", got, want)
			}
			return nil
		})
		f.wantWeb("c", "c", "fra")
	})
}
