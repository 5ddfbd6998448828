package vault

import (
	"bytes"
	"context"
	"crypto/x509"
	"fmt"
	"net/http"
	"strings"
	"time"

	"consul.internal/model/ca"
)

// role is the Vault PKI role used to sign leaf certificates.
const role = "leaf-cert"

func (p *Provider) atRoot(ctx context.Context, path string, body params) (*answer, error) {
	return p.call(ctx, p.s.RootPKINamespace, p.s.RootPKIPath+"/"+path, body)
}

func (p *Provider) atIntermediate(ctx context.Context, path string, body params) (*answer, error) {
	return p.call(ctx, p.s.IntermediatePKINamespace, p.s.IntermediatePKIPath+"/"+path, body)
}

// mount enables the PKI engine at path if it is not mounted yet. If the token has no access to
// sys/mounts, mount assumes that an operator has set up the engine.
func (p *Provider) mount(ctx context.Context, namespace, path string, ttl time.Duration) error {
	_, err := p.send(ctx, namespace, "sys/mounts/"+path, nil)
	switch statusOf(err) {
	case http.StatusBadRequest, http.StatusNotFound:
		_, err = p.call(ctx, namespace, "sys/mounts/"+path, params{
			"type": "pki", "description": "certificate authority of the service mesh", "config": params{"max_lease_ttl": seconds(ttl)},
		})
	case http.StatusForbidden, http.StatusMethodNotAllowed: // Vault before 1.10 cannot read an individual mount
		return nil
	}
	return err
}

func seconds(d time.Duration) string { return fmt.Sprintf("%ds", d/time.Second) }

// names converts a template's names and lifetime to Vault request parameters.
func names(t *x509.Certificate) params {
	var addresses []string
	for _, ip := range t.IPAddresses {
		addresses = append(addresses, ip.String())
	}
	return params{
		"common_name": t.Subject.CommonName, "exclude_cn_from_sans": true,
		"uri_sans": t.URIs[0].String(), "alt_names": strings.Join(t.DNSNames, ","), "ip_sans": strings.Join(addresses, ","),
		// Leave a margin: Vault starts the TTL later and rejects certificates that outlive their issuer.
		"ttl": seconds(max(time.Until(t.NotAfter)-30*time.Second, time.Second)),
	}
}

// Root returns the root mount's CA certificate, followed by its issuers. It creates the mount
// and the root if they do not exist.
func (p *Provider) Root(ctx context.Context, template *x509.Certificate) (ca.Signer, error) {
	if err := p.mount(ctx, p.s.RootPKINamespace, p.s.RootPKIPath, p.s.RootCertTTL); err != nil {
		return ca.Signer{}, err
	}
	out, err := p.atRoot(ctx, "ca/pem", nil)
	if (err == nil && out.text == "") || statusOf(err) == http.StatusBadRequest { // an empty mount
		body := names(template)
		body["key_type"], body["key_bits"] = p.s.PrivateKeyType, p.s.PrivateKeyBits
		cert, err := certificate(p.atRoot(ctx, "root/generate/internal", body))
		p.compareLifetime(cert, template, "root", p.s.RootPKIPath)
		return ca.Signer{Cert: cert}, err
	}
	if err != nil {
		return ca.Signer{}, err
	}
	chain, err := p.atRoot(ctx, "ca_chain", nil)
	if err != nil {
		return ca.Signer{}, err
	}
	own := strings.TrimSpace(out.text)
	return ca.Signer{Cert: own + "\n" + strings.Replace(chain.text, own, "", 1)}, nil
}

// NewIntermediate generates a key in the intermediate mount and imports the certificate returned
// by sign. SignLeaf selects its issuer explicitly, so the old intermediate keeps working until
// the new one is stored in the CA state.
func (p *Provider) NewIntermediate(ctx context.Context, template *x509.Certificate,
	sign func(csr string) (string, error)) (ca.Signer, error) {
	if err := p.mount(ctx, p.s.IntermediatePKINamespace, p.s.IntermediatePKIPath, max(p.s.IntermediateCertTTL, ca.MaxLeafTTL)); err != nil {
		return ca.Signer{}, err
	}
	if err := p.createRole(ctx); err != nil {
		return ca.Signer{}, err
	}
	out, err := p.atIntermediate(ctx, "intermediate/generate/internal", params{
		"common_name": template.Subject.CommonName, "exclude_cn_from_sans": true,
		"key_type": p.s.PrivateKeyType, "key_bits": p.s.PrivateKeyBits,
	})
	if err != nil {
		return ca.Signer{}, err
	}
	var signer ca.Signer
	if signer.Cert, err = sign(out.Data.CSR); err != nil {
		p.deleteKey(ctx, out.Data.KeyID)
		return ca.Signer{}, err
	}
	if out, err = p.atIntermediate(ctx, "intermediate/set-signed", params{"certificate": signer.Cert}); err != nil {
		return ca.Signer{}, err
	}
	for issuer, key := range out.Data.Mapping {
		if key != "" {
			signer.Key = issuer
		}
	}
	return signer, nil
}

