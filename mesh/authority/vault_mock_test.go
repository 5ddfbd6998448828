package authority_test

import (
	"cmp"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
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
	pending   crypto.Signer
	issuers   map[string]mockIssuer // by ID
	byDefault string                // ID of the default issuer
	role      values
	maxTTL    time.Duration
}

type mockIssuer struct {
	cert *x509.Certificate
	key  crypto.Signer
}

var errMissing = errors.New("not found")

func (v *mockVault) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	v.mu.Lock()
	defer v.mu.Unlock()
	var in values
	_ = json.NewDecoder(r.Body).Decode(&in) // reads have no body
	at, token := strings.TrimPrefix(r.URL.Path, "/v1/"), r.Header.Get("X-Vault-Token")
	status, out, err := http.StatusForbidden, any(nil), errors.New("permission denied")
	if v.permits(token, at) {
		status = http.StatusBadRequest
		if out, err = v.answer(token, at, in); errors.Is(err, errMissing) {
			status = http.StatusNotFound
		}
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
	at = regexp.MustCompile(`/issuer/[^/]+/`).ReplaceAllString(at, "/issuer/+/")
	public := rest == "ca/pem" || rest == "ca_chain" || rest == "issuers" || strings.HasSuffix(at, "/issuer/+/json")
	granted := strings.HasSuffix(at, "-self") || strings.Contains(v.policy, `"`+at+`"`) || strings.Contains(v.policy, `"`+mount+`/*"`)
	return token == rootToken || public || (v.tokens[token] != nil && granted)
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
			config, _ := in["config"].(values)
			ttl, _ := time.ParseDuration(fmt.Sprint(config["max_lease_ttl"]))
			v.mounts[path.Base(at)] = &mockMount{issuers: map[string]mockIssuer{}, maxTTL: cmp.Or(ttl, 32*day)}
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
	var warnings []string
	limit := m.maxTTL
	if own, err := time.ParseDuration(fmt.Sprint(m.role["max_ttl"])); err == nil {
		limit = min(limit, own)
	}
	if ttl > limit {
		ttl, warnings = limit, []string{fmt.Sprintf("TTL %q is longer than permitted maxTTL %q, so maxTTL is being used", ttl, limit)}
	}
	uri, _ := url.Parse(text("uri_sans"))
	t := &x509.Certificate{
		Subject: pkix.Name{CommonName: text("common_name")}, URIs: []*url.URL{uri}, NotBefore: time.Now().Add(-30 * time.Second), NotAfter: time.Now().Add(ttl),
		BasicConstraintsValid: true, IsCA: !strings.HasSuffix(at, "sign/leaf-cert"), KeyUsage: x509.KeyUsageCertSign,
	}
	if !t.IsCA {
		t.KeyUsage = x509.KeyUsageDigitalSignature
		if m.role["key_usage"] == nil {
			t.KeyUsage |= x509.KeyUsageKeyEncipherment
		}
	}
	by := m.issuers[m.byDefault]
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
		if in != nil {
			m.role = in
		}
		if m.role == nil {
			return nil, errMissing
		}
		return values{"data": m.role}, nil
	case "issuers":
		return values{"data": values{"keys": slices.Collect(maps.Keys(m.issuers))}}, nil
	case "json":
		return values{"data": values{"certificate": ca.Encode(by.cert)}}, nil
	case "root/replace":
		m.byDefault = text("default")
		return nil, nil
	case "root/generate/internal", "root/rotate/internal":
		key, _, _ := ca.NewKey("ec", 256)
		out, cert, err := mockIssuer{t, key}.sign(t, key.Public())
		id := cmp.Or(fmt.Sprint(cmp.Or(in["issuer_name"], "")), rand.Text())
		m.issuers[id], m.byDefault = mockIssuer{cert, key}, cmp.Or(m.byDefault, id)
		return out, err
	case "intermediate/generate/internal":
		csr, key, err := ca.NewCSR(&x509.CertificateRequest{Subject: t.Subject}, "ec", 256)
		m.pending, _ = tlsx.ParseKey([]byte(key))
		return values{"data": values{"csr": csr}}, err
	case "intermediate/set-signed", "root/sign-self-issued", "sign-self-issued":
		cert, err := ca.ParseCert(text("certificate"))
		if err != nil {
			return nil, err
		}
		if at != "intermediate/set-signed" {
			out, _, err := by.sign(cert, cert.PublicKey)
			return out, err
		}
		id := rand.Text()
		m.issuers[id], m.byDefault = mockIssuer{cert, m.pending}, cmp.Or(m.byDefault, id)
		return values{"data": values{"mapping": values{id: "key"}}}, nil
	case "root/sign-intermediate", "sign-intermediate", "sign/leaf-cert":
		csr, err := ca.ParseCSR(text("csr"))
		if err != nil || by.cert == nil || (!t.IsCA && m.role == nil) || t.NotAfter.After(by.cert.NotAfter) {
			return nil, errors.Join(err, errors.New("cannot satisfy request"))
		}
		out, _, err := by.sign(t, csr.PublicKey)
		if err == nil {
			out.(values)["warnings"] = warnings
		}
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
