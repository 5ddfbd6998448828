//go:build interop

package federation

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

const natRoot = "11111111-1111-4111-8111-111111111111"

// space is a network namespace that lasts as long as the test.
type space struct {
	t   *testing.T
	pid string
}

func newSpace(t *testing.T) space {
	cmd := exec.Command("sleep", "3600")
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET}
	harness.Serve(t, cmd)
	s := space{t, strconv.Itoa(cmd.Process.Pid)}
	s.sh("ip link set lo up")
	return s
}

func (s space) args(args ...string) []string { return append([]string{"-t", s.pid, "-n"}, args...) }

func (s space) try(ctx context.Context, args ...string) (string, error) {
	return lab.Program{Path: "nsenter"}.Try(ctx, s.args(args...)...)
}

func (s space) sh(format string, args ...any) {
	s.t.Helper()
	_, err := s.try(s.t.Context(), "sh", "-ec", fmt.Sprintf(format, args...))
	lab.Must(s.t, err)
}

// internet is a namespace with the three servers of a hub, and the routers of the branches.
type internet struct {
	space
	dir     string // has the certificates, and a directory for each agent
	routers int
}

var hubAddrs = []string{"198.51.100.1", "198.51.100.2", "198.51.100.3"}

func newInternet(t *testing.T) *internet {
	n := &internet{space: newSpace(t), dir: t.TempDir()}
	for _, ip := range hubAddrs {
		n.sh("ip addr add %s/32 dev lo", ip)
	}
	n.sh("cd %s; %s tls ca create", n.dir, harness.Binary(t))
	return n
}

// branch is a site with the addresses 10.0.0.1 and 10.0.0.2. Its router lets only TCP to port 8300 out, and nothing in.
type branch struct {
	space
	router space
	public string // the router's range, without the last number
}

func (n *internet) newBranch() *branch {
	n.routers++
	b := &branch{newSpace(n.t), newSpace(n.t), fmt.Sprintf("203.0.%d.", n.routers)}
	n.sh("ip link add r%d type veth peer name outer netns %s; ip addr add %s1/24 dev r%[1]d; ip link set r%[1]d up",
		n.routers, b.router.pid, b.public)
	b.router.sh(`ip link add inner type veth peer name eth0 netns %s; ip addr add 10.0.0.254/24 dev inner; ip link set inner up
		ip link set outer up; echo 1 >/proc/sys/net/ipv4/ip_forward
		nft 'add table ip r; add chain ip r nat { type nat hook postrouting priority 100; }; add rule ip r nat oifname outer masquerade'
		nft 'add chain ip r in { type filter hook input priority 0; policy drop; }'
		nft 'add chain ip r through { type filter hook forward priority 0; policy drop; }; add rule ip r through ct state established accept'
		nft 'add rule ip r through iifname inner tcp dport 8300 tcp flags syn accept'`, b.pid)
	b.sh("ip addr add 10.0.0.1/24 dev eth0; ip addr add 10.0.0.2/24 dev eth0; ip link set eth0 up; ip route add default via 10.0.0.254")
	b.setPublic(2)
	return b
}

// setPublic replaces the router's address. The connections through it get no error: their packets vanish.
func (b *branch) setPublic(last int) {
	b.router.sh("ip addr flush dev outer; ip addr add %s%d/24 dev outer; ip route replace default via %[1]s1", b.public, last)
}

// natAgent is an agent with TLS, a gossip key and ACLs.
type natAgent struct {
	space
	harness.Agent
	name  string
	flags []string
}

