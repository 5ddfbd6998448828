package idtoken

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"consul.internal/internal/deadline"
	"consul.internal/internal/loopback"
	"consul.internal/internal/redact"
	"consul.internal/internal/tlsx"
)

const (
	// fetchTimeout bounds a key fetch, which logins have to wait for.
	fetchTimeout = 5 * time.Second
	// maxDocument is the maximum size of a fetched document. The largest known key sets are
	// below 50 KiB.
	maxDocument = 1 << 20
	// keysFresh is how long keys are used before they are fetched again. A revoked key is
	// rejected after this time.
	keysFresh = 10 * time.Minute
	// keysLast is how long cached keys remain usable when they cannot be refreshed.
	keysLast = time.Hour
	// fetchPause is the minimum interval between fetches, so that invalid tokens cannot trigger
	// a flood of requests.
	fetchPause = 10 * time.Second
	// maxRedirects allows one redirect to a new host and one to a new path.
	maxRedirects = 2

	discoveryPath = "/.well-known/openid-configuration"
)

// remote fetches and caches the signing keys published at a URL.
type remote struct {
	client    *http.Client
	jwks      string // URL of the key set
	discovery string // issuer URL for OIDC discovery; "" if jwks is set
	oidc      bool

	keys atomic.Pointer[keySet] // nil if no keys are cached

	lock      chan struct{} // semaphore held during a fetch; guards the fields below
	lastFetch time.Time
	err       error // error from the last fetch
}

// keySet is the immutable result of one key fetch.
type keySet struct {
	keys     []jose.JSONWebKey
	at       time.Time // time of the fetch
	provider metadata
}

// age returns the time since the fetch, or the maximum duration for a nil set.
func (s *keySet) age() time.Duration {
	if s == nil {
		return math.MaxInt64
	}
	return time.Since(s.at)
}

func (s *keySet) try(t *jwt.JSONWebToken, into ...any) error {
	if s == nil {
		return errSignature
	}
	return tryKeys(t, s.keys, into...)
}

// newRemote returns a key cache for the JWKS or OIDC discovery URL in c.
func newRemote(c *Config) (*remote, error) {
	ca, err := tlsx.ParseAuthorities(c.JWKSCACert + c.OIDCDiscoveryCACert) // at most one of the two is set
	if err != nil {
		return nil, err
	}
	r := &remote{jwks: c.JWKSURL, discovery: c.OIDCDiscoveryURL, oidc: c.oidc, lock: make(chan struct{}, 1)}
	r.client = &http.Client{
		Timeout: fetchTimeout,
		Transport: &http.Transport{
			TLSClientConfig: &tls.Config{RootCAs: ca, MinVersion: tls.VersionTLS12},
			DialContext:     loopback.IPv4First((&net.Dialer{Timeout: fetchTimeout}).DialContext),
			Proxy:           http.ProxyFromEnvironment,
			// Fetches are rare, so connections are not kept.
			DisableKeepAlives:      true,
			MaxResponseHeaderBytes: maxDocument,
		},
		CheckRedirect: func(next *http.Request, via []*http.Request) error {
			if len(via) > maxRedirects {
				return fmt.Errorf(
					"the server of the JWT keys redirected more than %d times: "+
						"set %s to the final address", maxRedirects, r.setting())
			}
			if via[0].URL.Scheme == "https" && next.URL.Scheme != "https" {
				return fmt.Errorf(
					"the server of the JWT keys redirected from https to %s, which is not encrypted: "+
						"use an https address without this redirect in %s", next.URL, r.setting())
			}
			if c.oidc {
				return RequireSecure("the target of the provider's redirect", next.URL.String())
			}
			return nil
		},
	}
	return r, nil
}

// setting returns the key of the auth method's configuration that leads to the keys.
func (r *remote) setting() string {
	if r.discovery != "" {
		return "OIDCDiscoveryURL"
	}
	return "JWKSURL"
}

// otherIssuer returns the error for a discovery document whose issuer is not the configured one.
func (r *remote) otherIssuer(issuer string) error {
	advice := "set it to that URL"
	switch {
	case strings.Contains(issuer, "{tenantid}"): // Entra ID's addresses for all tenants
		advice = "use that URL with your directory (tenant) ID in place of {tenantid}; one auth method serves one tenant"
	case strings.HasPrefix(issuer, "https://sts.windows.net/"): // the issuer of Entra ID's former endpoints
		advice = "append /v2.0 to OIDCDiscoveryURL"
	case issuer == "" || (r.oidc && RequireSecure("the issuer", issuer) != nil):
		advice = "correct the provider's settings, so that it gives its public https address as the issuer"
	}
	return fmt.Errorf("OIDCDiscoveryURL is %q, but the issuer there has the URL %q: %s", r.discovery, issuer, advice)
}

