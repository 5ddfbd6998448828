//go:build interop

package containers

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"consul.internal/agent/sources"
	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

// host is a client agent that follows an engine. Its token may write the services that begin with "web".
type host struct {
	harness.Agent
	t     *testing.T
	dc    *lab.Datacenter
	flags []string
}

func newHost(t *testing.T, dc *lab.Datacenter) *host { return newHostAt(t, dc, socket) }

func newHostAt(t *testing.T, dc *lab.Datacenter, socket string) *host {
	h := &host{t: t, dc: dc, flags: []string{"-node=host", "-data-dir=data", "-retry-join=" + dc.Server.Addr}}
	if dc.Root != "" { // the other tokens may do everything, so their use would show
		h.flags = append(h.flags, fmt.Sprintf(
			`-hcl=acl { enabled = true, default_policy = "deny", tokens { agent = %q, default = %[1]q } }`, dc.Root))
	}
	token := dc.Token(t, "containers", `service_prefix "web" { policy = "write" }`)
	h.flags = append(h.flags, fmt.Sprintf(`-hcl=containers { enabled = true, socket = %q, token = %q }`, socket, token))
	h.start()
	return h
}

func (h *host) start(flags ...string) {
	h.Start(h.t, slices.Concat(h.flags, flags)...)
	h.AwaitLeader(h.t)
}

// awaitDNS waits until the agent answers a name with the ports, and returns how long that took.
func (h *host) awaitDNS(name string, want ...int) time.Duration {
	h.t.Helper()
	begun := time.Now()
	harness.Eventually(h.t, name, func(ctx context.Context) error {
		got, err := lab.Ports(ctx, &h.Agent, name+".service.consul")
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("ports %v, want %v", got, want)
		}
		return err
	})
	return time.Since(begun)
}

// awaitSource waits until the state of the source satisfies ok.
func (h *host) awaitSource(what string, ok func(sources.Source) bool) {
	h.t.Helper()
	harness.Eventually(h.t, what, func(ctx context.Context) error {
		text, err := h.Call(ctx, http.MethodGet, "/v1/agent/sources", "")
		var all []sources.Source
		if err == nil && (json.Unmarshal([]byte(text), &all) != nil || len(all) != 1 || !ok(all[0])) {
			err = fmt.Errorf("the sources are %s", text)
		}
		return err
	})
}

// catalog returns the node's instances as "CONTAINER PORT", and the index of their last change.
func (h *host) catalog() (all []string, index uint64) {
	list, _, err := h.dc.API.Catalog().NodeServiceList("host", nil)
	lab.Must(h.t, err)
	for _, s := range list.Services {
		all, index = append(all, fmt.Sprint(strings.Split(s.ID, ":")[1], " ", s.Port)), max(index, s.ModifyIndex)
	}
	slices.Sort(all)
	return all, index
}

// running returns Podman's running containers in the form of catalog.
func (e *engine) running() (all []string) {
	var list []struct {
		Names []string
		Ports []struct {
			Host int `json:"host_port"`
		}
	}
	lab.Must(e.t, json.Unmarshal([]byte(e.do("ps", "--format=json")), &list))
	for _, c := range list {
		all = append(all, fmt.Sprint(c.Names[0], " ", c.Ports[0].Host))
	}
	slices.Sort(all)
	return all
}

func summary(all []time.Duration) string {
	slices.Sort(all)
	return fmt.Sprintf("median %v, longest %v of %d", all[len(all)/2].Round(time.Millisecond), slices.Max(all).Round(time.Millisecond), len(all))
}

// TestInDNS measures the time from the return of Podman's command to the answer.
func TestInDNS(t *testing.T) {
	lab.Both(t, func(t *testing.T, dc *lab.Datacenter) {
		e, h := newEngine(t), newHost(t, dc)
		var ports []int
		var in, out []time.Duration
		for i := range 20 {
			ports = append(ports, 8000+i)
			e.do("run", "-d", fmt.Sprint("--name=c", i), "-l", "SERVICE_NAME=web", "-p", fmt.Sprint(8000+i, ":80"), "web")
			in = append(in, h.awaitDNS("web", ports...))
		}
		for i := range 20 {
			e.do([]string{"stop", "kill"}[i%2], fmt.Sprint("c", i))
			out = append(out, h.awaitDNS("web", ports[i+1:]...))
		}
		t.Logf("in DNS after run: %s; out of DNS after stop or kill: %s", summary(in), summary(out))
		if slices.Max(in) > time.Second {
			t.Error("a container took more than a second")
		}
	})
}

