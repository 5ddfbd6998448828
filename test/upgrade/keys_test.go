//go:build unix

package upgrade_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/httpapi/situation"
	"consul.internal/internal/sleep"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// keyedSites is a federation without certificates. The first character of an agent's name is its datacenter, and the second its role.
type keyedSites struct {
	t      *testing.T
	former string
	agents map[string]*harness.Agent
	args   map[string][]string
	stops  atomic.Int64 // is odd while an agent stops
}

// startKeyed starts the named agents with the former release. Each has the service web. key may be "".
func startKeyed(t *testing.T, key, names string) *keyedSites {
	k := &keyedSites{t: t, former: formerBinary(t), agents: map[string]*harness.Agent{}, args: map[string][]string{}}
	for name := range strings.FieldsSeq(names) {
		k.agents[name] = &harness.Agent{Addr: harness.Loopback(t), Dir: t.TempDir()}
	}
	for name := range k.agents {
		args := []string{"-node=" + name, "-datacenter=dc" + name[:1], "-data-dir=data", "-retry-interval=1s", "-retry-interval-wan=1s",
			fmt.Sprintf(`-hcl=encrypt = %q service { name = "web" }`, key)}
		for other, a := range k.agents {
			if other[:2] == name[:1]+"s" {
				args = append(args, "-retry-join="+a.Addr)
			}
		}
		if name[1] == 's' {
			args = append(args, "-server", fmt.Sprint("-bootstrap-expect=", strings.Count(names, name[:2])), "-retry-join-wan="+k.agents["1s1"].Addr)
		}
		k.args[name] = args
		k.start(name, k.former)
	}
	for name := range k.agents {
		k.awaitWrite(name)
	}
	return k
}

func (k *keyedSites) start(name, binary string, flags ...string) {
	k.agents[name] = &harness.Agent{Binary: binary, Addr: k.agents[name].Addr, Dir: k.agents[name].Dir}
	k.args[name] = append(k.args[name], flags...)
	k.agents[name].Start(k.t, k.args[name]...)
}

func (k *keyedSites) stop(name string) {
	k.stops.Add(1)
	defer k.stops.Add(1)
	harness.Must(k.t, k.agents[name].Cmd.Process.Signal(syscall.SIGUSR2))
	_ = k.agents[name].Cmd.Wait() // the exit code does not matter
}

func (k *keyedSites) awaitWrite(name string) {
	k.t.Helper()
	insistPut(k.t, k.agents[name], "/v1/kv/probe?dc=dc1", name)
}

// replace restarts agents in turn with a binary, as the upgrade guide says.
func (k *keyedSites) replace(names, binary string) {
	k.t.Helper()
	for name := range strings.FieldsSeq(names) {
		k.stop(name)
		k.start(name, binary)
		k.awaitWrite(name)
		harness.Eventually(k.t, "healthy servers after "+name, func(ctx context.Context) error {
			_, err := k.agents[name].Call(ctx, http.MethodGet, "/v1/operator/autopilot/health", "")
			return err
		})
	}
}

// awaitPort waits until each of the servers gives a machine without the key exactly so much.
func (k *keyedSites) awaitPort(servers, want string) {
	k.t.Helper()
	for name := range strings.FieldsSeq(servers) {
		harness.Eventually(k.t, "the port of "+name, func(context.Context) error {
			got := lab.Stranger{}.Gets(k.t, k.agents[name].Addr+":8300")
			return lab.Unless(got == want, "a stranger gets %q, want %q", got, want)
		})
	}
}

func (k *keyedSites) awaitStatus(at, want string) {
	k.t.Helper()
	harness.Eventually(k.t, "the status at "+at, func(ctx context.Context) error {
		got, err := k.agents[at].Call(ctx, http.MethodGet, situation.Path, "")
		return lab.Unless(strings.Contains(got, want), "it is %s (%v), want %q in it", got, err, want)
	})
}

