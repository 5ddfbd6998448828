package daemon_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"consul.internal/configs"
	"consul.internal/daemon"
	"consul.internal/test/harness"
	"consul.internal/test/memnet"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"
)

var clusterLog = flag.String("cluster.log", "", "write what all agents of the cluster tests log into this file")

// cluster runs many agents in one process, each on its own host of an in-memory
// network. It must run inside a synctest bubble.
type cluster struct {
	t      *testing.T
	net    *memnet.Net
	dir    string
	began  time.Time
	core   zapcore.Core // writes to log, and with -cluster.log to that file
	log    bytes.Buffer // what all agents have logged since the test began; printed if the test fails
	nodes  map[string]*labNode
	order  []string // keys of nodes, in order of definition
	hosts  int
	rule   memnet.Rule
	prober *prober
	writer *writer

	mu    sync.Mutex
	names map[string]netip.Addr // addresses of the host names
}

// labNode is a machine of the cluster with an agent.
type labNode struct {
	key    string // name in the script
	name   string // node name of the agent
	ip     string
	id     string
	dir    string
	server bool
	memory bool
	args   []string
	nic    *nic                   // optional; the agent then binds to all addresses, and watches those of nic
	d      *daemon.Daemon         // nil while the agent is down
	logs   *observer.ObservedLogs // entries since the last start
	end    sync.WaitGroup         // killed agents that are still closing
	power  harness.Suspender
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{
		t: t, net: memnet.New(1), dir: t.TempDir(), began: time.Now(),
		nodes: map[string]*labNode{}, names: map[string]netip.Addr{},
		rule: memnet.Rule{Delay: 200 * time.Microsecond}, // latency of a switch and two kernels
	}
	c.net.SetDefault(c.rule)
	t.Cleanup(c.close)
	enc := zap.NewDevelopmentEncoderConfig()
	enc.EncodeTime = func(at time.Time, out zapcore.PrimitiveArrayEncoder) {
		out.AppendString(fmt.Sprintf("%9.3f", at.Sub(c.began).Seconds()))
	}
	enc.EncodeCaller = nil
	c.core = zapcore.NewCore(zapcore.NewConsoleEncoder(enc), zapcore.Lock(zapcore.AddSync(&c.log)), zap.InfoLevel)
	if *clusterLog != "" {
		f, err := os.OpenFile(*clusterLog, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		c.core = zapcore.NewTee(c.core, zapcore.NewCore(zapcore.NewConsoleEncoder(enc), zapcore.AddSync(f), zap.DebugLevel))
		fmt.Fprintf(f, "==== %s\n", t.Name())
	}
	return c
}

// spec describes a machine.
type spec struct {
	key, name, ip  string
	server, memory bool
	id             int // number in the node ID; 0 takes the next one
	expect         int
	bootstrap      bool
	join           []string
	flags          []string
}

func (c *cluster) add(s spec) *labNode {
	c.hosts++
	n := &labNode{key: s.key, name: s.name, server: s.server, memory: s.memory, dir: filepath.Join(c.dir, s.key)}
	if n.name == "" {
		n.name = s.key
	}
	if s.id == 0 {
		s.id = c.hosts
	}
	n.id = fmt.Sprintf("00000000-0000-4000-8000-%012d", s.id)
	if s.server {
		n.args = append(n.args, "-server")
	}
	if s.expect > 0 {
		n.args = append(n.args, fmt.Sprintf("-bootstrap-expect=%d", s.expect))
	}
	if s.bootstrap {
		n.args = append(n.args, "-bootstrap")
	}
	for _, j := range s.join {
		n.args = append(n.args, "-retry-join="+j)
	}
	n.args = append(n.args, s.flags...)
	c.nodes[s.key] = n
	c.order = append(c.order, s.key)
	c.move(n, s.ip)
	return n
}

// move sets the address of a machine to ip, or to a new one if ip is empty.
func (c *cluster) move(n *labNode, ip string) {
	switch {
	case ip != "":
	case n.ip == "":
		ip = fmt.Sprintf("10.0.%d.%d", c.hosts/250, c.hosts%250)
	default:
		a := netip.MustParseAddr(n.ip).As4()
		ip = fmt.Sprintf("10.1.%d.%d", a[2]+1, a[3])
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	n.ip = ip
	c.names[n.key] = netip.MustParseAddr(ip)
}

func (c *cluster) lookup(_ context.Context, host string) ([]netip.Addr, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a, ok := c.names[host]; ok {
		return []netip.Addr{a}, nil
	}
	return nil, fmt.Errorf("lookup %s: no such host", host)
}

func (c *cluster) start(n *labNode) error {
	if n.d != nil {
		return errors.New("the agent is already running")
	}
	n.end.Wait()
	host := c.net.Host(n.ip)
	host.Up()
	args := append([]string{
		"-node=" + n.name, "-node-id=" + n.id, "-bind=" + n.ip, "-http-port=-1", "-dns-port=-1", "-data-dir=" + n.dir,
	}, n.args...)
	opts := daemon.Options{Network: host, Lookup: c.lookup, Host: machine(n)}
	if n.nic != nil {
		args, opts.Host = append(args, "-bind=0.0.0.0"), n.nic.host(opts.Host)
	}
	settings, _, err := configs.Load(args, opts.Host)
	if err != nil {
		return err
	}
	if n.memory {
		settings.Node.ID, settings.Paths.DataDir = n.id, ""
	}
	return c.open(n, settings, opts)
}

func (c *cluster) open(n *labNode, settings *configs.Settings, opts daemon.Options) error {
	core, logs := observer.New(zap.InfoLevel)
	n.logs = logs
	opts.Logger, opts.Clock = zap.New(zapcore.NewTee(core, c.core)).Named(n.key), n.power.Clock
	d, err := daemon.New(settings, opts)
	if err != nil {
		return err
	}
	if err := d.Open(c.t.Context()); err != nil {
		return err
	}
	n.d = d
	return nil
}

// machine returns the host name and the network interface that an agent finds.
func machine(n *labNode) configs.Host {
	return configs.Host{
		Hostname: func() (string, error) { return n.key, nil },
		Interfaces: func() ([]configs.Interface, error) {
			return []configs.Interface{{Name: "eth0", Addrs: []netip.Addr{netip.MustParseAddr(n.ip)}}}, nil
		},
		Expand: configs.SystemHost().Expand,
	}
}

// stop closes an agent without leaving the pool, as a signal does by default on a
// server.
func (c *cluster) stop(n *labNode) error {
	d := n.d
	if d == nil {
		return errors.New("the agent is not running")
	}
	n.d = nil
	return d.Close()
}

// leave makes an agent leave the pool and closes it.
func (c *cluster) leave(n *labNode) error {
	if n.d == nil {
		return errors.New("the agent is not running")
	}
	if err := n.d.Leave(c.t.Context()); err != nil {
		return err
	}
	return c.stop(n)
}

// kill ends an agent as SIGKILL does: its host disappears from the network at once. The
// agent's goroutines close in the background.
func (c *cluster) kill(n *labNode) error {
	d := n.d
	if d == nil {
		return errors.New("the agent is not running")
	}
	n.d = nil
	c.net.Host(n.ip).Down()
	n.end.Go(func() {
		if err := d.Close(); err != nil {
			c.t.Logf("close the killed agent %s: %v", n.key, err)
		}
	})
	return nil
}

func (c *cluster) close() {
	if c.prober != nil {
		c.prober.halt()
	}
	if c.writer != nil {
		c.writer.halt()
	}
	c.net.HealAll()
	c.net.SetDefault(memnet.Rule{})
	var wg sync.WaitGroup
	for _, n := range c.nodes {
		wg.Go(func() {
			n.end.Wait()
			if n.d == nil {
				return
			}
			if err := n.d.Close(); err != nil {
				c.t.Errorf("close %s: %v", n.key, err)
			}
		})
	}
	wg.Wait()
	time.Sleep(time.Minute) // until the timers end that libraries leave behind
	c.net.Close()
	time.Sleep(time.Minute)
	if c.t.Failed() {
		c.t.Logf("the agents logged this (-args -cluster.log=FILE adds the debug level):\n%s", c.log.Bytes())
	}
}

// running returns the running agents, or only the servers, in order of definition.
func (c *cluster) running(servers bool) []*labNode {
	var out []*labNode
	for _, key := range c.order {
		if n := c.nodes[key]; n.d != nil && (n.server || !servers) {
			out = append(out, n)
		}
	}
	return out
}

// leader returns the server that leads and can verify that with a majority, or nil.
func (c *cluster) leader() *labNode {
	for _, n := range c.running(true) {
		if !n.d.Store().IsLeader() {
			continue
		}
		ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
		err := n.d.Store().VerifyLeader(ctx)
		cancel()
		if err == nil {
			return n
		}
	}
	return nil
}

// clusterIDs returns the different cluster IDs that the running servers have.
func (c *cluster) clusterIDs() []string {
	var ids []string
	for _, n := range c.running(true) {
		if id := n.d.Store().ClusterID(); id != "" && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

const pollEvery = 50 * time.Millisecond

// await polls ok until it returns true. It returns false if the time is over before.
func (c *cluster) await(within time.Duration, ok func() bool) bool {
	for until := time.Now().Add(within); ; time.Sleep(pollEvery) {
		if ok() {
			return true
		}
		if !time.Now().Before(until) {
			return false
		}
	}
}
