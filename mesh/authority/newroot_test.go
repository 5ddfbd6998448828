package authority_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"

	"consul.internal/model/ca"
)

// TestLaxRoot checks that a root which strict verifiers refuse is accepted only if it is already in use.
func TestLaxRoot(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
		must(t, d.configure(ca.Consul, ownRoot(t, plainRoot)))
		lax := ownRoot(t, func(c *x509.Certificate) { c.KeyUsage = 0 })
		wantError(t, d.configure(ca.Consul, lax), "create it with keyUsage")
		wantError(t, d.configure(ca.Consul, ownRoot(t, func(c *x509.Certificate) { c.Subject = pkix.Name{} })), "create it with a subject")

		s := d.stored().Clone() // as release 0.2.0 stored it
		root, err := ca.NewRoot(lax["RootCert"].(string), ca.Consul, s.Roots.TrustDomain, time.Now())
		must(t, err)
		s.Config.Config, s.RootKey, s.Roots.Roots, s.Roots.ActiveRootID = lax, lax["PrivateKey"].(string), []ca.Root{root}, root.ID
		d.update(func() { d.state = s })
		old := a.roots()
		must(t, verify(a.leaf("web"), old))
		must(t, d.configure(ca.Consul, values{"RootCert": lax["RootCert"], "PrivateKey": lax["PrivateKey"], "PrivateKeyBits": 384}))
		must(t, d.configure(ca.Consul, nil))
		must(t, verify(d.agent().leaf("db"), old))
	})
}

func TestKeyUsageOfLeaves(t *testing.T) {
	withAgent(t, func(t *testing.T, _ *datacenter, a *agent) {
		if got := a.leaf("web").TLS.Leaf.KeyUsage; got != x509.KeyUsageDigitalSignature|x509.KeyUsageKeyAgreement {
			t.Errorf("an EC leaf has the key usage %b; see RFC 8813", got)
		}
	})
}
