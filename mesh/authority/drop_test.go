package authority_test

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/tlsx"
	"consul.internal/mesh/leaf"
	"consul.internal/model/ca"
	"consul.internal/rpc"
)

func (d *datacenter) drop(provider string, v values) error {
	return d.lead().DropFormerRoots(d.t.Context(), ca.Config{Provider: provider, Config: v})
}

// signWithCopy signs a leaf with a copy of a datacenter's state.
func signWithCopy(t *testing.T, s *ca.State) *leaf.Leaf {
	issuer, errIssuer := ca.ParseCert(s.LeafSigner().Cert)
	key, errKey := tlsx.ParseKey([]byte(s.LeafSigner().Key))
	must(t, errors.Join(errIssuer, errKey))
	id := ca.ID{TrustDomain: s.Roots.TrustDomain, Datacenter: "dc1", Service: "web"}
	template := &x509.Certificate{NotBefore: time.Now(), NotAfter: time.Now().Add(day), URIs: []*url.URL{id.URI()}}
	der, err := x509.CreateCertificate(rand.Reader, template, issuer, key.Public(), key)
	must(t, err)
	return &leaf.Leaf{CertPEM: ca.Encode(&x509.Certificate{Raw: der}) + s.Intermediate.Cert}
}

func TestDropFormerRoots(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
		d2 := d.datacenter("dc2")
		b, off, tokenless := d2.agent(), d2.agent(), d.agent()
		agents := map[string]*agent{"of dc1": a, "of dc2": b, "that was off": off, "with a revoked token": tokenless}
		a.leaf("web")
		b.leaf("db")
		off.leaf("db")
		_, err := tokenless.Leaf(t.Context(), "job", "old", 0)
		must(t, err)
		former := map[string]*leaf.Leaf{"first root": signWithCopy(t, d.stored()), "first intermediate": signWithCopy(t, d2.stored())}
		must(t, d.configure(ca.Consul, values{"RootGeneration": 1}))
		time.Sleep(time.Minute)
		former["second root"], former["second intermediate"] = signWithCopy(t, d.stored()), signWithCopy(t, d2.stored())
		check := func(want bool) {
			t.Helper()
			for name, agent := range agents {
				for signer, l := range former {
					if err := verify(l, agent.roots()); (err == nil) != want {
						t.Errorf("the agent %s verifies a leaf of the %s: got %v, want valid=%t", name, signer, err, want)
					}
				}
			}
		}
		check(true)

		must(t, off.Close())
		d.update(func() { d.revoked = "old" })
		must(t, d.drop(ca.Consul, values{"RootGeneration": 2}))
		time.Sleep(10 * time.Second)
		off.restart()
		synctest.Wait()
		check(false)
		for _, agent := range agents {
			must(t, errors.Join(verify(a.leaf("web"), agent.roots()), verify(b.leaf("db"), agent.roots()), verify(off.leaf("db"), agent.roots())))
		}
		if root := d.stored().Roots.Active(); len(root.IntermediateCerts) > 0 || len(d.lead().Status().Behind) > 0 {
			t.Errorf("got %d cross-signed certificates and %v behind, want none", len(root.IntermediateCerts), d.lead().Status().Behind)
		}
	})
}

// TestDropInAnotherCA drops the roots in a site that was rebuilt from a snapshot without a CA. The agent cannot renew its leaf.
func TestDropInAnotherCA(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
		a.leaf("web")
		stolen := signWithCopy(t, d.stored())
		d.run(false, false, false)
		d.update(func() { d.state, d.revoked = nil, "" })
		d.run(true, true, true)
		d.agent().roots() // creates the other CA
		time.Sleep(time.Minute)
		must(t, verify(stolen, a.roots()))
		must(t, d.drop(ca.Consul, values{"RootGeneration": 1}))
		time.Sleep(10 * time.Second)
		if verify(stolen, a.roots()) == nil {
			t.Error("the agent still verifies a leaf of the stolen root")
		}
	})
}

