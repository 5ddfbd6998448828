package server_test

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"consul.internal/federation"
	"consul.internal/internal/fault"
	"consul.internal/internal/tlsx"
	"consul.internal/rpc"
	"consul.internal/rpc/remote"
	"consul.internal/rpc/wire"
	"consul.internal/test/stubs"
	"go.uber.org/zap/zaptest"
)

// TestNoTokenWritesNothing sends every operation to the server port without a token, with the certificate of a client agent. None
// may add to the log, not even with a write that fails.
func TestNoTokenWritesNothing(t *testing.T) {
	rows, m := readMatrix(t), newMatrix(t)
	calls := m.calls()
	checkCovered(t, rows, calls)
	do0(t, m, rpc.CARoots, &rpc.CARootsRequest{Create: true}) // the first request for the public roots creates the authority
	m.reset(t)
	m.port = dialAsClient(t, m.Server)
	for _, r := range rows {
		before := m.st.RaftStatus().Last - m.trusted
		_, err := calls[r.name()](m, "")
		if added := m.st.RaftStatus().Last - m.trusted - before; added > 0 {
			t.Errorf("%s has written %d log entries, and returned %v", r.name(), added, err)
		}
		betweenServers := r.op == rpc.RaftLeave.Name || r.op == rpc.RaftDemote.Name
		if (r.otherwise == "refused" || betweenServers) && !errors.Is(err, fault.Denied) {
			t.Errorf("%s is not refused: %v", r.name(), err)
		}
	}
}

// dialAsClient serves a handler on a server port that verifies certificates, and connects to it as a client agent.
func dialAsClient(t *testing.T, handler remote.Handler) *remote.Conn {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, from, until := t.TempDir(), time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	file := func(name string, data []byte) string {
		must(os.WriteFile(filepath.Join(dir, name), data, 0o600))
		return filepath.Join(dir, name)
	}
	root, err := tlsx.MintAuthority(tlsx.AuthorityRequest{Domain: "consul", NotBefore: from, NotAfter: until})
	must(err)
	authority, err := tlsx.ReadAuthority(root)
	must(err)
	open := func(name string, role tlsx.Role, addr string) *wire.Mux {
		pair, err := authority.Mint(tlsx.Request{Role: role, Datacenter: "dc1", Domain: "consul", NotBefore: from, NotAfter: until})
		must(err)
		protocols, err := tlsx.New(tlsx.Config{Datacenter: "dc1", Domain: "consul", Server: role == tlsx.Server, InternalRPC: tlsx.Part{
			CAFile: file("ca.pem", root.Cert), CertFile: file(name+".pem", pair.Cert), KeyFile: file(name+".key", pair.Key),
			VerifyIncoming: true, VerifyOutgoing: true, VerifyServerHostname: true,
		}})
		must(err)
		cfg := wire.DefaultConfig()
		cfg.Addr = addr
		mux, err := wire.New(cfg, stubs.Wire(wire.Deps{TLS: protocols.InternalRPC, NodeID: name}))
		must(err)
		must(mux.Open(t.Context()))
		t.Cleanup(func() { must(mux.Close()) })
		return mux
	}
	port, client := open("server", tlsx.Server, "127.0.0.1:0"), open("client", tlsx.Client, "")
	calls, err := remote.NewServer(remote.ServerDeps{
		Handler: handler, Contract: rpc.All(), Permit: federation.Permit(port.RequireServer), Logger: zaptest.NewLogger(t),
	})
	must(err)
	must(calls.Open(t.Context(), port.Calls()))
	t.Cleanup(func() { must(calls.Close()) })
	conn, err := remote.NewConn(remote.ConnConfig{Addr: port.Addr().String(), Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		return client.DialCallsIn(ctx, "", addr)
	}})
	must(err)
	t.Cleanup(func() { must(conn.Close()) })
	return conn
}

// Call implements rpc.Caller.
func (m *matrix) Call(ctx context.Context, method string, in, out any) error {
	if m.port != nil {
		return m.port.Call(ctx, method, in, out)
	}
	return m.Server.Call(ctx, method, in, out)
}

// stream opens a stream. The caller closes it, and then calls ended for the handler's error, unless Recv has returned that.
func (m *matrix) stream(ctx context.Context, name string) (near rpc.Stream, ended func() error, err error) {
	if m.port != nil {
		near, err = m.port.Stream(ctx, name)
		return near, func() error { return nil }, err
	}
	near, far := rpc.Pipe(ctx)
	result := make(chan error, 1)
	go func() {
		err := m.ServeStream(ctx, name, far)
		far.End(err)
		result <- err
	}()
	return near, func() error { return <-result }, nil
}
