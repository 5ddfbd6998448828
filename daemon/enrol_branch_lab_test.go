package daemon_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/gossip"
	"consul.internal/internal/tlsx"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/rpc/link"
	"consul.internal/rpc/remote"
)

// enrolBranch adds the first server of a branch, which links to the given address. It starts the server after prepare.
func (f *fleet) enrolBranch(key, site, hub string, prepare func(*trust.Identity)) {
	f.t.Helper()
	code, n := f.invite("fra1", rpc.InviteRequest{Role: trust.NewBranch, Site: site, Services: []string{"web"}}), f.add(spec{key: key})
	e, err := f.apply(n.ip, key, code)
	mustSucceed(f.t, err)
	e.Hubs = []string{hub + ":8300"}
	for _, other := range f.nodes {
		if other != n && other.ip != hub {
			f.net.Cut(n.ip, other.ip)
		}
	}
	prepare(e.Identity)
	f.install(n, e)
	f.wantWeb(key, key, site)
}

// recorder keeps what a branch receives, without TLS.
type recorder struct {
	mu   sync.Mutex
	text strings.Builder
}

func (r *recorder) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.Write(p)
}

func (r *recorder) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.String()
}

// record runs a proxy at ip between a branch and fra1. It has the keys of both, and so can end TLS in the middle.
func (f *fleet) record(into *recorder, ip string, branch *trust.Identity) {
	ctx, host, hubAddr := f.t.Context(), f.net.Host(ip), f.nodes["fra1"].ip+":8300"
	hubCert, err1 := f.identity("fra1").Certificate()
	branchCert, err2 := branch.Certificate()
	l, err3 := host.Listen(ctx, ip+":8300")
	mustSucceed(f.t, err1, err2, err3)
	var wg sync.WaitGroup
	serve := func(raw net.Conn) {
		defer raw.Close()
		context.AfterFunc(ctx, func() { _ = raw.Close() })
		down := tls.Server(raw, &tls.Config{
			Certificates: []tls.Certificate{*hubCert}, NextProtos: []string{tlsx.LinkProtocol, tlsx.ExchangeProtocol},
		})
		if down.Handshake() != nil {
			return
		}
		onward, err := host.Dial(ctx, hubAddr)
		if err != nil {
			return
		}
		up := tls.Client(onward, &tls.Config{
			NextProtos: []string{down.ConnectionState().NegotiatedProtocol}, InsecureSkipVerify: true,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return branchCert, nil },
		})
		if up.HandshakeContext(ctx) != nil { // two goroutines in one handshake would stop fake time
			return
		}
		wg.Go(func() {
			defer onward.Close()
			_, _ = io.Copy(up, down)
		})
		_, _ = io.Copy(io.MultiWriter(into, down), up)
	}
	wg.Go(func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			wg.Go(func() { serve(c) })
		}
	})
	f.t.Cleanup(func() {
		_ = l.Close()
		wg.Wait()
	})
}

// disk returns the content of all files of a machine.
func (f *fleet) disk(key string) string {
	var all strings.Builder
	for _, dir := range []string{f.nodes[key].dir, f.nodes[key].dir + ".hcl", f.identityDir(key)} {
		mustSucceed(f.t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || !entry.Type().IsRegular() {
				return err
			}
			content, err := os.ReadFile(path)
			all.WriteString(strings.TrimRight(string(content), "\x00"))
			return err
		}))
	}
	return all.String()
}

// linkAs makes a link to fra1 with a machine's certificate, and returns a connection on which the branch checks nothing.
func (f *fleet) linkAs(certificate *tlsx.Protocol, datacenter string) (*remote.Conn, error) {
	const firstCalls = 0xc2
	id, hub := trust.NewSite("", false).ID, f.nodes["fra1"].ip+":8300"
	self := link.Peer{Datacenter: datacenter, ID: id, Name: "copy", Gossip: netip.AddrPortFrom(gossip.Placeholder(datacenter, id), 8302)}
	links := link.New(link.Config{Self: self, Hubs: []string{hub}}, link.Deps{
		TLS: certificate, Dial: f.net.Host(applicant).Dial, Lookup: f.lookup, Serve: func(c net.Conn) { _ = c.Close() }, Logger: zap.NewNop(),
	})
	mustSucceed(f.t, links.Open(f.t.Context()))
	if !f.await(3*time.Second, func() bool { return len(links.All()) > 0 }) {
		return nil, errors.Join(fmt.Errorf("%+v", links.Status(func(*link.Link) string { return "" })), links.Close())
	}
	l := links.All()[0]
	conn, err := remote.NewConn(remote.ConnConfig{Addr: hub, Dial: func(ctx context.Context, _ string) (net.Conn, error) {
		c, err := l.Open(ctx)
		if err == nil {
			_, err = c.Write([]byte{firstCalls})
		}
		return c, err
	}})
	mustSucceed(f.t, err)
	f.t.Cleanup(func() { mustSucceed(f.t, conn.Close(), links.Close()) })
	return conn, nil
}

// wantText waits until the reply to a request has a text.
func (f *fleet) wantText(at, token, line, text string) (reply string) {
	f.t.Helper()
	f.eventually(line+" at "+at, func() (err error) {
		if reply, err = f.request(at, token, line, ""); err == nil && !strings.Contains(reply, text) {
			err = fmt.Errorf("%q is not in %s", text, reply)
		}
		return err
	})
	return reply
}

func (f *fleet) wantDenied(at, token, line, body, text string) {
	f.t.Helper()
	_, err := f.request(at, token, line, body)
	f.wantRefusal(err, ": 403 ")
	f.wantRefusal(err, text)
}
