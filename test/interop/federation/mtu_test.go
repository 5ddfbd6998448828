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
	"strings"
	"testing"
	"time"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
	"consul.internal/test/rig"
)

// narrowPath is two datacenters with a server each. The rig passes single packets, so no offload hides their size.
type narrowPath struct {
	t       *testing.T
	rig     *rig.Rig
	dir     string // has the certificates
	hosts   [2]*rig.Host
	servers [2]*rig.Process
}

func newNarrowPath(t *testing.T) *narrowPath {
	n := &narrowPath{t: t, dir: t.TempDir(), rig: rig.ForTest(t, rig.DefaultConfig())}
	for i := range n.hosts {
		var err error
		n.hosts[i], err = n.rig.Host(fmt.Sprint("dc", i+1))
		lab.Must(t, err)
	}
	for _, args := range []string{"tls ca create", "tls cert create -server -dc dc1", "tls cert create -server -dc dc2"} {
		cmd := exec.Command(harness.Binary(t), strings.Fields(args)...)
		cmd.Dir = n.dir
		lab.Must(t, cmd.Run())
	}
	return n
}

// limit sets the largest packets from dc1 to dc2 and back; 0 is no limit.
func (n *narrowPath) limit(there, back int) {
	n.rig.Net().Set(n.hosts[0], n.hosts[1], rig.Link{Delay: 5 * time.Millisecond, MTU: there})
	n.rig.Net().Set(n.hosts[1], n.hosts[0], rig.Link{Delay: 5 * time.Millisecond, MTU: back})
}

// start starts both servers. Only that of dc2 gets the flags.
func (n *narrowPath) start(withTLS bool, flags ...string) {
	for i, h := range n.hosts {
		args := []string{
			"-server", "-bootstrap", "-node=server", "-datacenter=" + h.Name(), "-bind=" + h.Addr().String(),
			"-data-dir=" + filepath.Join(n.dir, h.Name()), `-hcl=primary_datacenter = "dc1"`,
		}
		if withTLS {
			args = append(args, fmt.Sprintf(`-hcl=tls { internal_rpc {
				verify_incoming = true, verify_outgoing = true, verify_server_hostname = true, ca_file = "%[1]s/consul-agent-ca.pem"
				cert_file = "%[1]s/%[2]s-server-consul-0.pem", key_file = "%[1]s/%[2]s-server-consul-0-key.pem" } }`, n.dir, h.Name()))
		}
		if i == 1 {
			args = append(args, flags...)
		}
		agent := harness.Agent{OwnNetwork: true, Dir: n.rig.Dir()}
		var err error
		n.servers[i], err = h.StartCmd(agent.Command(n.t, args...))
		lab.Must(n.t, err)
		n.await(i, " leader ", "operator", "raft", "list-peers")
	}
}

func (n *narrowPath) join() []string {
	return []string{"-retry-join-wan=" + n.hosts[0].Addr().String(), "-retry-interval-wan=1s"}
}

// await repeats a command at a server until its output matches, whatever its exit code.
func (n *narrowPath) await(server int, pattern string, args ...string) (out []byte) {
	n.t.Helper()
	began, want := time.Now(), regexp.MustCompile(pattern)
	harness.Eventually(n.t, fmt.Sprintf("%.60q at dc%d", pattern, server+1), func(ctx context.Context) (err error) {
		if out, err = n.hosts[server].Run(ctx, append([]string{harness.Binary(n.t)}, args...)...); !want.Match(out) {
			return fmt.Errorf("%v: %s", err, out)
		}
		return nil
	})
	n.t.Logf("dc%d: %.60q after %v", server+1, pattern, time.Since(began).Round(100*time.Millisecond))
	return out
}

// works waits until both datacenters have each other's names, and large values cross the path in calls of both.
func (n *narrowPath) works() {
	n.t.Helper()
	for i := range n.hosts {
		other := n.hosts[1-i].Name()
		n.await(i, other+` +ok `, "federation", "status")
		n.await(i, "Success", "kv", "put", "-datacenter="+other, "large", strings.Repeat("x", 20_000)+"end")
		n.await(i, "xend", "kv", "get", "-datacenter="+other, "large")
	}
}

// logged returns the lines of a server's log that match.
func (n *narrowPath) logged(server int, pattern string) []string {
	text, err := os.ReadFile(n.servers[server].Log())
	lab.Must(n.t, err)
	return regexp.MustCompile(".*(?:"+pattern+").*").FindAllString(string(text), -1)
}

