package authority_test

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/ca"
	"consul.internal/rpc"
)

func ownRoot(t *testing.T, edit func(*x509.Certificate)) values {
	key, keyPEM, err := ca.NewKey("ec", 256)
	must(t, err)
	c := &x509.Certificate{
		Subject: pkix.Name{CommonName: "Own"}, NotBefore: time.Now(), NotAfter: time.Now().Add(400 * day), BasicConstraintsValid: true, IsCA: true,
		KeyUsage: x509.KeyUsageCertSign,
	}
	edit(c)
	der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	must(t, err)
	return values{"RootCert": ca.Encode(&x509.Certificate{Raw: der}), "PrivateKey": keyPEM}
}

func plainRoot(*x509.Certificate) {}

func TestUnusableRoots(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
		d.datacenter("dc2").agent().leaf("db")
		time.Sleep(time.Minute)
		good, before := ownRoot(t, plainRoot), d.stored()
		for want, v := range map[string]values{
			"lacks the CA flag":     ownRoot(t, func(c *x509.Certificate) { c.IsCA = false }),
			"may not sign":          ownRoot(t, func(c *x509.Certificate) { c.KeyUsage = x509.KeyUsageDigitalSignature }),
			"is valid from":         ownRoot(t, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Second) }),
			"clock shows":           ownRoot(t, func(c *x509.Certificate) { c.NotBefore = time.Now().Add(day) }),
			"has pathlen 0":         ownRoot(t, func(c *x509.Certificate) { c.MaxPathLenZero = true }),
			"check its constraints": ownRoot(t, func(c *x509.Certificate) { c.PermittedURIDomains = []string{"example.com"} }),
			"is not the key of":     {"RootCert": good["RootCert"], "PrivateKey": ownRoot(t, plainRoot)["PrivateKey"]},
			"needs its key":         {"RootCert": good["RootCert"]},
			"no private key":        {"PrivateKey": good["RootCert"]},
			"no PEM-encoded data":   {"RootCert": "/etc/root.pem", "PrivateKey": good["PrivateKey"]},
		} {
			wantError(t, d.configure(ca.Consul, v), want)
		}
		if d.stored() != before {
			t.Error("a refused configuration has changed the state")
		}
	})
}

func TestRotations(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
		own := ownRoot(t, plainRoot)
		for i, v := range []values{own, ownRoot(t, plainRoot), own, {"PrivateKey": own["PrivateKey"]}, {"UseIntermediate": true}, {"private_key_bits": 384}} {
			old, oldRoots := a.leaf("web"), a.roots()
			must(t, d.configure(ca.Consul, v))
			time.Sleep(10 * time.Second)
			next, roots := a.leaf("web"), a.roots()
			if err := errors.Join(verify(old, roots), verify(next, oldRoots), verify(next, roots)); err != nil ||
				next == old || roots.ActiveRootID == oldRoots.ActiveRootID {
				t.Errorf("rotation %d: renewed %t, %v", i, next != old, err)
			}
			must(t, d.lead().Configure(t.Context(), d.stored().Config.Shown()))
			if !d.stored().Roots.Same(&roots.Roots) {
				t.Errorf("rotation %d: writing back what was read has changed the roots", i)
			}
		}
	})
}

func TestRetirement(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
		must(t, d.datacenter("dc2").configure(ca.Consul, values{"LeafCertTTL": "100h"}))
		d.update(func() { d.cut = true })
		must(t, d.configure(ca.Consul, values{"RootGeneration": 1, "LeafCertTTL": "1h"}))
		time.Sleep(10 * day)
		if behind := d.lead().Status().Behind; !slices.Equal(behind, []string{"dc2"}) {
			t.Errorf("waits for %v", behind)
		}
		if known, err := d.lead().Forget(t.Context(), "dc2"); err != nil || !known {
			t.Fatal(known, err)
		}
		began := time.Now()
		roots, err := a.Roots(t.Context(), a.roots().Index)
		must(t, err)
		if waited := time.Since(began).Round(time.Minute); waited != 200*time.Hour || len(roots.Roots.Roots) != 1 || len(a.leaf("web").TLS.Certificate) != 1 {
			t.Errorf("%d roots after %s, want 1 after twice the longest leaf", len(roots.Roots.Roots), waited)
		}
		d.update(func() { d.cut = false }) // it was not gone after all
		time.Sleep(time.Minute)
		must(t, verify(d.dcs["dc2"].agent().leaf("db"), roots))
	})
}

// TestShortestLifetimes has intermediates and roots end many times.
func TestShortestLifetimes(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
		short := values{"LeafCertTTL": "1h", "IntermediateCertTTL": "3h", "RootCertTTL": "12h", "UseIntermediate": true}
		must(t, d.configure(ca.Consul, short))
		b := d.datacenter("dc2").agent()
		must(t, b.dc.configure(ca.Consul, short))
		for range 100 {
			must(t, errors.Join(verify(a.leaf("web"), b.roots()), verify(b.leaf("db"), a.roots())))
			time.Sleep(17 * time.Minute)
		}
	})
}

