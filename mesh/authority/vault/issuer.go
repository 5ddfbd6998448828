package vault

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/url"

	"consul.internal/model/ca"
)

// defaultIssuer begins the paths that sign with a mount's default issuer.
const defaultIssuer = "root"

// issuerOf returns the beginning of the paths in the root mount that sign with root. Vault's own rotation changes the
// default issuer, so issuerOf finds the issuer by its certificate; Vault serves those without a token. It prefers the
// default issuer's paths, because a policy may grant no others.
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
