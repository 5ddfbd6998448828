package lab

import (
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"consul.internal/configs"
	"consul.internal/daemon"
	"consul.internal/internal/logx"
	"consul.internal/test/harness"
)

// Node is a machine of a Cluster.
type Node struct {
	*Agent // nil while the agent is down

	Key    string // the host name
	Name   string // the node name
	IP, ID string
	Server bool
	Args   []string
	NIC    *NIC                   // optional; the agent then binds to all addresses, and watches those of NIC
	Logs   *observer.ObservedLogs // the entries since the last start
	Power  harness.Suspender
	// WallClock, if set before a start, gives the log entries of this server their time while it leads.
	WallClock func() time.Time
	// DiskFaults, if set before a start, is called before each write to this server's raft log.
	DiskFaults func(op string) error

	cluster *Cluster
	dir     string
	memory  bool
	monitor *logx.Logger   // optional; serves /v1/agent/monitor
	exiting sync.WaitGroup // a killed agent that is still closing
}

// AwaitExit waits until a killed agent has released its ports and its disk.
func (n *Node) AwaitExit() { n.exiting.Wait() }

// Dir returns the data directory, when no killed agent uses it any more.
func (n *Node) Dir() string {
	n.AwaitExit()
	return n.dir
}

// IdentityDir is like Dir for the directory of an enrolled machine's identity.
func (n *Node) IdentityDir() string { return n.Dir() + "-identity" }

// System returns the host name and the network interface that the agent finds.
func (n *Node) System() configs.Host {
	h := configs.Host{
		Hostname: func() (string, error) { return n.Key, nil },
		Interfaces: func() ([]configs.Interface, error) {
			return []configs.Interface{{Name: "eth0", Addrs: []netip.Addr{netip.MustParseAddr(n.IP)}}}, nil
		},
		Expand: configs.SystemHost().Expand,
	}
	if n.NIC != nil {
		h.Interfaces = func() ([]configs.Interface, error) { return []configs.Interface{*n.NIC.Load()}, nil }
		h.Addrs = func() ([]netip.Addr, error) { return n.NIC.Load().Addrs, nil }
	}
	return h
}

// Load reads the machine's configuration.
func (n *Node) Load() (*configs.Settings, error) {
	args := append([]string{"-node=" + n.Name, "-node-id=" + n.ID, "-bind=" + n.IP, "-data-dir=" + n.dir}, n.Args...)
	if n.NIC != nil {
		args = append(args, "-bind=0.0.0.0")
	}
	settings, _, err := configs.Load(args, n.System())
	if err == nil && n.memory {
		settings.Paths.DataDir = ""
	}
	return settings, err
}

// NIC is the only interface of a machine.
type NIC struct {
	atomic.Pointer[configs.Interface]
}

// Set replaces the name and the addresses of the interface.
func (n *NIC) Set(name string, ips ...string) {
	iface := &configs.Interface{Name: name}
	for _, ip := range ips {
		iface.Addrs = append(iface.Addrs, netip.MustParseAddr(ip))
	}
	n.Store(iface)
}

// Start starts the agent of a machine, and does not wait for it to join.
func (c *Cluster) Start(n *Node) error {
	n.AwaitExit()
	settings, err := n.Load()
	if err != nil {
		return err
	}
	return c.open(n, settings, nil)
}

// StartMoved does what the agent command does when an agent has ended with a Move.
func (c *Cluster) StartMoved(n *Node, move *daemon.Move) error {
	c.Move(n, move.Settings.Addresses.AdvertiseLAN.String())
	return c.open(n, move.Settings, move)
}

func (c *Cluster) open(n *Node, settings *configs.Settings, move *daemon.Move) (err error) {
	if n.Agent != nil {
		return fmt.Errorf("the agent of %s is already running", n.Key)
	}
	host := c.Net.Host(n.IP)
	host.Up()
	settings.Raft.DiskFaults = n.DiskFaults
	var observed zapcore.Core
	observed, n.Logs = observer.New(zap.InfoLevel)
	cores := []zapcore.Core{observed, c.log}
	opts := daemon.Options{Network: host, Lookup: c.Lookup, Host: n.System(), Clock: n.Power.Clock, WallClock: n.WallClock, Move: move}
	if n.monitor != nil {
		cores, opts.Monitor = append(cores, n.monitor.Core()), n.monitor.Listen
	}
	opts.Logger = zap.New(zapcore.NewTee(cores...)).Named(n.Key)
	n.Agent, err = Open(c.T.Context(), settings, opts, n.Load)
	return err
}

func (n *Node) errDown() error { return fmt.Errorf("the agent of %s is not running", n.Key) }

// Stop closes an agent without leaving the pool, as a signal does by default on a server.
func (c *Cluster) Stop(n *Node) error {
	a := n.Agent
	if a == nil {
		return n.errDown()
	}
	n.Agent = nil
	return a.Close()
}

// Leave makes an agent leave the pool, and closes it.
func (c *Cluster) Leave(n *Node) error {
	if n.Agent == nil {
		return n.errDown()
	}
	if err := n.Leave(c.T.Context()); err != nil {
		return err
	}
	return c.Stop(n)
}

// Kill ends an agent as SIGKILL does: its connections are reset, and its files stay as they are at this instant. Its goroutines must
// still close, which they do in the background. What they save meanwhile is discarded.
func (c *Cluster) Kill(n *Node) error {
	a := n.Agent
	if a == nil {
		return n.errDown()
	}
	synctest.Wait()
	image, err := TakeImage(n.Dir(), n.IdentityDir())
	n.Agent = nil
	c.Net.Host(n.IP).Down()
	n.exiting.Go(func() {
		if err := a.Close(); err != nil {
			c.T.Logf("close the killed agent %s: %v", n.Key, err)
		}
		if err := image.PutBack(); err != nil {
			c.T.Errorf("could not give %s the disk of its crash: %v", n.Key, err)
		}
	})
	return err
}

// Up starts agents by their keys.
func (c *Cluster) Up(keys ...string) {
	c.T.Helper()
	for _, key := range keys {
		if err := c.Start(c.Nodes[key]); err != nil {
			c.T.Fatal(err)
		}
	}
}

// Down kills agents by their keys.
func (c *Cluster) Down(keys ...string) {
	c.T.Helper()
	for _, key := range keys {
		if err := c.Kill(c.Nodes[key]); err != nil {
			c.T.Fatal(err)
		}
	}
}
