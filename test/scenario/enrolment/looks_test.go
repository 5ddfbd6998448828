package enrolment_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"consul.internal/model/trust"
	"consul.internal/test/lab"
)

// every delays each look, so that Consistently repeats a costly one less often.
func every(pause time.Duration, looks ...lab.Look) lab.Look {
	return func() error {
		time.Sleep(pause)
		return lab.All(looks...)()
	}
}

// awaitVoters waits until each running server of fra has a vote, and the fleet has settled.
func awaitVoters(f *lab.Fleet, within time.Duration) {
	f.T.Helper()
	f.Eventually(within, "all servers of fra vote", func() error {
		peers := f.PeersWith(f.Nodes["fra1"], f.Root)
		for _, n := range f.Running(true) {
			if n.Datacenter() == "fra" && !slices.Contains(peers, n.Name+" voter") {
				return fmt.Errorf("got %q, want a vote for %s", peers, n.Name)
			}
		}
		return nil
	})
	f.Settle()
}

// sameRoot holds if the machines have saved the root of source.
func sameRoot(f *lab.Fleet, source string, machines ...string) lab.Look {
	return func() error {
		want := f.Identity(source).Ledger.RootID()
		for _, key := range machines {
			if got := f.Identity(key).Ledger.RootID(); got != want {
				return fmt.Errorf("%s has the root %s, want %s as at %s", key, got, want, source)
			}
		}
		return nil
	}
}

// keysReplaced holds if a server has replaced all exposed gossip keys, and the agents of its datacenter use its root and its LAN key.
func keysReplaced(f *lab.Fleet, server string, agents ...string) lab.Look {
	return func() error {
		id := f.Nodes[server].Identity()
		want := id.Ledger
		if lan, wan := want.Exposures(id.Self.Site); !want.LAN.Settled(lan) || !want.WAN.Settled(wan) {
			return fmt.Errorf("%s has replaced its LAN key: %t, and its WAN key: %t", server, want.LAN.Settled(lan), want.WAN.Settled(wan))
		}
		for _, key := range agents {
			if got := f.Nodes[key].Identity().Ledger; got.RootID() != want.RootID() || !slices.Equal(got.LAN.Keys, want.LAN.Keys) {
				return fmt.Errorf("%s has the root %s and generation %d, want %s and %d",
					key, got.RootID(), got.LAN.Generation, want.RootID(), want.LAN.Generation)
			}
		}
		return nil
	}
}

// hasRefused holds once a server has refused each of the secrets. It does not send a refused secret again.
func hasRefused(f *lab.Fleet, server string, secrets ...string) lab.Look {
	return func() error {
		for ; len(secrets) > 0; secrets = secrets[1:] {
			if status, body := f.Nodes[server].Send(secrets[0], "GET /v1/acl/token/self"); status != http.StatusForbidden {
				return fmt.Errorf("the secret %s gets %d %s at %s, want 403", secrets[0], status, body, server)
			}
		}
		return nil
	}
}

// hasSecrets holds if a machine has saved the secrets.
func hasSecrets(f *lab.Fleet, key string, want trust.Tokens) lab.Look {
	return func() error {
		if got := f.Identity(key).Secrets(); got != want {
			return fmt.Errorf("%s has the secrets %v, want %v", key, got, want)
		}
		return nil
	}
}

// replies holds if a request succeeds, and its reply contains a text.
func replies(f *lab.Fleet, at, token, line, text string) lab.Look {
	return func() error {
		reply, err := f.Request(at, token, line, "")
		if err == nil && !strings.Contains(reply, text) {
			return fmt.Errorf("%s at %s: got %s, want %q", line, at, reply, text)
		}
		return err
	}
}

// resolves holds if an agent's answer is current, and contains the address of a machine.
func resolves(f *lab.Fleet, at, name, machine string) lab.Look {
	return func() error {
		addrs, err := f.Resolve(at, name)
		if want := f.Nodes[machine].IP; err == nil && !slices.Contains(addrs, want) {
			return fmt.Errorf("%s at %s: got %v, want %s among them", name, at, addrs, want)
		}
		return err
	}
}

// remembers is like resolves, but also accepts a stale answer.
func remembers(f *lab.Fleet, at, name, machine string) lab.Look {
	return func() error {
		if got, want := f.Nodes[at].Ask(name), f.Nodes[machine].IP; !slices.Contains(strings.Fields(got), want) {
			return fmt.Errorf("%s at %s: got %s, want the address %s", name, at, got, want)
		}
		return nil
	}
}
