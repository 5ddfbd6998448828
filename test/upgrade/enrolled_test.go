package upgrade_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/test/harness"
)

// TestRollingUpgradeEnrolled upgrades a federation that the former release has set up with its own commands. A server goes back
// while its datacenter has both releases, and another one after all have been upgraded. No file is edited.
func TestRollingUpgradeEnrolled(t *testing.T) {
	former, newer := formerBinary(t), harness.Binary(t)
	u := startFormerEnrolled(t, former)
	spare := u.insist("fra1", "invite")

	u.restart("fra2", newer)
	u.restart("shop", newer)
	u.lead("fra2")
	u.enrol("old", "fra", former, u.insist("fra2", "invite"))
	u.lead("fra1")
	u.enrol("new", "fra", newer, u.insist("fra1", "invite"))
	u.check("a leader of each release has enrolled a machine of the other")
	u.restart("fra2", former)
	u.restart("shop", former)

	u.restart("fra2", newer)
	u.restart("fra3", newer)
	u.lead("fra2")
	u.restart("fra1", newer)
	for _, name := range []string{"ams1", "shop", "web"} {
		u.restart(name, newer)
	}
	u.restart("fra3", former)
	u.restart("fra3", newer)
	u.insist("fra2", "operator", "autopilot", "set-config", "-min-quorum=0")
	u.enrol("late", "fra", newer, spare)

	// The branch kiosk still runs the former release, and its invitation has named only fra1.
	u.insist("fra2", "revoke", "fra1")
	u.machines["fra1"].Kill(t)
	delete(u.machines, "fra1")
	u.insist("fra2", "tls", "ca", "replace")
	u.check("a revocation and a new root have replaced the gossip keys, and the tokens of the upgraded machines")
	u.restart("kiosk", newer)
	u.restart("old", newer)
	for name := range u.machines {
		harness.Eventually(t, "a good status at "+name, func(ctx context.Context) error {
			_, err := u.command(ctx, name, "status", "-token-file="+filepath.Join(u.machines[name].Dir, "token"))
			return err
		})
		awaitNoFinding(t, &u.machines[name].Agent, u.token)
	}
}

// upgradeEnrolled is a federation with the hub fra, the datacenter ams, and the branches shop and kiosk.
type upgradeEnrolled struct {
	t        *testing.T
	machines map[string]*enrolledMachine
	token    string // the management token
	changes  int    // the number of checks so far
}

type enrolledMachine struct {
	harness.Agent
	datacenter string
	learned    []string // the names that it has answered
}

// startFormerEnrolled follows the order of docs/guides/enrolment.md, in which the branches come before the further servers.
func startFormerEnrolled(t *testing.T, former string) *upgradeEnrolled {
	u := &upgradeEnrolled{t: t, machines: map[string]*enrolledMachine{}}
	u.setUp("fra1", "fra", former, "init", "-datacenter=fra")
	token, err := os.ReadFile(filepath.Join(u.machines["fra1"].Dir, "token"))
	harness.Must(t, err)
	u.token = strings.TrimSpace(string(token))
	u.enrol("shop", "shop", former, u.insist("fra1", "invite", "-branch=shop"))
	u.enrol("kiosk", "kiosk", former, u.insist("fra1", "invite", "-branch=kiosk"))
	u.enrol("ams1", "ams", former, u.insist("fra1", "invite", "-new-datacenter=ams"))
	u.enrol("web", "fra", former, u.insist("fra1", "invite", "-service=web"))
	u.enrol("fra2", "fra", former, u.insist("fra1", "invite", "-server"))
	u.enrol("fra3", "fra", former, u.insist("fra1", "invite", "-server"))
	u.insist("fra1", "dns", "zone", "create", "corp.example")
	u.check("the former release has set it up")
	return u
}

// setUp runs "consul init" or "consul enroll" on a new machine, and starts its agent.
func (u *upgradeEnrolled) setUp(name, datacenter, binary string, args ...string) {
	u.t.Helper()
	m := &enrolledMachine{datacenter: datacenter}
	m.Agent = harness.Agent{Binary: binary, Addr: harness.Loopback(u.t), Dir: filepath.Join(u.t.TempDir(), name)}
	u.machines[name] = m
	_, err := u.command(u.t.Context(), name, append(args, "-dir="+m.Dir, "-node="+name, "-bind="+m.Addr)...)
	harness.Must(u.t, err)
	m.start(u.t)
}

func (m *enrolledMachine) start(t *testing.T) {
	m.Start(t, "-config-dir="+filepath.Join(m.Dir, "config"))
}

func (u *upgradeEnrolled) enrol(name, datacenter, binary, invitation string) {
	u.t.Helper()
	file := filepath.Join(u.t.TempDir(), "invitation")
	harness.Must(u.t, os.WriteFile(file, []byte(invitation), 0o600))
	u.setUp(name, datacenter, binary, "enroll", "-file="+file)
}