// get fetches a JSON document.
func (r *remote) get(ctx context.Context, url string, v any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return err
	}
	resp, err := r.client.Do(req)
	err, shown := redact.Error(err), redact.URL(url)
	if _, untrusted := errors.AsType[x509.UnknownAuthorityError](err); untrusted {
		return fmt.Errorf("%w: put the certificate of its CA into %sCACert", err, strings.TrimSuffix(r.setting(), "URL"))
	}
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("the server of the JWT keys at %s returned status %s instead of 200: check %s",
			shown, resp.Status, r.setting())
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxDocument+1))
	switch {
	case err != nil:
		return err
	case len(text) > maxDocument:
		return fmt.Errorf("the server of the JWT keys at %s returned more than %d bytes: check %s",
			shown, maxDocument, r.setting())
	}
	if err := json.Unmarshal(text, v); err != nil {
		return fmt.Errorf("could not decode the reply of the server of the JWT keys at %s: %w", shown, err)
	}
	return nil
}

// fetch downloads the key set and replaces the cached keys. The caller must hold r.lock.
func (r *remote) fetch(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	r.lastFetch = time.Now()
	url := r.jwks
	var says metadata
	if r.discovery != "" {
		var text json.RawMessage
		err := r.get(ctx, strings.TrimSuffix(r.discovery, "/")+discoveryPath, &text)
		if err != nil && strings.HasSuffix(r.discovery, discoveryPath) {
			return fmt.Errorf("it must be the provider's issuer: remove %s from its end", discoveryPath)
		}
		if err == nil {
			says, err = decodeMetadata(text, r.oidc)
		}
		if err != nil {
			return err
		}
		// The issuer must match the discovery URL (OpenID Connect Discovery 1.0, section 4.3).
		if says.Issuer != r.discovery {
			return r.otherIssuer(says.Issuer)
		}
		url = says.JWKSURI
		if strings.HasPrefix(r.discovery, "https:") && !strings.HasPrefix(url, "https:") {
			return fmt.Errorf("the issuer at %q returned the jwks_uri %q, which must begin with https", r.discovery, url)
		}
	}
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := r.get(ctx, url, &set); err != nil {
		return err
	}
	var keys []jose.JSONWebKey
	for _, raw := range set.Keys {
		var k jose.JSONWebKey
		if json.Unmarshal(raw, &k) != nil {
			continue // unknown types and curves are ignored (RFC 7517, section 5)
		}
		if k.IsPublic() && k.Valid() && len(keys) < maxKeys { // with a published symmetric key, anybody could sign tokens
			keys = append(keys, k)
		}
	}
	if len(keys) == 0 {
		return fmt.Errorf("%s returned no valid public key to verify JWTs with: check %s", url, r.setting())
	}
	r.keys.Store(&keySet{keys, r.lastFetch, says})
	return nil
}

// claims verifies a token's signature and decodes its claims. If no key matches, it fetches the
// keys again in case they have been rotated.
func (r *remote) claims(ctx context.Context, t *jwt.JSONWebToken, into ...any) error {
	// Fast path: a valid token need not wait for a fetch triggered by an invalid token.
	if now := r.keys.Load(); now.age() <= keysFresh && now.try(t, into...) == nil {
		return nil
	}
	unlock, err := r.renew(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	err = r.keys.Load().try(t, into...)
	// A token of the type oidc comes from the provider itself, so strangers cannot cause this fetch.
	if err == nil || (time.Since(r.lastFetch) <= fetchPause && !r.oidc) {
		return r.explain(err)
	}
	if r.err = r.fetch(deadline.Detach(ctx)); r.err == nil {
		err = r.keys.Load().try(t, into...)
	}
	return r.explain(err)
}

// renew takes r.lock, and fetches the keys if they are old.
func (r *remote) renew(ctx context.Context) (unlock func(), _ error) {
	select {
	case r.lock <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if age := r.keys.Load().age(); age > keysFresh && time.Since(r.lastFetch) > fetchPause {
		// Other callers share the result, so this caller's cancellation must not abort the fetch.
		if r.err = r.fetch(deadline.Detach(ctx)); r.err != nil && age > keysLast {
			r.keys.Store(nil)
		}
	}
	return func() { <-r.lock }, nil
}

// metadata returns the discovery document that came with the keys.
func (r *remote) metadata(ctx context.Context) (*metadata, error) {
	if now := r.keys.Load(); now.age() <= keysFresh {
		return &now.provider, nil
	}
	unlock, err := r.renew(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if now := r.keys.Load(); now != nil {
		return &now.provider, nil
	}
	return nil, r.explain(errSignature)
}

// explain replaces err with the last fetch error if verification failed for lack of keys.
func (r *remote) explain(err error) error {
	if err != nil && r.keys.Load() == nil && r.err != nil {
		return fmt.Errorf("could not fetch the keys that verify JWTs: %w", r.err)
	}
	return err
}

var errSignature = errors.New(
	"no known key successfully validated the token signature: check that the JWT comes from the issuer whose keys the auth method has")

// tryKeys verifies t with the key matching its key ID, or tries every key if t has no key ID.
func tryKeys(t *jwt.JSONWebToken, keys []jose.JSONWebKey, into ...any) error {
	kid := ""
	if len(t.Headers) > 0 {
		kid = t.Headers[0].KeyID
	}
	for i := range keys {
		if kid != "" && keys[i].KeyID != "" && keys[i].KeyID != kid {
			continue
		}
		if keys[i].Use != "" && keys[i].Use != "sig" {
			continue
		}
		if t.Claims(keys[i].Key, into...) == nil {
			return nil
		}
	}
	return errSignature
}
