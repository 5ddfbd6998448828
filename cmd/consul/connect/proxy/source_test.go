package proxy

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/model/ca"
)

func TestIssuersOfARootAreNotTrusted(t *testing.T) {
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	key, keyPEM, err := ca.NewKey("ec", 256)
	ok(err)
	newCert := func() *x509.Certificate {
		der, err := x509.CreateCertificate(rand.Reader, new(x509.Certificate), new(x509.Certificate), key.Public(), key)
		ok(err)
		c, err := x509.ParseCertificate(der)
		ok(err)
		return c
	}
	root, company := newCert(), newCert()
	answers := map[string]any{
		"/v1/agent/connect/ca/leaf/web": api.LeafCert{CertPEM: ca.Encode(newCert()), PrivateKeyPEM: keyPEM},
		"/v1/agent/connect/ca/roots":    ca.Roots{Roots: []ca.Root{{RootCert: ca.Encode(root, company)}}},
	}
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _ = json.NewEncoder(w).Encode(answers[r.URL.Path]) }))
	t.Cleanup(agent.Close)
	client, err := api.NewClient(&api.Config{Address: agent.URL})
	ok(err)
	s := &source{client: client, life: t.Context(), changed: func() {}, watches: map[string]*watch{}}
	t.Cleanup(s.wg.Wait)
	id, err := s.Identity(t.Context(), "web", "")
	ok(err)
	if !id.Roots.Equal(ca.Pool(root)) {
		t.Error("the proxy trusts other certificates than the root")
	}
}
