package authority

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/shell"
	"consul.internal/model/ca"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"go.uber.org/zap"
)

// issuer holds the parsed parts of a CA state that are needed to sign leaf certificates.
type issuer struct {
	state    *ca.State
	settings ca.Settings
	provider provider
	cert     *x509.Certificate
	roots    *x509.CertPool
}

func (a *Authority) newIssuer(s *ca.State) (*issuer, error) {
	p, settings, err := a.open(s.Config)
	if err != nil {
		return nil, err
	}
	cert, err := ca.ParseCert(s.LeafSigner().Cert)
	return &issuer{s, settings, p, cert, s.Roots.CertPool()}, err
}

// issuer returns the issuer for the current CA state, caching it until the state changes.
func (a *Authority) issuer() (*issuer, error) {
	s := a.deps.Store.CA()
	if s == nil {
		return nil, errRestored
	}
	if i := a.cached.Load(); i != nil && i.state == s {
		return i, nil
	}
	i, err := a.newIssuer(s)
	if err == nil {
		a.cached.Store(i)
	}
	return i, err
}

// Sign issues a leaf certificate if permit accepts the identity in the request.
func (a *Authority) Sign(ctx context.Context, in *rpc.CASignRequest, permit func(ca.ID) error) (*rpc.CASignReply, error) {
	out, err := a.sign(ctx, in, permit)
	// On failure, defer to the leader: it may have a newer token or root, a correct clock, or
	// access to Vault.
	if follows := a.deps.Store.LeaderID() != "" && !a.deps.Store.IsLeader(); follows && !errors.Is(err, fault.RateLimited) {
		if err != nil || out.Chain == "" || out.Roots.Index < in.RootsIndex {
			return nil, fault.Newf(fault.NotLeader, "this server leaves the signing request to the leader")
		}
	}
	return out, err
}

func (a *Authority) sign(ctx context.Context, in *rpc.CASignRequest, permit func(ca.ID) error) (*rpc.CASignReply, error) {
	if !a.deps.Store.CaughtUp() {
		return nil, errBehind
	}
	csr, err := ca.ParseCSR(in.CSR)
	if err != nil {
		return nil, fault.With(fault.Invalid, err)
	}
	id, err := ca.ParseID(csr.URIs)
	if err != nil {
		return nil, err
	}
	if err := permit(id); err != nil {
		return nil, err
	}
	if err := a.Ensure(ctx); err != nil {
		return nil, err
	}
	i, err := a.issuer()
	if err != nil {
		return nil, err
	}
	out := &rpc.CASignReply{Roots: i.state.Roots, Now: time.Now()}
	if out.Now.Sub(in.Now).Abs() > ca.MaxSkew {
		return out, nil
	}
	template, err := a.leafTemplate(i, id, csr)
	if err = cmp.Or(err, a.maySign(i)); err != nil {
		return nil, err
	}
	if a.deps.Store.LeaderID() == "" {
		if err := in.Proof.Check(in.CSR, id, i.roots, out.Now); err != nil {
			return nil, fault.Newf(fault.NoLeader, "No cluster leader, so this server only renews valid certificates: %w", err)
		}
	}
	done, err := a.limit.enter(ctx, i.settings)
	if err != nil {
		return nil, err
	}
	defer done()
	out.Chain, err = i.sign(ctx, csr, template)
	if ctx.Err() == nil && a.setFailure(taskSign, err) {
		a.deps.Log.Error("could not sign a leaf certificate", zap.Stringer("identity", id.URI()), zap.Error(err))
	}
	return out, err
}

var errBehind = fault.Newf(fault.NoLeader,
	"this server signs no certificates: it has not caught up with a leader since its start; check that the cluster has one")

