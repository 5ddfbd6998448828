package leaf

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/metrics"
	"consul.internal/model/ca"
	"consul.internal/rpc"
	"go.uber.org/zap/zaptest"
)

const (
	trustDomain  = "11111111-2222-3333-4444-555555555555" + ca.TrustSuffix
	testLifetime = 2 * time.Hour
)

// servers is a fake of the certificate authority, as an rpc.Caller.
type servers struct {
	t *testing.T

	mu      sync.Mutex
	key     crypto.Signer
	root    *x509.Certificate
	roots   ca.Roots
	changed chan struct{} // closed when the roots change
	down    bool
	signed  int
	ahead   time.Duration   // of the servers' clocks
	valid   map[string]bool // tokens with service:write
}

func newServers(t *testing.T) *servers {
	s := &servers{t: t, roots: ca.Roots{TrustDomain: trustDomain}, changed: make(chan struct{}), valid: map[string]bool{"good": true}}
	s.rotate()
	return s
}

// issue signs a certificate with the active root, or by itself if it is a root.
func (s *servers) issue(c *x509.Certificate, public crypto.PublicKey, lifetime time.Duration) *x509.Certificate {
	c.SerialNumber, c.NotBefore, c.NotAfter = big.NewInt(1), time.Now().Add(s.ahead), time.Now().Add(s.ahead+lifetime)
	parent := s.root
	if c.IsCA {
		parent = c
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, public, s.key)
	if err == nil {
		c, err = x509.ParseCertificate(der)
	}
	if err != nil {
		s.t.Error(err)
	}
	return c
}

// rotate adds a root and makes it the active one.
func (s *servers) rotate() {
	s.mu.Lock()
	defer s.mu.Unlock()
	var err error
	if s.key, _, err = ca.NewKey("ec", 256); err != nil {
		s.t.Fatal(err)
	}
	s.roots.Index++
	s.root = s.issue(&x509.Certificate{
		Subject: pkix.Name{CommonName: fmt.Sprint("root ", s.roots.Index)}, IsCA: true, BasicConstraintsValid: true,
	}, s.key.Public(), 1000*time.Hour)
	root, err := ca.NewRoot(ca.Encode(s.root), ca.Consul, trustDomain, time.Now())
	if err != nil {
		s.t.Fatal(err)
	}
	s.roots.ActiveRootID, s.roots.Roots = root.ID, append(slices.Clone(s.roots.Roots), root)
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *servers) setDown(down bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.down = down
}

func (s *servers) signatures() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.signed
}

func (s *servers) Call(ctx context.Context, _ string, in, out any) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.down {
		return fault.Newf(fault.Unavailable, "no servers")
	}
	if in, ok := in.(*rpc.CASignRequest); ok {
		return s.sign(in, out.(*rpc.CASignReply))
	}
	if changed := s.changed; in.(*rpc.CARootsRequest).MinIndex == s.roots.Index {
		s.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		s.mu.Lock()
	}
	*out.(*rpc.CARootsReply) = rpc.CARootsReply{ReadMeta: rpc.ReadMeta{Index: s.roots.Index}, Roots: s.roots, Now: time.Now()}
	return ctx.Err()
}

func (s *servers) sign(in *rpc.CASignRequest, out *rpc.CASignReply) error {
	if !s.valid[in.Token] {
		return fault.Newf(fault.Denied, "Permission denied")
	}
	csr, err := ca.ParseCSR(in.CSR)
	if err != nil {
		return err
	}
	s.signed++
	c := s.issue(&x509.Certificate{URIs: csr.URIs}, csr.PublicKey, testLifetime)
	*out = rpc.CASignReply{Chain: ca.Encode(c), Roots: s.roots, Now: time.Now().Add(s.ahead)}
	return nil
}

func open(t *testing.T, s *servers, dir string) *Manager {
	m := New(Config{Datacenter: "dc1", Dir: dir}, Deps{
		Caller: s, Permit: s.permit, Log: zaptest.NewLogger(t), Peers: func() []rpc.Caller { return nil },
	})
	if err := m.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Close() })
	return m
}