// reports checks that a server names the size in its status, in doctor, and once in its log.
func (n *narrowPath) reports(server, size int) {
	n.t.Helper()
	want := fmt.Sprintf("silently drops packets of more than %d bytes", size)
	n.t.Logf("\n%s", n.await(server, want, "federation", "status"))
	n.await(server, "fault +wan: .*"+want, "doctor")
	if lines := n.logged(server, "silently drops"); len(lines) != 1 || !strings.Contains(lines[0], want) {
		n.t.Errorf("dc%d has logged %q", server+1, lines)
	}
}

// quiet checks that no server has repeated a warning more often than the minutes of a test explain.
func (n *narrowPath) quiet() {
	n.t.Helper()
	for i := range n.servers {
		lines := slices.DeleteFunc(n.logged(i, `\[WARN\]|\[ERROR\]`), func(line string) bool {
			return strings.Contains(line, "agent.http") // the test's own requests
		})
		if n.t.Logf("warnings of dc%d:\n%s", i+1, strings.Join(lines, "\n")); len(lines) > 12 {
			n.t.Errorf("dc%d has logged %d warnings", i+1, len(lines))
		}
	}
}

func TestMTU(t *testing.T) {
	for name, tt := range map[string]struct {
		withTLS, later bool // later: the path narrows while it is in use
		there, back    int
	}{
		"plain":           {false, false, 1400, 1400},
		"TLS":             {true, false, 1400, 1400},
		"later":           {true, true, 1400, 1400},
		"one direction":   {false, false, 1337, 0},
		"stalling gossip": {false, false, 600, 600},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNarrowPath(t)
			if !tt.later {
				n.limit(tt.there, tt.back)
			}
			n.start(tt.withTLS, n.join()...)
			if tt.later {
				n.works()
				n.limit(tt.there, tt.back)
			}
			n.works()
			n.reports(0, tt.there)
			n.reports(1, tt.there)
			n.quiet()
		})
	}
}

func TestMTUOfALink(t *testing.T) {
	n := newNarrowPath(t)
	n.limit(1400, 1400)
	n.start(true, fmt.Sprintf(`-hcl=federation { link = [%q] }`, n.hosts[0].At(8300)))
	n.works()
	n.t.Logf("\n%s", n.await(0, `dc2 +ok +secondary +link `, "federation", "status"))
	n.reports(1, 1400)
	n.quiet()
}

func TestMTUIsRepaired(t *testing.T) {
	n := newNarrowPath(t)
	n.limit(1400, 1400)
	n.start(true, n.join()...)
	n.reports(1, 1400)
	n.limit(0, 0)
	n.await(1, `The primary datacenter is dc1\.\s*$`, "federation", "status")
	n.works()
}

func TestMTUIsNotAnOutage(t *testing.T) {
	n := newNarrowPath(t)
	n.start(true, n.join()...)
	n.works()
	for _, fault := range []struct{ begin, end func() }{
		{func() { lab.Must(t, n.servers[0].Stop()) }, func() { lab.Must(t, n.servers[0].Cont()) }},
		{func() { n.rig.Net().Cut(n.hosts[0], n.hosts[1]) }, n.rig.Net().HealAll},
	} {
		fault.begin()
		n.await(1, `dc1 +lost .* [2-5]\ds `, "federation", "status") // long enough for several measurements
		fault.end()
		n.works()
	}
	for i := range n.servers {
		if lines := n.logged(i, "silently drops"); len(lines) > 0 {
			t.Errorf("dc%d has logged %q", i+1, lines)
		}
	}
}

// TestMTUWithinADatacenter starts a client agent or a second server behind a path on which even its join stalls.
func TestMTUWithinADatacenter(t *testing.T) {
	for _, role := range []string{"-server=false", "-server=true"} {
		t.Run(role, func(t *testing.T) {
			n := newNarrowPath(t)
			n.limit(600, 600)
			for i, flags := range [][]string{{"-server", "-bootstrap"}, {role, "-retry-join=" + n.hosts[0].Addr().String()}} {
				h, agent := n.hosts[i], harness.Agent{OwnNetwork: true, Dir: n.rig.Dir()}
				longName := h.Name() + strings.Repeat("x", 110) // fills the packets of the join
				flags = append(flags, "-node="+longName, "-bind="+h.Addr().String(), "-data-dir="+filepath.Join(n.dir, h.Name()))
				n.servers[i] = harness.Good(h.StartCmd(agent.Command(t, flags...)))(t)
			}
			n.await(1, "Success", "kv", "put", "large", strings.Repeat("x", 20_000)+"end")
			n.await(1, "xend", "kv", "get", "-stale", "large")
			if lines := n.logged(1, "silently drops packets of more than 600 bytes"); len(lines) != 1 {
				t.Errorf("the agent has logged %q, want one line with the size", lines)
			}
		})
	}
}
