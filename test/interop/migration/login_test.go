//go:build interop

package migration

import (
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
)

// login logs in at an old server as the service "cart", and returns the token's secret. Consul 1.7 has only the
// auth method for Kubernetes, so a mock answers the two requests that it sends there.
func (m *machine) login() string {
	m.Helper()
	kubernetes := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.Method == http.MethodPost {
			fmt.Fprint(w, `{"kind":"TokenReview","apiVersion":"authentication.k8s.io/v1",
				"status":{"authenticated":true,"user":{"username":"system:serviceaccount:default:cart","uid":"1"}}}`)
		} else {
			fmt.Fprint(w, `{"kind":"ServiceAccount","apiVersion":"v1","metadata":{"name":"cart","namespace":"default","uid":"1"}}`)
		}
	}))
	defer kubernetes.Close()
	encode := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }
	jwt := encode(`{"alg":"RS256"}`) + "." + encode(`{"sub":"system:serviceaccount:default:cart"}`) + "." + encode("signature")
	m.put("/v1/acl/auth-method", fmt.Sprintf(`{"Name":"k8s","Type":"kubernetes","Config":{"Host":%q,"CACert":%q,"ServiceAccountJWT":%q}}`,
		kubernetes.URL, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: kubernetes.Certificate().Raw}), jwt))
	m.put("/v1/acl/binding-rule", `{"AuthMethod":"k8s","BindType":"service","BindName":"${serviceaccount.name}"}`)
	var token struct{ SecretID string }
	answer := m.must("", http.MethodPost, "/v1/acl/login", fmt.Sprintf(`{"AuthMethod":"k8s","BearerToken":%q}`, jwt))
	if err := json.Unmarshal([]byte(answer), &token); err != nil {
		m.Fatal(err)
	}
	return token.SecretID
}