// web returns the leaf of the service "web" as soon as its index differs from after.
func web(t *testing.T, m *Manager, after uint64) *Leaf {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testLifetime)
	defer cancel()
	l, err := m.Leaf(ctx, "web", "good", after)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestLeafIsCachedAndRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServers(t)
		m := open(t, s, "")
		first := web(t, m, 0)
		if want := (ca.ID{TrustDomain: trustDomain, Datacenter: "dc1", Service: "web"}); first.ID != want {
			t.Errorf("the identity is %+v", first.ID)
		}
		if web(t, m, 0) != first || s.signatures() != 1 {
			t.Errorf("two reads cost %d signatures", s.signatures())
		}
		next := web(t, m, first.Index)
		if age := time.Since(first.Received); age < testLifetime/2 || age > testLifetime*6/10 {
			t.Errorf("renewed after %v of %v", age, testLifetime)
		}
		if next.Index <= first.Index || next.KeyPEM == first.KeyPEM {
			t.Error("the renewal has no higher index, or no new key")
		}
	})
}

func TestRotationRenewsLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServers(t)
		m := open(t, s, "")
		first := web(t, m, 0)
		s.rotate()
		next := web(t, m, first.Index)
		if took := time.Since(first.Received); took < rotationDelay || took > rotationDelay+rotationSpread+rootsPause {
			t.Errorf("renewed %v after the rotation", took)
		}
		if err := next.TLS.Leaf.CheckSignatureFrom(s.root); err != nil {
			t.Errorf("the new root has not signed the new leaf: %v", err)
		}
	})
}

// TestSavedLeaf checks that a saved leaf is used after a restart without servers, but not after it has expired.
func TestSavedLeaf(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir := newServers(t), t.TempDir()
		m := open(t, s, dir)
		first := web(t, m, 0)
		_ = m.Close()
		s.setDown(true)
		m = open(t, s, dir)
		if got := web(t, m, 0); got.CertPEM != first.CertPEM || got.Index != first.Index {
			t.Error("the restart has changed the leaf")
		}
		if !m.IssuedTo("web", "good") || m.IssuedTo("web", "other") {
			t.Error("the restart has changed whose leaf it is")
		}
		time.Sleep(testLifetime)
		if _, err := m.Leaf(t.Context(), "web", "good", 0); fault.Of(err) != fault.Unavailable {
			t.Errorf("after the expiry: %v", err)
		}
		s.setDown(false)
		if got := web(t, m, 0); got.Index <= first.Index {
			t.Errorf("after the outage the index is %d, and was %d", got.Index, first.Index)
		}
	})
}

func TestDamagedLeafIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir := newServers(t), t.TempDir()
		m := open(t, s, dir)
		web(t, m, 0)
		_ = m.Close()
		if err := os.Truncate(filepath.Join(dir, leafFile(ca.ID{Service: "web"})), 100); err != nil {
			t.Fatal(err)
		}
		web(t, open(t, s, dir), 0)
		if got := s.signatures(); got != 2 {
			t.Errorf("%d signatures, want 2", got)
		}
	})
}

// TestDeniedToken checks that a refusal reaches its reader, and keeps no other reader from its leaf.
func TestDeniedToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := open(t, newServers(t), "")
		if _, err := m.Leaf(t.Context(), "web", "bad", 0); fault.Of(err) != fault.Denied {
			t.Errorf("with a bad token: %v", err)
		}
		web(t, m, 0)
		if m.IssuedTo("web", "bad") {
			t.Error("the leaf counts as issued to the refused token")
		}
	})
}

func TestCollector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, r := open(t, newServers(t), ""), metrics.New(metrics.DefaultConfig())
		r.OnCollect(m.Collector(r, nil))
		web(t, m, 0)
		time.Sleep(200 * time.Second)
		got := string(r.PrometheusText())
		for _, want := range []string{`{kind="service",name="web"} 7000`, `{kind="service",name="web"} 7200`} {
			if !strings.Contains(got, want+"\n") {
				t.Errorf("no %s in\n%s", want, got)
			}
		}
	})
}
