package enrolment_test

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
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// enrolBranch adds the first server of a branch, which links to the given address. It starts the server after prepare.
func enrolBranch(f *lab.Fleet, key, site, hub string, prepare func(*trust.Identity)) {
	f.T.Helper()
	code, n := f.Invite("fra1", rpc.InviteRequest{Role: trust.NewBranch, Site: site, Services: []string{"web"}}), f.Add(lab.Spec{Key: key})
	e, err := f.Apply(n.IP, key, code)
	harness.Must(f.T, err)
	e.Hubs = []string{hub + ":8300"}
	for _, other := range f.Nodes {
		if other != n && other.IP != hub {
			f.Net.Cut(n.IP, other.IP)
		}
	}
	prepare(e.Identity)
	f.Install(n, e)
	f.WantWeb(key, key, site)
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
func record(f *lab.Fleet, into *recorder, ip string, branch *trust.Identity) {
	ctx, host, hubAddr := f.T.Context(), f.Net.Host(ip), f.Nodes["fra1"].IP+":8300"
	hubCert, err1 := f.Identity("fra1").Certificate()
	branchCert, err2 := branch.Certificate()
	l, err3 := host.Listen(ctx, ip+":8300")
	harness.Must(f.T, err1, err2, err3)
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
	f.T.Cleanup(func() {
		_ = l.Close()
		wg.Wait()
	})
}

// disk returns the content of all files of a machine.
func disk(f *lab.Fleet, key string) string {
	var all strings.Builder
	for _, dir := range []string{f.Nodes[key].Dir(), f.Nodes[key].Dir() + ".hcl", f.IdentityDir(key)} {
		harness.Must(f.T, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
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
func linkAs(f *lab.Fleet, certificate *tlsx.Protocol, datacenter string) (*remote.Conn, error) {
	const firstCalls = 0xc2
	id, hub := trust.NewSite("", false).ID, f.Nodes["fra1"].IP+":8300"
	self := link.Peer{Datacenter: datacenter, ID: id, Name: "copy", Gossip: netip.AddrPortFrom(gossip.Placeholder(datacenter, id), 8302)}
	links := link.New(link.Config{Self: self, Hubs: []string{hub}}, link.Deps{
		TLS: certificate, Dial: f.Net.Host(applicant).Dial, Lookup: f.Lookup, Serve: func(c net.Conn) { _ = c.Close() }, Logger: zap.NewNop(),
	})
	harness.Must(f.T, links.Open(f.T.Context()))
	if !f.Await(3*time.Second, func() bool { return len(links.All()) > 0 }) {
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
	harness.Must(f.T, err)
	f.T.Cleanup(func() { harness.Must(f.T, conn.Close(), links.Close()) })
	return conn, nil
}

// wantText waits until the reply to a request has a text.
func wantText(f *lab.Fleet, at, token, line, text string) (reply string) {
	f.T.Helper()
	f.Retry(line+" at "+at, func() (err error) {
		if reply, err = f.Request(at, token, line, ""); err == nil && !strings.Contains(reply, text) {
			err = fmt.Errorf("%q is not in %s", text, reply)
		}
		return err
	})
	return reply
}