// maySign returns an error if this server cannot currently sign certificates.
func (a *Authority) maySign(i *issuer) error {
	switch now := time.Now(); {
	case !a.deps.Store.CaughtUp():
		return errBehind
	case a.deps.Store.LastContact() > i.settings.LeafCertTTL:
		return fault.Newf(fault.NoLeader,
			"this server signs no certificates: it has had no leader for more than the lifetime of a leaf (%s); "+
				"see docs/guides/recovery.md", i.settings.LeafCertTTL)
	case now.Before(i.cert.NotBefore), now.After(i.cert.NotAfter):
		return fault.Newf(fault.Conflict,
			"the authority's certificate %q is valid from %s to %s, and this server's clock shows %s: correct the clock, or see docs/guides/mesh.md",
			i.cert.Subject, ca.Stamp(i.cert.NotBefore), ca.Stamp(i.cert.NotAfter), ca.Stamp(now))
	}
	return nil
}

// leafTemplate validates the names in a signing request and returns the certificate template.
func (a *Authority) leafTemplate(i *issuer, id ca.ID, csr *x509.CertificateRequest) (*x509.Certificate, error) {
	domain := strings.ToLower(strings.Trim(a.cfg.Domain, "."))
	for _, name := range csr.DNSNames {
		if err := ca.CheckDNSName(name, domain); err != nil {
			return nil, err
		}
		if i.settings.LeafDNSNames && namesService(name, domain) {
			return nil, fault.Newf(fault.Invalid,
				"the DNS name %q identifies a service while LeafDNSNames is set: remove it from auto_encrypt.dns_san", name)
		}
	}
	switch {
	case id.TrustDomain != i.state.Roots.TrustDomain:
		return nil, fault.Newf(fault.Invalid, "the signing request is for trust domain %q, but this cluster has %q",
			id.TrustDomain, i.state.Roots.TrustDomain)
	case id.Datacenter != a.cfg.Datacenter:
		return nil, fault.Newf(fault.Invalid,
			"the signing request is for datacenter %q, but this server signs only for %q", id.Datacenter, a.cfg.Datacenter)
	case id.Agent != "" && !a.cfg.AutoEncrypt:
		return nil, fault.Newf(fault.Conflict, "this server gives agents no certificates: set auto_encrypt.allow_tls on all servers")
	case id.Agent == "" && len(csr.DNSNames)+len(csr.IPAddresses) > 0:
		return nil, fault.Newf(fault.Invalid,
			"the signing request of service %q has DNS names or addresses; it may only have its SPIFFE ID", id.Service)
	}
	t := newTemplate(i.settings.LeafCertTTL, i.cert)
	t.URIs, t.DNSNames, t.IPAddresses = []*url.URL{id.URI()}, csr.DNSNames, csr.IPAddresses
	t.KeyUsage = x509.KeyUsageDigitalSignature | x509.KeyUsageKeyAgreement // RFC 8813 forbids encipherment with EC keys
	if csr.PublicKeyAlgorithm == x509.RSA {
		t.KeyUsage = x509.KeyUsageDigitalSignature | x509.KeyUsageKeyEncipherment
	}
	t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth}
	if id.Agent != "" {
		t.Subject.CommonName = fmt.Sprintf("%.43s.agnt.%.8s.consul", id.Agent, id.TrustDomain) // 64 characters at most (RFC 5280)
	} else if i.settings.LeafDNSNames && catalog.ValidDNSLabel(id.Service) && id.Service == strings.ToLower(id.Service) {
		// "WEB" and "v1.web" must not get DNS names that belong to "web"
		for _, kind := range serviceLabels() {
			t.DNSNames = append(t.DNSNames, id.Service+kind+domain, id.Service+kind+id.Datacenter+"."+domain)
		}
		t.DNSNames = slices.DeleteFunc(t.DNSNames, func(name string) bool { return ca.CheckDNSName(name, domain) != nil })
	}
	return t, nil
}

// serviceLabels returns the labels that can follow the service name in a DNS name.
func serviceLabels() []string { return []string{".service.", ".connect.", ".virtual."} }

