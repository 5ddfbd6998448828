package servertest

import (
	"bytes"
	"context"
	"io"
	"sync"
	"testing"
	"time"

	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/store"
	"consul.internal/store/fsm"
	"consul.internal/test/stubs"
	"github.com/hashicorp/raft"
	"go.uber.org/zap/zaptest"
)

// NodeID is the node ID of each server that this package opens.
const NodeID = "aaaaaaaa-1111-1111-1111-111111111111"

// Open returns a server with a store in memory. With bootstrap = false it never has a leader.
func Open(t *testing.T, bootstrap bool, hold time.Duration) (*server.Server, *store.Store) {
	t.Helper()
	return OpenDeps(t, bootstrap, hold, func(*server.Deps) {})
}

// OpenWith is Open with changed dependencies.
func OpenWith(t *testing.T, change func(*server.Deps)) *server.Server {
	t.Helper()
	s, _ := OpenDeps(t, true, 20*time.Second, change)
	return s
}

func OpenDeps(t *testing.T, bootstrap bool, hold time.Duration, change func(*server.Deps)) (*server.Server, *store.Store) {
	t.Helper()
	return OpenAs(t, bootstrap, hold, func(_ *backend.Config, d *server.Deps) { change(d) })
}

// OpenAs is OpenWith with a changed configuration.
func OpenAs(t *testing.T, bootstrap bool, hold time.Duration, change func(*backend.Config, *server.Deps)) (*server.Server, *store.Store) {
	t.Helper()
	cfg := store.DefaultConfig()
	cfg.NodeID, cfg.Bootstrap = NodeID, bootstrap
	addr, tr := raft.NewInmemTransport("127.0.0.1:8300")
	tr.Connect(addr, tr)
	log := zaptest.NewLogger(t)
	st, err := store.New(cfg, stubs.Store(cfg, store.Deps{Logger: log, Transport: tr}))
	if err != nil {
		t.Fatal(err)
	}
	if err := st.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := st.Close(); err != nil {
			t.Error(err)
		}
	})
	if bootstrap {
		if err := st.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	deps := Deps(st, log)
	as := backend.Config{
		Datacenter: "dc1", DataDir: t.TempDir(), RPCHoldTimeout: hold, DefaultQueryTime: time.Minute, MaxQueryTime: time.Minute,
	}
	change(&as, &deps)
	return server.New(as, deps), st
}

// OpenWithACLs opens a server with ACLs after its leader has written the builtin policies and
// tokens.
func OpenWithACLs(t *testing.T, change func(*backend.Config)) (*server.Server, *store.Store) {
	t.Helper()
	s, st := OpenAs(t, true, 20*time.Second, func(c *backend.Config, _ *server.Deps) {
		c.ACL = backend.ACL{Enabled: true, InitialManagement: Master}
		change(c)
	})
	s.ACLs.BootstrapACL(t.Context())
	return s, st
}

// OpenGuarded opens dc1 under the default policy deny. Call it in fake time.
func OpenGuarded(t *testing.T, change func(*server.Deps)) (*server.Server, *store.Store) {
	s, st := OpenAs(t, true, time.Second, func(c *backend.Config, d *server.Deps) {
		c.ACL.Enabled, c.ACL.InitialManagement = true, ZonesRoot
		change(d)
	})
	Background(t, s.ACLs.BootstrapACL)
	time.Sleep(5 * time.Second)
	return s, st
}

// Secondary opens a server whose primary datacenter is another server.
func Secondary(t *testing.T, primary rpc.Caller) (*server.Server, *store.Store) {
	t.Helper()
	return OpenAs(t, true, time.Second, func(c *backend.Config, d *server.Deps) {
		c.Datacenter, c.PrimaryDatacenter, d.Remote = "dc2", "dc1", primary
	})
}

// Background runs leader tasks until the test ends.
func Background(t *testing.T, tasks ...func(context.Context)) {
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	for _, task := range tasks {
		wg.Go(func() { task(t.Context()) })
	}
}

// Site is the only server of a datacenter.
type Site struct {
	*server.Server
	St *store.Store
}

// OpenPrimary opens dc1 with ACLs, beside dc2 and dc3.
func OpenPrimary(t *testing.T, secret string) Site {
	s, st := OpenAs(t, true, time.Second, func(c *backend.Config, d *server.Deps) {
		c.ACL, d.Datacenters = backend.ACL{Enabled: true, InitialManagement: secret}, ThreeDatacenters{}
	})
	s.ACLs.BootstrapACL(t.Context())
	return Site{s, st}
}

func (s Site) Save(t *testing.T) []byte {
	var archive bytes.Buffer
	if err := s.St.Save(t.Context(), func(uint64) (io.Writer, error) { return &archive, nil }); err != nil {
		t.Fatal(err)
	}
	return archive.Bytes()
}

func (s Site) Restore(t *testing.T, archive []byte) {
	if err := s.St.Restore(t.Context(), bytes.NewReader(archive)); err != nil {
		t.Fatal(err)
	}
}

func (s Site) MarkBlock(t *testing.T, accessor string, gone time.Time) {
	t.Helper()
	if _, err := s.St.ChangeBlock(t.Context(), &fsm.ChangeBlock{Mark: accessor, Gone: &gone}); err != nil {
		t.Fatal(err)
	}
}

// OpenConfigured opens a leader with the given configuration and dependencies. Call it in fake time.
func OpenConfigured(t *testing.T, as backend.Config, deps server.Deps) (*server.Server, *store.Store) {
	t.Helper()
	return OpenAs(t, true, time.Second, func(c *backend.Config, d *server.Deps) {
		as.RPCHoldTimeout = c.RPCHoldTimeout
		*c, *d = as, with(*d, deps)
	})
}