// agent describes an agent in a namespace. Its name begins with "s" if it is a server.
func (n *internet) agent(in space, dc, name, ip, hcl string) *natAgent {
	dir, role := filepath.Join(n.dir, dc+"-"+name), map[bool]string{true: "server", false: "client"}[name[0] == 's']
	lab.Must(n.t, os.Mkdir(dir, 0o700))
	n.sh("cd %s; %s tls cert create -%s -dc %s -ca ../consul-agent-ca.pem -key ../consul-agent-ca-key.pem", dir, harness.Binary(n.t), role, dc)
	config := fmt.Sprintf(`
		datacenter = %q
		node_name = %q
		data_dir = "%[3]s/data"
		server = %[4]v
		primary_datacenter = "hub"
		encrypt = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
		acl { enabled = true, default_policy = "deny", enable_token_persistence = true, enable_token_replication = true }
		tls { internal_rpc {
			verify_incoming = true, verify_outgoing = true, verify_server_hostname = true, ca_file = "%[3]s/../consul-agent-ca.pem"
			cert_file = "%[3]s/%[1]s-%[5]s-consul-0.pem", key_file = "%[3]s/%[1]s-%[5]s-consul-0-key.pem" } }`,
		dc, name, dir, role == "server", role)
	agent := harness.Agent{Addr: ip, Dir: dir, Prefix: append([]string{"nsenter"}, in.args()...)}
	return &natAgent{space: in, Agent: agent, name: name, flags: []string{"-hcl=" + config, "-hcl=" + hcl}}
}

func (a *natAgent) start() *natAgent {
	a.Start(a.t, a.flags...)
	return a
}

// consul runs a command once.
func (a *natAgent) consul(ctx context.Context, command string) (string, error) {
	env := []string{"env", "CONSUL_HTTP_ADDR=" + a.Addr + ":8500", "CONSUL_HTTP_TOKEN=" + natRoot, harness.Binary(a.t)}
	return a.try(ctx, slices.Concat(env, strings.Fields(command))...)
}

// once runs a command that must succeed at its first attempt.
func (a *natAgent) once(command string) string {
	a.t.Helper()
	out, err := a.consul(a.t.Context(), command)
	lab.Must(a.t, err)
	return out
}

// until repeats a command until its output matches, whatever its exit code.
func (a *natAgent) until(command, pattern string) (out string) {
	a.t.Helper()
	harness.Eventually(a.t, fmt.Sprintf("%q in the output of %s", pattern, command), func(ctx context.Context) (err error) {
		if out, err = a.consul(ctx, command); !regexp.MustCompile(pattern).MatchString(out) {
			return fmt.Errorf("%v: %s", err, out)
		}
		return nil
	})
	return out
}

// dig asks for SRV records once. It returns an error unless the answer has the port.
func (a *natAgent) dig(ctx context.Context, name string, port int) (stale bool, err error) {
	out, err := a.try(ctx, "dig", "+tries=1", "+time=2", "@"+a.Addr, "-p", "8600", name, "SRV")
	if err == nil && !regexp.MustCompile(fmt.Sprintf(`SRV\s+\d+ \d+ %d `, port)).MatchString(out) {
		err = fmt.Errorf("port %d is not in the answer:\n%s", port, out)
	}
	return strings.Contains(out, "EDE: 3"), err
}

// current waits until an answer without the stale mark has the port.
func (a *natAgent) current(name string, port int) {
	a.t.Helper()
	harness.Eventually(a.t, name, func(ctx context.Context) error {
		stale, err := a.dig(ctx, name, port)
		if err == nil && stale {
			err = fmt.Errorf("the answer is stale")
		}
		return err
	})
}

// startHub starts the hub's servers.
func (n *internet) startHub(servers int) (hub []*natAgent) {
	for i, ip := range hubAddrs[:servers] {
		hcl := fmt.Sprintf("bootstrap_expect = %d\nretry_join = [%q]\nacl { tokens { initial_management = %q } }", servers, hubAddrs[0], natRoot)
		hub = append(hub, n.agent(n.space, "hub", fmt.Sprint("s", i+1), ip, hcl).start())
	}
	giveTokens(hub...)
	return hub
}

// siteServer describes the only server of a secondary datacenter.
func (n *internet) siteServer(in space, dc, ip, hcl string) *natAgent {
	return n.agent(in, dc, "s1", ip, fmt.Sprintf(
		"bootstrap_expect = 1\nacl { tokens { replication = %q } }\nservice { name = \"web\", port = 80 }\n%s", natRoot, hcl))
}

func giveTokens(agents ...*natAgent) {
	for _, a := range agents {
		a.until("acl agent-token "+a.name, "uses the token")
	}
}
