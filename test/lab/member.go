package lab

import (
	"fmt"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/miekg/dns"

	"consul.internal/internal/logx"
	"consul.internal/model/catalog"
	"consul.internal/test/harness"
)

// Freshness is the time in which a change reaches the answers of every agent (R3).
const Freshness = 2 * time.Second

// Member is a Node that a test uses through the official client. Its agent must have no check, watch handler, collector or proxy
// that dials, because those use the kernel's sockets. Such tests need a Real agent.
type Member struct {
	*Node
	*API
	token string
}

// StartServer returns a new cluster whose only server, node-a, is ready. The server's Client sends RootToken if ACLs are on.
func StartServer(t *testing.T, flags ...string) (*Cluster, *Member) {
	t.Helper()
	c := NewCluster(t)
	m := c.Launch("node-a", "", append([]string{"-server"}, flags...)...)
	if m.Settings.ACL.Enabled {
		m.token, m.Client = RootToken, m.With(t, RootToken)
	}
	m.AwaitReady()
	return c, m
}

// Launch adds a machine and starts its agent, and does not wait for it to join. The member's Client sends token.
func (c *Cluster) Launch(key, token string, flags ...string) *Member {
	c.T.Helper()
	ip := fmt.Sprint("10.8.0.", len(c.Nodes)+1) // tests register their made-up nodes in 10.0.0.0/24
	m := &Member{Node: c.Add(Spec{Key: key, IP: ip, Flags: flags}), token: token}
	if slices.Contains(flags, "-dev") {
		m.dir = ""
	}
	m.monitor = harness.Good(logx.New(logx.Config{Level: "ERROR"}, io.Discard))(c.T)
	c.T.Cleanup(func() { c.Must(m.monitor.Close()) })
	m.Start()
	return m
}

// Start starts the stopped agent. The flags follow its former ones, and so override them.
func (m *Member) Start(flags ...string) {
	m.cluster.T.Helper()
	m.Args = append(m.Args, flags...)
	m.cluster.Up(m.Key)
	m.Server, m.API = m.Settings.Server.Enabled, m.Node.API(m.token)
}

// Stop is like Cluster.Stop, and ends the test on an error.
func (m *Member) Stop() {
	m.cluster.T.Helper()
	m.cluster.Must(m.cluster.Stop(m.Node))
}

// AwaitReady waits until the Client reads from a leader that the member is alive. Unlike Settle, it needs no agent token.
func (m *Member) AwaitReady() {
	m.cluster.T.Helper()
	m.cluster.Eventually(Recovery, m.Key+" is ready", func() error {
		checks, _, err := m.Client.Health().Node(m.Name, nil)
		alive := func(c *api.HealthCheck) bool { return c.CheckID == catalog.SerfHealth && c.Status == api.HealthPassing }
		return Unless(slices.ContainsFunc(checks, alive), "got %d checks, %v; want a passing serfHealth", len(checks), err)
	})
	synctest.Wait()
}

// HasInstances returns a Look that the catalog lists so many instances of a service.
func (m *Member) HasInstances(service string, want int) Look {
	return func() error {
		list, _, err := m.Client.Catalog().Service(service, "", nil)
		return Unless(err == nil && len(list) == want, "%s lists %d instances of %s, %v; want %d", m.Key, len(list), service, err, want)
	}
}

// HasRecords returns a Look that the agent answers a query with so many records.
func (m *Member) HasRecords(name string, qtype uint16, want int) Look {
	return func() error {
		reply := m.Dig(name, qtype)
		return Unless(len(reply.Answer) == want, "want %d records from %s, got\n%v", want, m.Key, reply)
	}
}

// HasRcode returns a Look that the agent answers a query with a response code.
func (m *Member) HasRcode(name string, qtype uint16, want int) Look {
	return func() error {
		reply := m.Dig(name, qtype)
		return Unless(reply.Rcode == want, "want %s from %s, got\n%v", dns.RcodeToString[want], m.Key, reply)
	}
}

// Unless returns the error of a Look, or nil if ok is true.
func Unless(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// Receive returns the result of a blocking query that a change has just woken. It ends the test after Freshness, because a query
// that missed the change would give the same result at the end of its wait time, which passes unnoticed in fake time.
func Receive[T any](t *testing.T, results <-chan T) (result T) {
	t.Helper()
	select {
	case result = <-results:
	case <-time.After(Freshness):
		t.Fatalf("the query still blocks %v after the change", Freshness)
	}
	return result
}