// createRole creates the Vault role for leaf certificates if it is missing. It never overwrites a role, which may hold an
// operator's restrictions. If the token cannot read the role, createRole assumes that the role exists.
func (p *Provider) createRole(ctx context.Context) error {
	_, err := p.send(ctx, p.s.IntermediatePKINamespace, p.s.IntermediatePKIPath+"/roles/"+role, nil)
	switch statusOf(err) {
	case http.StatusNotFound:
		_, err = p.atIntermediate(ctx, "roles/"+role, params{
			"allow_any_name": true, "enforce_hostnames": false, "allowed_uri_sans": "spiffe://*",
			"key_type": "any", "key_usage": "DigitalSignature,KeyAgreement", "max_ttl": seconds(ca.MaxLeafTTL),
			"require_cn": false, "use_csr_common_name": false, "use_csr_sans": false,
			"no_store": true, "basic_constraints_valid_for_non_ca": true,
		})
	case http.StatusForbidden:
		return nil
	}
	return err
}

// deleteKey removes a key that was never certified, so that retries do not fill the mount.
func (p *Provider) deleteKey(ctx context.Context, id string) {
	if id != "" {
		// Ignore errors: an unused key does no harm.
		_, _ = p.request(ctx, http.MethodDelete, p.s.IntermediatePKINamespace, p.s.IntermediatePKIPath+"/key/"+id, nil)
	}
}

// SignIntermediate signs an intermediate with the root.
func (p *Provider) SignIntermediate(ctx context.Context, root ca.Signer,
	csr *x509.CertificateRequest, template *x509.Certificate) (string, error) {
	body := names(template)
	body["csr"], body["max_path_length"] = ca.EncodeCSR(csr), 0
	if !template.MaxPathLenZero {
		body["max_path_length"] = -1 // limited only by the root's path length
	}
	issuer, err := p.issuerOf(ctx, root)
	if err != nil {
		return "", err
	}
	cert, err := certificate(p.atRoot(ctx, issuer+"/sign-intermediate", body))
	p.compareLifetime(cert, template, "intermediate", p.s.RootPKIPath)
	return cert, err
}

// SignLeaf signs a leaf with an intermediate.
func (p *Provider) SignLeaf(ctx context.Context, by ca.Signer, csr *x509.CertificateRequest, template *x509.Certificate) (string, error) {
	body, path := names(template), "sign/"+role
	body["csr"] = ca.EncodeCSR(csr)
	if by.Key != "" {
		path = "issuer/" + by.Key + "/" + path
	}
	cert, err := certificate(p.atIntermediate(ctx, path, body))
	if statusOf(err) == http.StatusBadRequest {
		err = fmt.Errorf("%w; check that the role %s/roles/%s exists and allows %s", err, p.s.IntermediatePKIPath, role, template.URIs[0])
	}
	p.compareLifetime(cert, template, "leaf", p.s.IntermediatePKIPath+", and max_ttl of its role "+role)
	return cert, err
}

// CrossSign cross-signs another root. Vault preserves that root's validity period.
func (p *Provider) CrossSign(ctx context.Context, root ca.Signer, other, _ *x509.Certificate) (string, error) {
	if !bytes.Equal(other.RawIssuer, other.RawSubject) {
		return "", fmt.Errorf("%q is an intermediate of %q, and Vault cross-signs only self-signed roots. "+
			"To keep all connections, rotate in two steps: first to the provider consul without RootCert, then to this configuration",
			other.Subject, other.Issuer)
	}
	issuer, err := p.issuerOf(ctx, root)
	if err != nil {
		return "", err
	}
	cert, err := certificate(p.atRoot(ctx, issuer+"/sign-self-issued", params{"certificate": ca.Encode(other)}))
	if statusOf(err) == http.StatusForbidden && issuer == defaultIssuer {
		err = fmt.Errorf("%w; this path also needs \"sudo\"", err)
	}
	return cert, err
}

// compareLifetime warns if a certificate from Vault expires much earlier than its template requested. Vault does not always warn
// when it shortens a lifetime.
func (p *Provider) compareLifetime(text string, template *x509.Certificate, kind, mount string) {
	if c, err := ca.ParseCert(text); err == nil && template.NotAfter.Sub(c.NotAfter) > ca.MaxSkew {
		p.warn(fmt.Sprintf("Vault has signed a new %s that ends at %s instead of %s; check max_lease_ttl of the mount %s",
			kind, ca.Stamp(c.NotAfter), ca.Stamp(template.NotAfter), mount))
	}
}

func certificate(out *answer, err error) (string, error) {
	if err != nil {
		return "", err
	}
	return out.Data.Certificate, nil
}