func TestDropNeedsANewKey(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
		wantError(t, d.drop(ca.Consul, nil), "does not rotate") // there is no CA yet
		a.leaf("web")
		wantError(t, d.drop(ca.Consul, values{"LeafCertTTL": "24h"}), "does not rotate")
		earlier, own := ownRoot(t, plainRoot), ownRoot(t, plainRoot)
		must(t, errors.Join(d.configure(ca.Consul, earlier), d.configure(ca.Consul, own)))
		before := d.stored()
		for _, v := range []values{
			own, earlier, {"PrivateKey": "hidden"}, {"PrivateKey": "hidden", "RootCert": own["RootCert"], "RootGeneration": 1},
		} {
			wantError(t, d.drop(ca.Consul, v), "does not rotate")
		}
		if d.stored() != before {
			t.Error("a refused request has changed the state")
		}
		wantError(t, d.datacenter("dc2").drop(ca.Consul, values{"RootGeneration": 1}), `primary datacenter "dc1"`)
		must(t, d.drop(ca.Consul, ownRoot(t, plainRoot)))
	})
}

func TestDropReportsWaitingDatacenter(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
		b := d.datacenter("dc2").agent()
		first := b.leaf("db")
		time.Sleep(time.Minute)
		d.update(func() { d.cut = true })
		must(t, d.drop(ca.Consul, values{"RootGeneration": 1}))
		// A datacenter that cannot create an intermediate goes on reporting its former root.
		_, err := d.lead().Secondary(t.Context(), &rpc.CASecondaryRequest{Name: "dc2", RootID: b.roots().ActiveRootID})
		must(t, err)
		if behind := d.lead().Status().Behind; !slices.Equal(behind, []string{"dc2"}) {
			t.Errorf("got %v behind, want dc2", behind)
		}
		time.Sleep(time.Minute)
		d.update(func() { d.cut = false })
		time.Sleep(time.Minute)
		must(t, verify(b.leaf("db"), a.roots()))
		if err, behind := verify(first, b.roots()), d.lead().Status().Behind; err == nil || len(behind) > 0 {
			t.Errorf("after the partition: got %v for the former leaf and %v behind, want an error and none", err, behind)
		}
	})
}

// TestDropAfterOutage checks that an agent that has reached its servers again does not wait for the backoff of their outage.
func TestDropAfterOutage(t *testing.T) {
	for name, token := range map[string]string{"signed": "", "denied": "nobody"} {
		t.Run(name, func(t *testing.T) {
			withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
				for generation := 1; generation <= 3; generation++ { // the backoff is random
					first := d.agent().leaf("web")
					a.roots()
					d.run(false, false, false)
					time.Sleep(5 * time.Minute)
					d.run(true, true, true)
					_, err := a.Leaf(t.Context(), fmt.Sprint("db", generation), token, 0)
					if errors.Is(err, fault.Denied) != (name == "denied") {
						t.Fatalf("the request for a leaf: got %v, want it %s", err, name)
					}
					must(t, d.drop(ca.Consul, values{"RootGeneration": generation}))
					time.Sleep(500 * time.Millisecond)
					wantError(t, verify(first, a.roots()), "unknown authority")
				}
			})
		})
	}
}

// slowSigning delays the replies to signing requests.
type slowSigning struct{ *datacenter }

func (s slowSigning) Call(ctx context.Context, method string, in, out any) error {
	err := s.datacenter.Call(ctx, method, in, out)
	if method == rpc.CASign.Name {
		time.Sleep(2 * time.Second)
	}
	return err
}

func TestLateLeafKeepsRootDropped(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
		first := a.leaf("web")
		slow := &agent{dc: d, Manager: leaf.New(leaf.Config{Datacenter: d.name}, leaf.Deps{Caller: slowSigning{d}, Log: d.log})}
		defer slow.Close()
		d.wg.Go(func() {
			time.Sleep(time.Second)
			if err := d.drop(ca.Consul, values{"RootGeneration": 1}); err != nil {
				t.Error(err)
			}
		})
		must(t, verify(slow.leaf("db"), a.roots()))
		wantError(t, verify(first, slow.roots()), "unknown authority")
	})
}

func TestDropWithVault(t *testing.T) {
	v, d := newVault(t, "drop"), newWorld(t).datacenter("dc1")
	must(t, d.configure(ca.Vault, v.config("drop-0", true)))
	first := d.agent().leaf("web")
	v.admin("auth/token/revoke", values{"token": "drop-0"})
	config := v.config("drop-1", true)
	wantError(t, d.drop(ca.Vault, config), "does not rotate")
	v.admin("drop-root/root/rotate/internal", values{"common_name": "Next", "issuer_name": "next", "key_type": "ec", "ttl": "80000h"})
	v.admin("drop-root/root/replace", values{"default": "next"})
	must(t, d.drop(ca.Vault, config))
	a := d.agent()
	must(t, verify(a.leaf("web"), a.roots()))
	wantError(t, verify(first, a.roots()), "unknown authority")
}
