package upgrade_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"consul.internal/test/harness"
	"github.com/miekg/dns"
)

// upgradeMesh is a service mesh over a cluster that is being upgraded. Each of its agents runs a caller and three
// destinations: "open" has no intention, "shut" has one that denies, and the intention of "gate" changes.
type upgradeMesh struct {
	u               *upgradeCluster
	old, newer, far *meshAgent // two client agents, and the only server of a second datacenter
	steps           int
	stop            func() // ends the traffic
}

type meshAgent struct {
	harness.Agent
	name, datacenter string
	args             []string
	upstreams        map[string]string // local address by destination
}

func (m *upgradeMesh) agents() []*meshAgent { return []*meshAgent{m.old, m.newer, m.far} }

// startMesh starts the agents and waits until all connections work.
func (u *upgradeCluster) startMesh() *upgradeMesh {
	t := u.t
	m := &upgradeMesh{
		u: u, old: &meshAgent{name: "old", datacenter: "dc1"}, newer: &meshAgent{name: "new", datacenter: "dc1"},
		far: &meshAgent{name: "far", datacenter: "dc2", args: []string{"-server", "-bootstrap-expect=1"}},
	}
	program := serveEcho(t)
	for _, a := range m.agents() {
		m.setIntention("shut-"+a.name, "deny")
		m.configure(a, program)
		m.start(a, a == m.newer)
	}
	m.awaitRoutes("at first")
	return m
}

// serveEcho starts the program behind all destinations, and returns its port.
func serveEcho(t *testing.T) int {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	t.Cleanup(func() {
		_ = l.Close()
		wg.Wait()
	})
	wg.Go(func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			wg.Go(func() {
				defer c.Close()
				_, _ = io.CopyN(c, c, 1)
			})
		}
	})
	return l.Addr().(*net.TCPAddr).Port
}

func (m *upgradeMesh) configure(a *meshAgent, program int) {
	t := m.u.t
	a.Addr, a.Dir, a.upstreams = harness.Loopback(t), t.TempDir(), map[string]string{}
	conf, upstreams := "primary_datacenter = \"dc1\"\nconnect { builtin_proxy = true }\n", ""
	for _, kind := range []string{"open-", "shut-", "gate-"} {
		conf += fmt.Sprintf("service {\nname = %q\nport = %d\nconnect { sidecar_service {} }\n}\n", kind+a.name, program)
		for _, to := range m.agents() {
			port := 9000 + len(a.upstreams)
			a.upstreams[kind+to.name] = net.JoinHostPort(a.Addr, strconv.Itoa(port))
			upstreams += fmt.Sprintf("upstreams {\ndestination_name = %q\ndatacenter = %q\nlocal_bind_address = %q\nlocal_bind_port = %d\n}\n",
				kind+to.name, to.datacenter, a.Addr, port)
		}
	}
	conf += fmt.Sprintf("service {\nname = \"caller\"\nconnect { sidecar_service { proxy {\n%s} } }\n}\n", upstreams)
	path := filepath.Join(a.Dir, "mesh.hcl")
	if err := os.WriteFile(path, []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	a.args = append(a.args, "-node="+a.name, "-datacenter="+a.datacenter, "-config-file="+path, "-data-dir="+filepath.Join(a.Dir, "data"))
	for _, server := range m.u.addrs {
		if a == m.far {
			a.args = append(a.args, "-retry-join-wan="+server)
		} else {
			a.args = append(a.args, "-retry-join="+server)
		}
	}
}

// start starts an agent with one of the two binaries, after it has killed the running one.
func (m *upgradeMesh) start(a *meshAgent, newer bool) {
	if a.Cmd != nil {
		a.Kill(m.u.t)
	}
	a.Binary = m.u.bins[newer]
	a.Start(m.u.t, a.args...)
}

func (m *upgradeMesh) put(at *harness.Agent, path, body string) {
	m.u.t.Helper()
	insistPut(m.u.t, at, path, body)
}

func (m *upgradeMesh) setIntention(to, action string) {
	m.put(m.u.servers[0].Agent, "/v1/config",
		fmt.Sprintf(`{"Kind":"service-intentions","Name":%q,"Sources":[{"Name":"caller","Action":%q}]}`, to, action))
}

// call sends a byte through the mesh and waits for its echo.
func (a *meshAgent) call(to string) error {
	c, err := net.Dial("tcp", a.upstreams[to])
	if err == nil {
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		if _, err = c.Write([]byte{1}); err == nil {
			_, err = c.Read(make([]byte, 1))
		}
	}
	if err != nil {
		return fmt.Errorf("%s to %s: %w", a.name, to, err)
	}
	return nil
}

// callAll calls one kind of destination from and at each agent. It returns an error unless all calls end as expected.
func (m *upgradeMesh) callAll(agents []*meshAgent, kind string, allowed bool) error {
	for _, from := range agents {
		for _, to := range agents {
			switch err := from.call(kind + to.name); {
			case allowed && err != nil:
				return err
			case !allowed && err == nil:
				return fmt.Errorf("%s reaches %s in spite of its intention", from.name, kind+to.name)
			}
		}
	}
	return nil
}

func (m *upgradeMesh) awaitRoutes(when string) {
	m.u.t.Helper()
	harness.Eventually(m.u.t, "the mesh "+when, func(context.Context) error {
		return errors.Join(m.callAll(m.agents(), "open-", true), m.callAll(m.agents(), "shut-", false))
	})
}

// startTraffic makes calls until stopTraffic is called. Each must end as its intention says.
func (m *upgradeMesh) startTraffic() {
	ctx, cancel := context.WithCancel(m.u.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		pace := time.NewTicker(200 * time.Millisecond)
		defer pace.Stop()
		for rounds := 0; ; rounds++ {
			err := errors.Join(m.callAll(m.agents(), "open-", true), m.callAll(m.agents(), "shut-", false))
			if err != nil {
				m.u.t.Errorf("mesh traffic, round %d: %v", rounds, err)
				return
			}
			select {
			case <-pace.C:
			case <-ctx.Done():
				m.u.t.Logf("%d rounds of mesh traffic", rounds+1)
				return
			}
		}
	})
	m.stop = func() {
		cancel()
		wg.Wait()
	}
	m.u.t.Cleanup(m.stop)
}

