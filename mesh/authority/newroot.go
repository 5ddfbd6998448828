package authority

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"time"

	"consul.internal/model/ca"
)

// checkNewRoot returns an error if a new root is unsuitable for the mesh. Do not call it for roots that are already trusted: an
// earlier release may have accepted them without these checks.
func checkNewRoot(root ca.Root, provider string, s ca.Settings) error {
	c, err := ca.ParseCert(root.RootCert)
	if err != nil {
		return err
	}
	if lacks := strictlyNeeded(c); lacks != "" {
		return fmt.Errorf("strict verifiers would refuse all leaf certificates under the certificate %q (RFC 5280): "+
			"create it with %s", c.Subject, lacks)
	}
	// Vault silently caps a root's lifetime at the mount's max lease TTL. Check the lifetime in the certificate, so that a retry
	// fails too when it reuses the shortened root from the mount.
	if life := c.NotAfter.Sub(c.NotBefore); provider == ca.Vault && life+2*backdate < s.IntermediateCertTTL {
		return fmt.Errorf("the root %q in Vault lasts only %s, less than IntermediateCertTTL (%s); RootCertTTL is %s: "+
			"raise the limit with \"vault secrets tune -max-lease-ttl\" and replace the root in %s, or lower IntermediateCertTTL",
			c.Subject, life.Round(time.Hour), s.IntermediateCertTTL, s.RootCertTTL, s.RootPKIPath)
	}
	return nil
}

// strictlyNeeded returns the extension or field that a CA certificate needs to pass "openssl verify -x509_strict", or "" if nothing
// is missing.
func strictlyNeeded(c *x509.Certificate) string {
	switch {
	case c.KeyUsage == 0:
		return "keyUsage=critical,keyCertSign,cRLSign"
	case len(c.SubjectKeyId) == 0:
		return "subjectKeyIdentifier=hash"
	case len(c.AuthorityKeyId) == 0 && !bytes.Equal(c.RawIssuer, c.RawSubject):
		return "authorityKeyIdentifier=keyid"
	case len(c.Subject.Names) == 0:
		return "a subject"
	}
	const basicConstraints = "2.5.29.19"
	for _, e := range c.Extensions {
		if e.Id.String() == basicConstraints && !e.Critical {
			return "basicConstraints=critical,CA:TRUE"
		}
	}
	return ""
}