func TestLabels(t *testing.T) {
	lab.Both(t, func(t *testing.T, dc *lab.Datacenter) {
		e, h := newEngine(t), newHost(t, dc)
		e.do("run", "-d", "--name=http", "-e", "SERVICE_NAME=web-http", "-e", "SERVICE_CHECK_HTTP=/health", "-e", "SERVICE_CHECK_INTERVAL=1s",
			"-e", "SERVICE_PASSWORD=hunter2", "-p", "8001:80", "web")
		e.do("run", "-d", "--name=inner", "-l", "SERVICE_80_NAME=web-inner", "-l", "SERVICE_NETWORK=podman", "-l", "SERVICE_CHECK_TCP=true",
			"-l", "SERVICE_CHECK_INTERVAL=1s", "web")
		e.do("run", "-d", "--name=own", "-l", "SERVICE_NAME=web-own", "-p", "8003:80", "--health-cmd=test -e /www/health", "--health-retries=1", "web")
		e.do("run", "-d", "--name=hosts", "--network=host", "-l", "SERVICE_8004_NAME=web-hosts", "web", "sleep", "600")
		e.do("run", "-d", "--name=db", "-l", "SERVICE_NAME=db", "-p", "8005:80", "web")
		e.do("commit", "--quiet", "db", "named")
		e.do("run", "-d", "--name=image", "-p", "8006:80", "named")
		h.awaitDNS("web-http", 8001)
		h.awaitDNS("web-inner", 80)
		h.awaitDNS("web-hosts", 8004)
		h.awaitDNS("web-own")
		var changes []time.Duration
		for range 10 { // without systemd, Podman does not run a health check by itself
			e.do("exec", "own", "touch", "/www/health")
			e.do("healthcheck", "run", "own")
			changes = append(changes, h.awaitDNS("web-own", 8003))
			e.do("exec", "own", "rm", "/www/health")
			if _, err := e.Try(t.Context(), "healthcheck", "run", "own"); err == nil {
				t.Error("the health check passes")
			}
			changes = append(changes, h.awaitDNS("web-own"))
		}
		t.Logf("DNS follows the container's own health check after: %s", summary(changes))
		if slices.Max(changes) > 10*time.Second {
			t.Error("a change of health waited for the periodic comparison")
		}
		e.do("exec", "http", "rm", "/www/health")
		h.awaitDNS("web-http")

		lines := map[string]int{"container image": 1, "hunter2": 0}
		if dc.Root == "" {
			h.awaitDNS("db", 8005)
		} else {
			h.awaitSource("a refusal", func(s sources.Source) bool { return s.Troubled == 2 })
			h.awaitDNS("db")
			lines["container db"], lines["host:db:80"] = 1, 0
		}
		log, err := os.ReadFile(h.LogFile())
		lab.Must(t, err)
		services, err := h.Call(t.Context(), http.MethodGet, "/v1/agent/services", "")
		lab.Must(t, err)
		for text, want := range lines {
			if got := strings.Count(string(log)+services, text); got != want {
				t.Errorf("the log and the services have %q %d times, want %d", text, got, want)
			}
		}
	})
}

// TestRestartWithoutEngine checks that a restart of the agent writes nothing, and that the services go with the feature.
func TestRestartWithoutEngine(t *testing.T) {
	lab.Both(t, func(t *testing.T, dc *lab.Datacenter) {
		e, h := newEngine(t), newHost(t, dc)
		e.do("run", "-d", "--name=a", "-l", "SERVICE_NAME=web", "-p", "8000:80", "web")
		h.awaitDNS("web", 8000)
		_, before := h.catalog()
		e.daemon.Stop(t, syscall.SIGKILL)
		for _, signal := range []syscall.Signal{syscall.SIGUSR2, syscall.SIGKILL} {
			h.Stop(t, signal)
			h.start()
			h.awaitSource("an error", func(s sources.Source) bool { return s.Failures > 1 })
			_, err := h.Call(t.Context(), http.MethodPut, "/v1/agent/reload", "")
			lab.Must(t, err)
			h.awaitDNS("web", 8000)
		}
		e.startAPI()
		h.awaitSource("a comparison without a write", func(s sources.Source) bool { return s.Entries == 1 && s.Written == 0 })
		if all, index := h.catalog(); index != before {
			t.Errorf("the catalog has %q at index %d; it was %d", all, index, before)
		}
		h.Stop(t, syscall.SIGUSR2)
		h.start("-hcl=containers { enabled = false }")
		h.awaitDNS("web")
	})
}

// TestRandom starts, stops and kills 200 times, partly while the agent or the engine's API is down.
func TestRandom(t *testing.T) {
	lab.Both(t, func(t *testing.T, dc *lab.Datacenter) {
		seed := rand.Uint64()
		t.Logf("seed %d", seed)
		random := rand.New(rand.NewPCG(seed, 0))
		e, h := newEngine(t), newHost(t, dc)
		var exists, runs [16]bool
		var waits []time.Duration
		for step := range 200 {
			signal := []syscall.Signal{syscall.SIGKILL, syscall.SIGUSR2}[random.IntN(2)]
			switch step % 50 { // the agent is down, then both, then the API; later the API alone
			case 5:
				h.Stop(t, signal)
			case 10, 35:
				e.daemon.Stop(t, syscall.SIGKILL)
			case 15:
				h.start()
			case 20, 40:
				e.startAPI()
			}
			i := random.IntN(len(runs))
			name := fmt.Sprint("box", i) // Podman would take a name such as c2 for the beginning of an ID
			switch {
			case runs[i]:
				e.do([]string{"stop", "kill"}[random.IntN(2)], name)
				e.do("wait", name)
			case exists[i] && random.IntN(2) == 0:
				e.do("container", "cleanup", name) // Podman's own cleanup after a kill may not have run yet
				e.do("start", name)
			default: // the same name with another port
				e.do("run", "-d", "--replace", "--name="+name, "-l", fmt.Sprint("SERVICE_NAME=web-", i%3), "-p", fmt.Sprint(9000+step, ":80"), "web")
			}
			exists[i], runs[i] = true, !runs[i]
			if step%25 != 24 {
				continue
			}
			begun := time.Now()
			want := e.running()
			harness.Eventually(t, "the running containers", func(context.Context) error {
				if got, _ := h.catalog(); !slices.Equal(got, want) {
					return fmt.Errorf("after step %d the catalog has %q, and Podman %q", step, got, want)
				}
				return nil
			})
			waits = append(waits, time.Since(begun))
		}
		t.Logf("the catalog equals the %d running containers; it was equal after: %s", len(e.running()), summary(waits))
	})
}
