package authority_test

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync"
	"time"

	"consul.internal/internal/tlsx"
	"consul.internal/model/ca"
)

// mockVault has the paths of Vault's HTTP API that the provider and TestVault use. The same
// test passes against Vault itself (make interop-vault).
type mockVault struct {
	mu     sync.Mutex
	policy string // of all tokens but the root token
	tokens map[string]values
	mounts map[string]*mockMount
}

type mockMount struct {
	pending crypto.Signer
	issuers map[string]mockIssuer // by ID
	hasRole bool
}

type mockIssuer struct {
	cert *x509.Certificate
	key  crypto.Signer
}

func (v *mockVault) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	v.mu.Lock()
	defer v.mu.Unlock()
	var in values
	_ = json.NewDecoder(r.Body).Decode(&in) // reads have no body
	at, token := strings.TrimPrefix(r.URL.Path, "/v1/"), r.Header.Get("X-Vault-Token")
	status, out, err := http.StatusForbidden, any(nil), errors.New("permission denied")
	if v.permits(token, at) {
		status = http.StatusBadRequest
		out, err = v.answer(token, at, in)
	}
	if text, ok := out.(string); ok {
		fmt.Fprint(w, text)
		return
	}
	if err != nil {
		w.WriteHeader(status)
		out = values{"errors": []string{err.Error()}}
	} else if out == nil {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	_ = json.NewEncoder(w).Encode(out) // the provider reports a cut answer
}

func (v *mockVault) permits(token, at string) bool {
	mount, rest, _ := strings.Cut(at, "/")
	granted := strings.HasSuffix(at, "-self") || strings.Contains(v.policy, `"`+at+`"`) || strings.Contains(v.policy, `"`+mount+`/*"`)
	return token == rootToken || rest == "ca/pem" || rest == "ca_chain" || v.tokens[token] != nil && granted
}

func (v *mockVault) answer(token, at string, in values) (any, error) {
	mount, rest, _ := strings.Cut(at, "/")
	switch {
	case path.Dir(at) == "sys/policies/acl":
		v.policy = fmt.Sprint(in["policy"])
	case at == "auth/token/create":
		v.tokens[fmt.Sprint(in["id"])] = values{"ttl": 3600, "renewable": in["renewable"]}
	case at == "auth/token/revoke":
		delete(v.tokens, fmt.Sprint(in["token"]))
	case at == "auth/token/lookup":
		return values{"data": v.tokens[fmt.Sprint(in["token"])]}, nil
	case at == "auth/token/lookup-self":
		return values{"data": v.tokens[token]}, nil
	case at == "auth/token/renew-self":
		v.tokens[token]["last_renewal_time"] = time.Now().Unix()
		return values{"auth": values{"lease_duration": 3600}}, nil
	case path.Dir(at) == "sys/mounts":
		if exists := v.mounts[path.Base(at)] != nil; exists == (in != nil) {
			return nil, errors.New("no mount to read, or the path is already in use")
		} else if !exists {
			v.mounts[path.Base(at)] = &mockMount{issuers: map[string]mockIssuer{}}
		}
	case v.mounts[mount] == nil:
		return nil, errors.New("no handler for route")
	default:
		return v.mounts[mount].answer(rest, in)
	}
	return nil, nil
}

func (m *mockMount) answer(at string, in values) (any, error) {
	text := func(name string) string { return fmt.Sprint(in[name]) }
	ttl, _ := time.ParseDuration(text("ttl"))
	uri, _ := url.Parse(text("uri_sans"))
	t := &x509.Certificate{
		Subject: pkix.Name{CommonName: text("common_name")}, URIs: []*url.URL{uri}, NotBefore: time.Now().Add(-30 * time.Second), NotAfter: time.Now().Add(ttl),
		BasicConstraintsValid: true, IsCA: strings.HasPrefix(at, "root/"),
	}
	by := m.issuers["default"]
	if rest, ok := strings.CutPrefix(at, "issuer/"); ok {
		id, rest, _ := strings.Cut(rest, "/")
		by, at = m.issuers[id], rest
	}
	switch at {
	case "ca/pem", "ca_chain":
		if by.cert == nil {
			return nil, nil
		}
		return strings.TrimSpace(ca.Encode(by.cert)), nil
	case "roles/leaf-cert":
		m.hasRole = true
		return nil, nil
	case "root/generate/internal":
		key, _, _ := ca.NewKey("ec", 256)
		out, cert, err := mockIssuer{t, key}.sign(t, key.Public())
		m.issuers["default"] = mockIssuer{cert, key}
		return out, err
	case "intermediate/generate/internal":
		csr, key, err := ca.NewCSR(&x509.CertificateRequest{Subject: t.Subject}, "ec", 256)
		m.pending, _ = tlsx.ParseKey([]byte(key))
		return values{"data": values{"csr": csr}}, err
	case "intermediate/set-signed", "root/sign-self-issued":
		cert, err := ca.ParseCert(text("certificate"))
		if err != nil {
			return nil, err
		}
		if t.IsCA {
			out, _, err := by.sign(cert, cert.PublicKey)
			return out, err
		}
		id := rand.Text()
		m.issuers[id] = mockIssuer{cert, m.pending}
		return values{"data": values{"mapping": values{id: "key"}}}, nil
	case "root/sign-intermediate", "sign/leaf-cert":
		csr, err := ca.ParseCSR(text("csr"))
		if err != nil || by.cert == nil || !t.IsCA && !m.hasRole || t.NotAfter.After(by.cert.NotAfter) {
			return nil, errors.Join(err, errors.New("cannot satisfy request"))
		}
		out, _, err := by.sign(t, csr.PublicKey)
		return out, err
	}
	return nil, errors.New("unsupported path")
}

func (i mockIssuer) sign(t *x509.Certificate, public any) (any, *x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, t, i.cert, public, i.key)
	if err != nil {
		return nil, nil, err
	}
	cert, err := x509.ParseCertificate(der)
	return values{"data": values{"certificate": strings.TrimSpace(ca.Encode(cert))}}, cert, err
}