// load asks an agent for the names of both datacenters, and writes to both, until stop is called. A write may fail only if it overlaps
// the stop of a server, which has the same effect without a key.
func (k *keyedSites) load(at string) (stop func()) {
	agent, names := &harness.Agent{Addr: k.agents[at].Addr}, []string{"web.service.dc1.consul.", "web.service.dc2.consul."}
	for _, name := range names {
		harness.Eventually(k.t, name+" at "+at, func(context.Context) error {
			r, err := dns.Exchange(new(dns.Msg).SetQuestion(name, dns.TypeA), agent.Addr+":8600")
			return lab.Unless(err == nil && len(r.Answer) > 0, "the reply is %v (%v)", r, err)
		})
	}
	stopAsking := keepAsking(k.t, at, agent.Addr, false, names...)
	ctx, cancel := context.WithCancel(k.t.Context())
	var writing sync.WaitGroup
	var writes, failures int
	writing.Go(func() {
		for ; sleep.For(ctx, 20*time.Millisecond); writes++ {
			stops := k.stops.Load()
			_, err := agent.Call(k.t.Context(), http.MethodPut, fmt.Sprint("/v1/kv/load?dc=dc", 1+writes%2), "value")
			if err == nil {
				continue
			}
			if failures++; stops%2 == 0 && stops == k.stops.Load() {
				k.t.Errorf("a write at %s has failed, although no agent has stopped meanwhile: %v", at, err)
			}
		}
	})
	return sync.OnceFunc(func() {
		cancel()
		writing.Wait()
		stopAsking()
		k.t.Logf("%d of %d writes at %s have failed", failures, writes, at)
	})
}

// TestRollingUpgradeWithKey upgrades two datacenters under load, without an edited file. It logs the failed writes of the same upgrade
// without a key.
func TestRollingUpgradeWithKey(t *testing.T) {
	const servers, everything = "1s1 1s2 1s3 2s1 2s2 2s3", "calls names raft"
	for name, key := range map[string]string{"key": lab.FirstKey, "no key": ""} {
		t.Run(name, func(t *testing.T) {
			k, newer := startKeyed(t, key, servers+" 1c1 2c1"), harness.Binary(t)
			closes := func(servers, want string) {
				if key == "" {
					want = everything
				}
				k.awaitPort(servers, want)
			}
			stop := k.load("1c1")
			defer stop()
			k.replace("1s1 1s2", newer)
			closes("1s1", everything)
			k.replace("1s3", newer)
			closes("1s1 1s3", "calls names")
			k.replace("2s1 2s2 2s3 2c1", newer)
			closes("2s1 2s2 2s3", "")
			closes("1s1", "calls names")
			stop()
			defer k.load("2c1")()
			k.replace("1c1", newer)
			closes(servers, "")
		})
	}
}

func TestRollingUpgradeWithKeyGoesBack(t *testing.T) {
	const servers = "1s1 1s2 1s3"
	k, newer := startKeyed(t, lab.FirstKey, servers+" 1c1"), harness.Binary(t)
	k.replace(servers+" 1c1", newer)
	k.awaitPort(servers, "")
	k.replace("1c1", k.former)
	k.awaitStatus("1s1", "client agents: 1c1")
	k.replace("1s2", k.former)
	k.awaitStatus("1s1", "servers: 1s2")
	k.replace("1s2 1c1", newer)
	k.awaitPort(servers, "")
}

// An agent of 0.8.0 can show its key only by gossip. The server blocks that by its list of allowed addresses.
func TestRollingUpgradeWithBlockedGossip(t *testing.T) {
	k, newer := startKeyed(t, lab.FirstKey, "1s1 1c1 1c2"), harness.Binary(t)
	k.stop("1s1")
	k.start("1s1", k.former, fmt.Sprintf(`-hcl=serf_lan_allowed_cidrs = ["%s/32"]`, k.agents["1s1"].Addr))
	k.awaitWrite("1c2")
	k.replace("1c1", newer)
	k.replace("1s1", newer)
	k.awaitWrite("1c1")
	k.awaitPort("1s1", "")
	if value, err := k.agents["1c2"].Call(t.Context(), http.MethodGet, "/v1/kv/probe?raw", ""); err == nil {
		t.Errorf("the client agent of 0.8.0 reads %q, want it locked out", value)
	}
}
