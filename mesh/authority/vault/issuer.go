package vault

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/url"

	"consul.internal/model/ca"
)

// defaultIssuer is the API path prefix for signing with a mount's default issuer.
const defaultIssuer = "root"

// issuerOf returns the API path of root's issuer, relative to the root mount. It finds the issuer by comparing certificates,
// because a rotation inside Vault changes the default issuer. Reading the certificates needs no token.
//
// If root is the default issuer, issuerOf returns defaultIssuer, because the token's policy may grant no other paths.
func (p *Provider) issuerOf(ctx context.Context, root ca.Signer) (string, error) {
	want, err := ca.ParseCert(root.Cert)
	if err != nil {
		return "", err
	}
	matches := func(text string) bool {
		c, err := ca.ParseCert(text)
		return err == nil && bytes.Equal(c.RawSubject, want.RawSubject) && ca.SameKey(c.PublicKey, want.PublicKey)
	}
	out, err := p.atRoot(ctx, "ca/pem", nil)
	if err == nil && matches(out.text) {
		return defaultIssuer, nil
	}
	var ids []string
	if err == nil || statusOf(err) == http.StatusBadRequest { // the mount may have no default issuer
		if out, err = p.atRoot(ctx, "issuers?list=true", nil); err == nil {
			ids = out.Data.Keys
		}
	}
	if err != nil && statusOf(err) != http.StatusNotFound { // an empty list, or Vault before 1.11
		return "", err
	}
	for _, id := range ids {
		path := "issuer/" + url.PathEscape(id)
		if out, err = p.atRoot(ctx, path+"/json", nil); err != nil {
			return "", err
		}
		if matches(out.Data.Certificate) {
			return path, nil
		}
	}
	return "", fmt.Errorf("the mount %s in Vault does not have the active root %q: restore that issuer, "+
		"or move to the mount's root with \"consul connect ca set-config -force-without-cross-signing\"", p.s.RootPKIPath, want.Subject)
}
