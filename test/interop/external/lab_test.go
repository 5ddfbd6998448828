//go:build interop

package external

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
	"consul.internal/test/rig"
)

// site is a datacenter with the servers s1 to s3 and the checkers c1 to c3, and a host without an agent.
type site struct {
	t      *testing.T
	rig    *rig.Rig
	hosts  map[string]*rig.Host
	agents map[string]*rig.Process
	target *rig.Host
	api    *api.Client // of c3, which no test stops
}

const targetAddr = "10.20.0.1"

func newSite(t *testing.T) *site {
	s := &site{t: t, rig: rig.ForTest(t, rig.DefaultConfig()), hosts: map[string]*rig.Host{}, agents: map[string]*rig.Process{}}
	var err error
	s.target, err = s.rig.HostAt("target", targetAddr)
	lab.Must(t, err)
	for _, name := range []string{"s1", "s2", "s3", "c1", "c2", "c3"} {
		s.hosts[name], err = s.rig.Host(name)
		lab.Must(t, err)
		s.start(name)
	}
	s.api, err = api.NewClient(&api.Config{Address: "127.0.0.1:8500", HttpClient: s.hosts["c3"].HTTPClient(0)})
	lab.Must(t, err)
	s.awaitCheckers(3)
	return s
}

func (s *site) start(name string) {
	h := s.hosts[name]
	args := []string{
		"-node=" + name, "-bind=" + h.Addr().String(), "-data-dir=" + filepath.Join(s.rig.Dir(), "data-"+name),
		"-retry-join=" + s.hosts["s1"].Addr().String(), "-retry-interval=1s",
	}
	if name[0] == 's' {
		args = append(args, "-server", "-bootstrap-expect=3")
	} else {
		args = append(args, `-hcl=external_checks { enabled = true, allow = ["10.20.0.0/16"] }`)
	}
	agent := harness.Agent{OwnNetwork: true, Dir: s.rig.Dir()}
	var err error
	s.agents[name], err = h.StartCmd(agent.Command(s.t, args...))
	lab.Must(s.t, err)
}

func (s *site) status() (out rpc.ExternalStatusReply, err error) {
	_, err = s.api.Raw().Query("/v1/operator/external-checks", &out, nil)
	return out, err
}

func (s *site) awaitCheckers(n int) {
	s.t.Helper()
	harness.Await(s.t, fmt.Sprint(n, " checkers"), func() bool {
		status, err := s.status()
		return err == nil && len(status.Checkers) == n
	})
}

// consul runs a command at c3.
func (s *site) consul(args ...string) string {
	s.t.Helper()
	out, err := s.hosts["c3"].Run(s.t.Context(), append([]string{harness.Binary(s.t)}, args...)...)
	if err != nil {
		s.t.Fatalf("consul %v: %v: %s", args, err, out)
	}
	return string(out)
}

// awaitCheck waits until a check has a status, and an output with a text.
func (s *site) awaitCheck(node, id, status, output string) {
	s.t.Helper()
	harness.Eventually(s.t, fmt.Sprintf("%s of %s to be %s", id, node, status), func(context.Context) error {
		checks, _, err := s.api.Health().Node(node, nil)
		for _, c := range checks {
			if c.CheckID == id && c.Status == status && strings.Contains(c.Output, output) {
				return nil
			} else if c.CheckID == id {
				err = fmt.Errorf("it is %s: %s", c.Status, c.Output)
			}
		}
		return fmt.Errorf("%d checks: %w", len(checks), err)
	})
}

// listen accepts and closes connections at ports of a host, and counts them.
func (s *site) listen(h *rig.Host, ports ...int) *atomic.Int64 {
	var count atomic.Int64
	var wg sync.WaitGroup
	s.t.Cleanup(wg.Wait)
	for _, port := range ports {
		l, err := h.Listen(s.t.Context(), "tcp", h.At(port))
		lab.Must(s.t, err)
		s.t.Cleanup(func() { _ = l.Close() })
		wg.Go(func() {
			for {
				conn, err := l.Accept()
				if err != nil {
					return
				}
				count.Add(1)
				_ = conn.Close()
			}
		})
	}
	return &count
}

// resolves reports whether a name has an address in the DNS of c3.
func (s *site) resolves(name string) bool {
	r := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return s.hosts["c3"].DialContext(ctx, network, "127.0.0.1:8600")
	}}
	found, _ := r.LookupNetIP(s.t.Context(), "ip4", name+".")
	return len(found) > 0
}

// postgres creates a database, and returns a function that starts it on the target.
func (s *site) postgres() func() *rig.Process {
	dirs, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if len(dirs) == 0 {
		harness.Unavailable(s.t, "PostgreSQL is not installed")
	}
	data, err := os.MkdirTemp("", "external-postgres") // its user cannot enter the folders of the test
	lab.Must(s.t, err)
	s.t.Cleanup(func() { _ = os.RemoveAll(data) })
	as := []string{"setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"}
	for _, args := range [][]string{{"chown", "postgres", data}, append(as, dirs[0]+"/initdb", "-N", "-A", "trust", data)} {
		if out, err := s.target.Run(s.t.Context(), args...); err != nil {
			s.t.Fatalf("running %v failed: %v: %s", args, err, out)
		}
	}
	return func() *rig.Process {
		p, err := s.target.Start(append(as, dirs[0]+"/postgres", "-D", data, "-F", "-h", targetAddr, "-k", data)...)
		lab.Must(s.t, err)
		return p
	}
}

// cpu returns the seconds of processor time that a process has used.
func cpu(t *testing.T, p *rig.Process) float64 {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.Pid()))
	lab.Must(t, err)
	var user, system float64
	_, err = fmt.Sscan(strings.Join(strings.Fields(string(text))[13:15], " "), &user, &system)
	lab.Must(t, err)
	return (user + system) / 100
}