// namesService reports whether a DNS name belongs to a service. Names starting with
// "consul.service." are exempt, since agents may use them.
func namesService(name, domain string) bool {
	name = strings.ToLower(strings.TrimSuffix(name, "."))
	return strings.HasSuffix(name, "."+domain) && !strings.HasPrefix(name, "consul.service.") &&
		slices.ContainsFunc(serviceLabels(), func(label string) bool { return strings.Contains(name, label) })
}

// sign issues a leaf certificate and returns it in PEM form, followed by its chain.
func (i *issuer) sign(ctx context.Context, csr *x509.CertificateRequest, template *x509.Certificate) (string, error) {
	text, err := i.provider.SignLeaf(ctx, i.state.LeafSigner(), csr, template)
	if err != nil {
		return "", err
	}
	leaf, err := ca.ParseCert(text)
	if err != nil {
		return "", err
	}
	want, _ := ca.IDOf(template)
	if got, _ := ca.IDOf(leaf); got != want || leaf.IsCA || len(leaf.DNSNames) > len(template.DNSNames) {
		return "", fmt.Errorf("the provider has signed other names than %s: check the role leaf-cert in Vault", want.URI())
	}
	chain := ca.Encode(leaf) + i.state.Intermediate.Cert
	for _, text := range i.state.Roots.Active().CrossSigned {
		if c, err := ca.ParseCert(text); err == nil && time.Now().Before(c.NotAfter) {
			chain += text
		}
	}
	return chain, nil
}

// trySigning issues a test leaf from s and verifies it against the active root. The test key is
// discarded.
func (a *Authority) trySigning(ctx context.Context, s *ca.State) error {
	id := ca.ID{TrustDomain: s.Roots.TrustDomain, Datacenter: a.cfg.Datacenter, Service: "consul-ca-trial"}
	text, _, errNew := ca.NewCSR(&x509.CertificateRequest{URIs: []*url.URL{id.URI()}}, "ec", 256)
	csr, errCSR := ca.ParseCSR(text)
	root, errRoot := ca.ParseCert(s.Roots.Active().RootCert)
	i, errIssuer := a.newIssuer(s)
	if err := cmp.Or(errNew, errCSR, errRoot, errIssuer); err != nil {
		return err
	}
	template, err := a.leafTemplate(i, id, csr)
	if err != nil {
		return err
	}
	if text, err = i.sign(ctx, csr, template); err != nil {
		return err
	}
	chain, err := ca.ParseChain(text)
	if err == nil {
		err = ca.Verify(chain, ca.Pool(root), time.Now())
	}
	if err != nil {
		return fmt.Errorf("leaves issued under the root %q would not be valid; check its constraints, and the clocks: %w", root.Subject, err)
	}
	if chain[0].KeyUsage&(x509.KeyUsageKeyEncipherment|x509.KeyUsageDataEncipherment) != 0 {
		a.warn(fmt.Sprintf("the role in Vault gives EC leaves a key usage that RFC 8813 forbids; "+
			`run "vault patch %s key_usage=DigitalSignature,KeyAgreement"`,
			shell.Args(i.settings.IntermediatePKIPath+"/roles/leaf-cert")))
	}
	return nil
}

// VerifyAgent returns an error unless a chain belongs to a client agent of this datacenter.
func (a *Authority) VerifyAgent(chain []*x509.Certificate, now time.Time) error {
	i, err := a.issuer()
	if err != nil {
		return errors.New("this server has no roots of the mesh yet, so it cannot verify a certificate of auto_encrypt")
	}
	id, err := ca.IDOf(chain[0])
	if err != nil {
		return err
	}
	if id.Agent == "" || id.Datacenter != a.cfg.Datacenter || id.TrustDomain != i.state.Roots.TrustDomain {
		return fmt.Errorf("the certificate of %s is not that of a client agent of this datacenter", id.URI())
	}
	return ca.Verify(chain, i.roots, now)
}