// command runs the binary of a machine against its agent, with the management token. It returns the standard output.
func (u *upgradeEnrolled) command(ctx context.Context, at string, args ...string) (string, error) {
	m := u.machines[at]
	var errs bytes.Buffer
	cmd := exec.CommandContext(ctx, m.Binary, args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "CONSUL_HTTP_ADDR="+m.Addr+":8500", "CONSUL_HTTP_TOKEN="+u.token), &errs
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("consul %s at %s: %w\n%s%s", strings.Join(args, " "), at, err, out, &errs)
	}
	return string(out), nil
}

// insist repeats a command until it succeeds.
func (u *upgradeEnrolled) insist(at string, args ...string) (out string) {
	u.t.Helper()
	harness.Eventually(u.t, fmt.Sprint(args, " at ", at), func(ctx context.Context) (err error) {
		out, err = u.command(ctx, at, args...)
		return err
	})
	return out
}

// peers returns the columns of "consul operator raft list-peers" in fra, by the names of the servers.
func (u *upgradeEnrolled) peers() map[string][]string {
	all := map[string][]string{}
	for line := range strings.Lines(u.insist("fra2", "operator", "raft", "list-peers")) {
		if columns := strings.Fields(line); u.machines[columns[0]] != nil {
			all[columns[0]] = columns
		}
	}
	return all
}

// The columns of "consul operator raft list-peers".
const (
	peerID    = 1
	peerState = 3
	peerVoter = 4
)

// lead hands the leadership of fra to a server.
func (u *upgradeEnrolled) lead(name string) {
	u.t.Helper()
	harness.Eventually(u.t, name+" to lead", func(ctx context.Context) error {
		peer := u.peers()[name]
		if peer[peerState] == "leader" {
			return nil
		}
		_, err := u.command(ctx, name, "operator", "raft", "transfer-leader", "-id="+peer[peerID])
		return fmt.Errorf("%s is a %s; the transfer returned %v", name, peer[peerState], err)
	})
}

// restart starts a machine's agent again with a binary, and checks the federation. All agents must keep answering meanwhile.
func (u *upgradeEnrolled) restart(name, binary string) {
	u.t.Helper()
	for at, m := range u.machines {
		if at != name || binary == harness.Binary(u.t) { // a former release may refuse its own DNS token while it reads its log
			defer keepAsking(u.t, at, m.Addr, at == name, m.learned...)()
		}
	}
	m := u.machines[name]
	harness.Must(u.t, m.Cmd.Process.Signal(os.Interrupt))
	_ = m.Cmd.Wait() // an interrupted server ends with status 1
	m.Binary = binary
	m.start(u.t)
	u.check(fmt.Sprintf("%s has restarted with %s", name, filepath.Base(binary)))
}

// check checks that all servers of fra vote and have all earlier writes. It then changes a DNS zone and a service of each
// datacenter, and waits until every agent answers with the new address.
func (u *upgradeEnrolled) check(after string) {
	u.t.Helper()
	u.t.Log(after)
	u.changes++
	addr := fmt.Sprint("10.9.0.", u.changes)
	u.insist("fra2", "kv", "put", fmt.Sprint("step/", u.changes), addr)
	for name := range u.machines {
		if !strings.HasPrefix(name, "fra") {
			continue
		}
		harness.Eventually(u.t, "the vote and the keys of "+name, func(ctx context.Context) error {
			if peer := u.peers()[name]; peer == nil || peer[peerVoter] != "true" {
				return fmt.Errorf("raft lists it as %v", peer)
			}
			keys, err := u.command(ctx, name, "kv", "get", "-stale", "-keys", "step/")
			if err == nil && len(strings.Fields(keys)) != u.changes {
				err = fmt.Errorf("got %q, want %d keys", keys, u.changes)
			}
			return err
		})
	}
	u.insist("fra2", "dns", "record", "set", "now.corp.example", "A", addr)
	names := []string{"now.corp.example."}
	for _, dc := range []string{"fra", "ams", "shop", "kiosk"} {
		body := fmt.Sprintf(`{"Datacenter": %q, "Node": "outside", "Address": %q, "Service": {"Service": "now"}}`, dc, addr)
		insistPut(u.t, &u.machines["fra2"].Agent, "/v1/catalog/register?token="+u.token, body)
		names = append(names, "now.service."+dc+".consul.")
	}
	for at, m := range u.machines {
		for _, name := range names {
			u.wantAddress(at, name, addr)
		}
		m.learned = names
		wantMistypedDenied(u.t, at, m.Addr)
		u.wantAddress("fra2", at+".node."+m.datacenter+".consul.", m.Addr)
	}
}

func (u *upgradeEnrolled) wantAddress(at, name, addr string) {
	u.t.Helper()
	harness.Eventually(u.t, name+" at "+at, func(context.Context) error {
		// The query takes no context, whose end would replace the last answer in the report.
		r, err := dns.Exchange(new(dns.Msg).SetQuestion(name, dns.TypeA), u.machines[at].Addr+":8600")
		if err == nil && (len(r.Answer) != 1 || dns.Field(r.Answer[0], 1) != addr) {
			err = fmt.Errorf("got %s %v, want %s", dns.RcodeToString[r.Rcode], r.Answer, addr)
		}
		return err
	})
}
