package vault

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"consul.internal/internal/deadline"
	"consul.internal/internal/loopback"
	"consul.internal/internal/sleep"
	"consul.internal/internal/tlsx"
	"consul.internal/model/ca"
)

const (
	// requestTimeout bounds a Vault request. It is long because creating a mount or RSA key is slow.
	requestTimeout = 40 * time.Second
	// maxAnswer is the maximum response size. Responses with certificates are a few kilobytes.
	maxAnswer = 1 << 20
	// tokenWarning is how long before expiry a non-renewable token is reported.
	tokenWarning = 72 * time.Hour
	// firstRetry and lastRetry bound the exponential backoff after status 412. A Vault node returns 412 if it has not yet seen an
	// earlier write.
	firstRetry, lastRetry = 50 * time.Millisecond, time.Second

	lookupPath = "auth/token/lookup-self"
	newToken   = `give the authority a new one with "consul connect ca set-config"`
)

// Provider signs certificates with keys stored in Vault. It opens a new connection and rereads
// its TLS files for each request.
type Provider struct {
	s    ca.Settings
	warn func(string)
}

// New returns a Provider for the Vault server configured in s. It does not contact Vault. The Provider calls warn for each warning,
// including those in Vault's responses.
func New(s ca.Settings, warn func(string)) *Provider { return &Provider{s, warn} }

// params is the body of a request.
type params map[string]any

// answer is the subset of a Vault response that this package uses.
type answer struct {
	Errors, Warnings []string
	Data             struct {
		Certificate, CSR string
		KeyID            string            `json:"key_id"`
		Mapping          map[string]string // key IDs by issuer ID; since Vault 1.11
		Keys             []string          // result of a list request
		TTL              json.Number
		CreationTTL      int64 `json:"creation_ttl"`
		Renewable        bool
	}
	Auth struct {
		LeaseDuration int64 `json:"lease_duration"`
	}
	text string // raw body, for endpoints that return PEM
}

// refusal is the error for a Vault response with an unsuccessful HTTP status.
type refusal struct {
	status int
	text   string
}

func (r *refusal) Error() string { return r.text }

func statusOf(err error) int {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r.status
	}
	return 0
}

// call sends a GET request, or a POST if body is not nil. Vault returns 403 for both an invalid
// token and a missing capability, so call then looks up the token to tell the two apart.
func (p *Provider) call(ctx context.Context, namespace, path string, body params) (*answer, error) {
	out, err := p.send(ctx, namespace, path, body)
	if statusOf(err) != http.StatusForbidden {
		return out, err
	}
	if _, lookup := p.send(ctx, "", lookupPath, nil); statusOf(lookup) == http.StatusForbidden {
		return nil, fmt.Errorf("%w: the token has expired or was revoked; %s", err, newToken)
	}
	capability := "update"
	if body == nil {
		capability = "read"
	}
	return nil, fmt.Errorf("%w: the token's policy needs the capability %q on path %q", err, capability, path)
}

func (p *Provider) send(ctx context.Context, namespace, path string, body params) (*answer, error) {
	method := http.MethodPost
	if body == nil {
		method = http.MethodGet
	}
	for pause := firstRetry; ; pause *= 2 {
		out, err := p.request(ctx, method, namespace, path, body)
		if statusOf(err) != http.StatusPreconditionFailed || pause > lastRetry || !sleep.For(ctx, pause) {
			return out, err
		}
	}
}

// printable collapses a message from Vault to one line and redacts the Vault token.
func (p *Provider) printable(text string) string {
	return strings.ReplaceAll(strings.Join(strings.Fields(text), " "), p.s.Token, "hidden")
}

func (p *Provider) request(ctx context.Context, method, namespace, path string, body params) (*answer, error) {
	content := new(bytes.Buffer)
	if body != nil {
		if err := json.NewEncoder(content).Encode(body); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, strings.TrimRight(p.s.Address, "/")+"/v1/"+path, content)
	if err != nil {
		return nil, err
	}
	req.Header.Set("X-Vault-Token", p.s.Token)
	req.Header.Set("X-Vault-Request", "true")
	if namespace = cmp.Or(namespace, p.s.Namespace); namespace != "" {
		req.Header.Set("X-Vault-Namespace", namespace)
	}
	client, err := p.client()
	if err != nil {
		return nil, fmt.Errorf("could not read the TLS files for Vault: %w", err)
	}
	if at, _, ok := deadline.Of(ctx); ok { // Time out before ctx does, so that the caller gets an error that names Vault.
		client.Timeout = min(requestTimeout, time.Until(at)*3/4)
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("could not reach Vault: %w", err)
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	out := &answer{text: string(raw)}
	if err == nil && bytes.HasPrefix(raw, []byte("{")) {
		err = json.Unmarshal(raw, out)
	}
	if resp.StatusCode >= http.StatusMultipleChoices {
		reason := p.printable(strings.Join(out.Errors, "; "))
		return nil, &refusal{resp.StatusCode,
			fmt.Sprintf("Vault at %s answered %s %s with status %d %.300q", p.s.Address, method, path, resp.StatusCode, reason)}
	}
	if err != nil {
		return nil, fmt.Errorf("could not read Vault's answer to %s %s: %w", method, path, err)
	}
	for _, text := range out.Warnings {
		p.warn(fmt.Sprintf("Vault answered %s %s with the warning: %.500s", method, path, p.printable(text)))
	}
	return out, nil
}

func (p *Provider) client() (*http.Client, error) {
	secure, err := tlsx.ForService(tlsx.Part{CAFile: p.s.CAFile, CAPath: p.s.CAPath, CertFile: p.s.CertFile, KeyFile: p.s.KeyFile})
	if err != nil {
		return nil, err
	}
	secure.ServerName, secure.InsecureSkipVerify = p.s.TLSServerName, p.s.TLSSkipVerify
	return &http.Client{
		Timeout: requestTimeout,
		Transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, DialContext: loopback.Dial, TLSClientConfig: secure, DisableKeepAlives: true,
		},
		// Allow the one redirect from a standby to the active node, but never from HTTPS to HTTP.
		CheckRedirect: func(req *http.Request, via []*http.Request) error {
			if len(via) > 1 || (via[0].URL.Scheme == "https" && req.URL.Scheme != "https") {
				return http.ErrUseLastResponse
			}
			return nil
		},
	}, nil
}

// KeepAccess renews the Vault token and returns the delay until the next renewal, or 0 if the
// token does not expire.
func (p *Provider) KeepAccess(ctx context.Context) (time.Duration, error) {
	out, err := p.call(ctx, "", lookupPath, nil)
	if err != nil {
		return 0, err
	}
	ttl, _ := out.Data.TTL.Int64() // 0 if missing
	ending := true
	if out.Data.Renewable {
		renewed, err := p.call(ctx, "", "auth/token/renew-self", params{})
		if err != nil {
			return 0, err
		}
		ttl = renewed.Auth.LeaseDuration
		ending = ttl < out.Data.CreationTTL/2 // the token's max TTL cut the renewal short
	}
	left := time.Duration(ttl) * time.Second
	if ending && left > 0 && left < tokenWarning {
		return 0, fmt.Errorf("the Vault token expires in %s and cannot be renewed beyond that: %s", left, newToken)
	}
	return left / 3, nil
}