func (m *upgradeMesh) stopTraffic() {
	if m != nil {
		m.stop()
	}
}

// upgradeSecondary upgrades the server of dc2. The traffic pauses, because that agent is also a proxy.
func (m *upgradeMesh) upgradeSecondary() {
	m.stopTraffic()
	m.start(m.far, true)
	m.awaitRoutes("after the upgrade of dc2")
	m.startTraffic()
}

// checkPushes checks that changed intentions, new endpoints and records reach all agents, whichever server they use.
func (m *upgradeMesh) checkPushes(when string) {
	t := m.u.t
	t.Helper()
	for _, action := range []string{"deny", "allow"} {
		for _, a := range m.agents() {
			m.setIntention("gate-"+a.name, action)
		}
		harness.Eventually(t, "the intention "+action+" "+when, func(context.Context) error {
			return m.callAll(m.agents(), "gate-", action == "allow")
		})
	}
	m.checkTrials(when)
	m.steps++
	m.checkZones(when)
	for _, home := range []*meshAgent{m.old, m.far} {
		service := fmt.Sprint("native-", m.steps)
		m.put(&home.Agent, "/v1/agent/service/register", fmt.Sprintf(`{"Name":%q,"Port":1,"Connect":{"Native":true}}`, service))
		for _, a := range m.agents() {
			a.awaitName(t, service+".connect."+home.datacenter+".consul.", when)
			a.awaitName(t, service+".virtual."+home.datacenter+".consul.", when)
		}
	}
}

func (a *meshAgent) awaitName(t *testing.T, name, when string) {
	t.Helper()
	harness.Eventually(t, name+" at "+a.name+" "+when, func(ctx context.Context) error {
		r, _, err := new(dns.Client).ExchangeContext(ctx, new(dns.Msg).SetQuestion(name, dns.TypeA), a.Addr+":8600")
		if err == nil && len(r.Answer) == 0 {
			err = fmt.Errorf("no answer, with status %s", dns.RcodeToString[r.Rcode])
		}
		return err
	})
}

// finish kills all servers and lets the client agents exchange their binaries, so that each runs from the names that the
// other release has saved.
func (m *upgradeMesh) finish() {
	t := m.u.t
	m.checkPushes("in the end")
	m.checkNothingSaved()
	for _, s := range m.u.servers {
		s.Kill(t)
	}
	m.far.Kill(t)
	m.start(m.old, true)
	m.start(m.newer, false)
	clients := []*meshAgent{m.old, m.newer}
	harness.Eventually(t, "the mesh from saved names", func(context.Context) error { return m.callAll(clients, "open-", true) })
	if err := m.callAll(clients, "shut-", false); err != nil {
		t.Error("with saved names:", err)
	}
}