func request(t *testing.T, dnsNames []string, ids ...ca.ID) *rpc.CASignRequest {
	var uris []*url.URL
	for _, id := range ids {
		uris = append(uris, id.URI())
	}
	csr, _, err := ca.NewCSR(&x509.CertificateRequest{URIs: uris, DNSNames: dnsNames}, "ec", 256)
	must(t, err)
	return &rpc.CASignRequest{CSR: csr, Now: time.Now()}
}

func TestRefusedRequests(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
		must(t, d.configure(ca.Consul, values{"leaf_dns_names": true}))
		web, db := a.leaf("web"), a.leaf("db")
		node := ca.ID{TrustDomain: web.ID.TrustDomain, Datacenter: "dc1", Agent: "n1"}
		proven := func(chain string, key any) *rpc.CASignRequest {
			in := request(t, nil, web.ID)
			in.Proof, _ = ca.Prove(in.CSR, chain, key.(crypto.Signer))
			return in
		}
		replayed := request(t, nil, web.ID)
		replayed.Proof = proven(web.CertPEM, web.TLS.PrivateKey).Proof
		d.run(true, false, false)
		for want, in := range map[string]*rpc.CASignRequest{
			"not in PEM form":           {CSR: "x"},
			"this one has 0":            request(t, nil),
			"this one has 2":            request(t, nil, web.ID, db.ID),
			`for datacenter "dc2"`:      request(t, nil, ca.ID{TrustDomain: web.ID.TrustDomain, Datacenter: "dc2", Service: "web"}),
			"for trust domain":          request(t, nil, ca.ID{TrustDomain: "other.consul", Datacenter: "dc1", Service: "web"}),
			"only have its SPIFFE ID":   request(t, []string{"example.com"}, web.ID),
			`dc1.consul" is reserved`:   request(t, []string{"server.dc1.consul"}, web.ID),
			`*.DC2.consul" is reserved`: request(t, []string{"*.DC2.consul"}, node),
			"identifies a service":      request(t, []string{"db.service.consul"}, node),
			"no earlier certificate":    request(t, nil, web.ID),
			"for another service":       proven(db.CertPEM, db.TLS.PrivateKey),
			"not signed with the key":   proven(web.CertPEM, db.TLS.PrivateKey),
			"request is not signed":     replayed,
		} {
			_, err := rpc.Call(t.Context(), d, rpc.CASign, in)
			wantError(t, err, want)
		}
		time.Sleep(72*time.Hour - time.Second)
		_, err := rpc.Call(t.Context(), d, rpc.CASign, proven(web.CertPEM, web.TLS.PrivateKey))
		wantError(t, err, "expired")
	})
}

func TestDNSNames(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
		must(t, d.configure(ca.Consul, values{"leaf_dns_names": true}))
		for _, c := range []struct {
			service, host string
			want          bool
		}{
			{"web", "web.service.consul", true}, {"web", "web.service.dc1.consul", true}, {"web", "web.virtual.consul", true},
			{"WEB", "web.service.consul", false}, {"*", "web.service.consul", false},
			{"v1.web", "v1.web.service.consul", false}, {"server", "server.service.consul", false},
		} {
			if err := a.leaf(c.service).TLS.Leaf.VerifyHostname(c.host); (err == nil) != c.want {
				t.Errorf("%s as %s: %v", c.service, c.host, err)
			}
		}
	})
}

func TestRateLimit(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
		must(t, d.configure(ca.Consul, values{"CSRMaxPerSecond": 10, "CSRMaxConcurrent": 2}))
		var limited atomic.Int32
		var wg sync.WaitGroup
		for i := range 20 {
			wg.Go(func() {
				if errors.Is(a.refusal(fmt.Sprint("s", i)), fault.RateLimited) {
					limited.Add(1)
				}
			})
		}
		wg.Wait()
		synctest.Wait()
		if limited.Load() != 5 || len(a.Lifetimes()) != 15 { // ten at once, five within the wait
			t.Errorf("%d requests were limited and %d leaves are kept, want 5 and 15", limited.Load(), len(a.Lifetimes()))
		}
	})
}

func TestUnknownSettingsAreLogged(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, _ *agent) {
		must(t, d.configure(ca.Consul, values{"LeafCertTLL": "1h", "leaf_dns_names": true}))
		if lines := d.logs.All(); len(lines) != 1 || fmt.Sprint(lines[0].ContextMap()) != "map[settings:[LeafCertTLL]]" {
			t.Errorf("logged %v", lines)
		}
	})
}
