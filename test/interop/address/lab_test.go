//go:build interop

package address

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

// host is a network namespace with a /run of its own.
type host struct {
	t             *testing.T
	name, pid     string
	agent         harness.Agent
	unit          *exec.Cmd
	flags, shares []string // the arguments of the agent and of consul dns announce
}

// start runs a program in a process group, so that its children also end with the test.
func start(t *testing.T, namespaces uintptr, args ...string) *exec.Cmd {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: namespaces, Setpgid: true}
	harness.Serve(t, cmd)
	t.Cleanup(func() { kill(cmd) })
	return cmd
}

func kill(cmd *exec.Cmd) {
	if cmd.ProcessState == nil {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // it may have ended by itself
		_ = cmd.Wait()                                      // reports the signal
	}
}

func newHost(t *testing.T, name string) *host {
	holder := start(t, syscall.CLONE_NEWNET|syscall.CLONE_NEWNS, "sleep", "3600")
	h := &host{t: t, name: name, pid: strconv.Itoa(holder.Process.Pid)}
	h.agent = harness.Agent{OwnNetwork: true, Prefix: []string{"nsenter", "-t", h.pid, "-n", "-m", "-w"}}
	h.sh(`mount -t tmpfs tmpfs /run; mkdir /run/bird /run/consul-address
		ip link set lo up; echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad`)
	return h
}

func (h *host) start(args ...string) *exec.Cmd {
	return start(h.t, 0, slices.Concat(h.agent.Prefix, args)...)
}

func (h *host) try(ctx context.Context, script string) (string, error) {
	return lab.Program{Path: "nsenter"}.Try(ctx, "-t", h.pid, "-n", "-m", "sh", "-ec", script)
}

func (h *host) sh(format string, args ...any) string {
	h.t.Helper()
	out, err := h.try(h.t.Context(), fmt.Sprintf(format, args...))
	lab.Must(h.t, err)
	return out
}

// plug connects a new host to one of the router's two networks.
func (h *host) plug(name string, network, number int) *host {
	n := newHost(h.t, name)
	h.sh("ip link add name %s type veth peer name eth0 netns %s; ip link set dev %[1]s master net%[3]d up", name, n.pid, network)
	n.sh(`ip addr add 10.0.%d.%d/24 dev eth0; ip addr add fd0%[1]d::%[2]d/64 dev eth0; ip link set eth0 up
		ip route add default via 10.0.%[1]d.254; ip route add default via fd0%[1]d::254`, network, number)
	return n
}

func (h *host) startAgent() {
	if h.agent.Cmd != nil {
		_ = h.agent.Cmd.Wait() // reports the signal
	}
	h.agent.Start(h.t, append([]string{"-node=" + h.name, "-data-dir=/run/data"}, h.flags...)...)
}

func (h *host) startUnit() {
	h.unit = h.start(append([]string{harness.Binary(h.t), "dns", "announce"}, h.shares...)...)
}

// await waits until the unit has written a priority, and consul dns state agrees.
func (h *host) await(state string, priority int) {
	harness.Eventually(h.t, h.name+" to be "+state, func(ctx context.Context) error {
		if text, _ := os.ReadFile("/proc/" + h.pid + "/root/run/consul-address/priority"); string(text) != fmt.Sprintln(priority) {
			return fmt.Errorf("the priority is %q", text)
		}
		if out, err := h.try(ctx, harness.Binary(h.t)+" dns state"); !strings.HasPrefix(out, state) {
			return fmt.Errorf("%s: %v", out, err)
		}
		return nil
	})
}

// site has a server and two client agents in one network, and a client in another.
type site struct {
	router, server, client *host
	agents                 map[string]*host
	shared                 []string
}

func newSite(t *testing.T, vrrp bool) *site {
	r := newHost(t, "router")
	r.sh(`echo 1 >/proc/sys/net/ipv4/ip_forward; echo 1 >/proc/sys/net/ipv6/conf/all/forwarding
		for n in 0 1; do
			ip link add net$n address 02:00:00:00:00:0$n up type bridge mcast_snooping 0
			ip addr add 10.0.$n.254/24 dev net$n; ip addr add fd0$n::254/64 dev net$n
		done`)
	s := &site{r, r.plug("server", 0, 10), r.plug("client", 1, 1), map[string]*host{}, []string{"10.53.0.53", "fd53::53"}}
	s.server.flags = []string{"-server", "-bootstrap"}
	s.server.startAgent()
	daemon := []string{"bird", "-f", "-c", "../../../packaging/routing/bird.conf"}
	if vrrp {
		s.shared = []string{"10.0.0.53", "fd00::53"}
		daemon = []string{"sh", "-c", "exec keepalived -nlGP -f $PWD/../../../packaging/routing/keepalived.conf"}
	} else {
		r.start("bird", "-f", "-c", "testdata/router.conf")
	}
	for i, name := range []string{"one", "two"} {
		h := r.plug(name, 0, i+1)
		h.flags = []string{
			"-retry-join=10.0.0.10", "-dns-port=53", fmt.Sprintf("-hcl=dns_config { shared_addresses = [%q, %q] }", s.shared[0], s.shared[1]),
		}
		h.shares = append([]string{fmt.Sprint("-vrrp=", vrrp)}, s.shared...)
		h.start(daemon...)
		h.startAgent()
		h.startUnit()
		s.agents[name] = h
	}
	return s
}
