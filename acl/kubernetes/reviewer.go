package kubernetes

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/loopback"
	"consul.internal/internal/tlsx"
)

const (
	// reviewTimeout bounds a whole login, including the wait for a free slot and both requests
	// to the API server.
	reviewTimeout = 5 * time.Second
	// maxReviews is the maximum number of concurrent logins per auth method.
	maxReviews = 16
	// maxToken is the maximum token size in bytes. Kubernetes tokens are under 16 KiB.
	maxToken = 64 << 10
	// maxReply is the maximum length of a reply. A service account can have 256 KiB of
	// annotations.
	maxReply = 1 << 20
	// maxQuoted is the maximum length of quoted text in errors.
	maxQuoted = 200

	// nameAnnotation is the service account annotation that overrides the service name.
	nameAnnotation = "consul.hashicorp.com/service-name"
	// userPrefix starts the user name of every service account.
	userPrefix = "system:serviceaccount:"
)

// In Kubernetes, a namespace name is a DNS label and a service account name is a DNS subdomain.
var (
	label     = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)
	subdomain = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$`)
)

// maxName is the maximum length of a service account's name.
const maxName = 253

// Reviewer verifies tokens for one auth method. It is safe for concurrent use.
type Reviewer struct {
	host   *url.URL
	token  string // for requests to the API server
	client *http.Client
	slots  chan struct{}
}

// New returns a Reviewer for the configuration of an auth method.
func New(config map[string]any) (*Reviewer, error) {
	c, host, err := readConfig(config)
	if err != nil {
		return nil, err
	}
	authorities, err := tlsx.ParseAuthorities(c.CACert)
	if err != nil {
		return nil, fmt.Errorf("Config.CACert: %w", err)
	}
	return &Reviewer{host: host, token: c.ServiceAccountJWT, slots: make(chan struct{}, maxReviews), client: &http.Client{
		Transport: &http.Transport{
			TLSClientConfig:        &tls.Config{RootCAs: authorities, MinVersion: tls.VersionTLS12},
			Proxy:                  http.ProxyFromEnvironment,
			DialContext:            loopback.Dial,
			DisableKeepAlives:      true, // logins are rare
			MaxResponseHeaderBytes: maxReply,
		},
		// A redirect would send the tokens to another server.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

// Sample returns a placeholder identity with all fields set, for validating binding rules.
func (r *Reviewer) Sample() *acl.VerifiedIdentity {
	return &acl.VerifiedIdentity{ServiceAccount: &acl.ServiceAccount{Namespace: "a", Name: "a", UID: "a"}}
}

// Prove returns the service account that a token belongs to.
func (r *Reviewer) Prove(ctx context.Context, token string) (*acl.VerifiedIdentity, error) {
	switch {
	case token == "":
		return nil, errors.New("missing Kubernetes service account token: give it as the bearer token of the login")
	case len(token) > maxToken:
		return nil, fmt.Errorf(
			"the Kubernetes service account token is longer than %d bytes: log in with the content of the pod's token file alone", maxToken)
	case !isJWT(token):
		return nil, errors.New("the Kubernetes service account token is not a valid JWT: log in with the content of the pod's token file")
	}
	ctx, cancel := context.WithTimeout(ctx, reviewTimeout)
	defer cancel()
	select {
	case r.slots <- struct{}{}:
		defer func() { <-r.slots }()
	case <-ctx.Done():
		return nil, fmt.Errorf("the login was not started: %d others are waiting for the Kubernetes API server: %w", maxReviews, ctx.Err())
	}
	account, err := r.review(ctx, token)
	if err == nil {
		err = r.complete(ctx, account)
	}
	if err != nil {
		return nil, err
	}
	return &acl.VerifiedIdentity{ServiceAccount: account}, nil
}

// tokenReview is the subset of an authentication.k8s.io/v1 TokenReview that this package uses.
type tokenReview struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Spec       struct {
		Token string `json:"token"`
	} `json:"spec"`
	Status struct {
		Authenticated bool   `json:"authenticated"`
		Error         string `json:"error"`
		User          struct {
			Username string `json:"username"`
			UID      string `json:"uid"`
		} `json:"user"`
	} `json:"status,omitzero"`
}

// review asks the API server to verify token.
func (r *Reviewer) review(ctx context.Context, token string) (*acl.ServiceAccount, error) {
	ask := tokenReview{APIVersion: "authentication.k8s.io/v1", Kind: "TokenReview"}
	ask.Spec.Token = token
	body, err := json.Marshal(ask)
	if err != nil {
		return nil, err
	}
	var says tokenReview
	if err := r.call(ctx, http.MethodPost, "apis/authentication.k8s.io/v1/tokenreviews", body, &says); err != nil {
		return nil, err
	}
	s := says.Status
	switch {
	case s.Error != "":
		return nil, fmt.Errorf("Kubernetes rejected the service account token: %s", quoted(s.Error))
	case !s.Authenticated:
		return nil, errors.New("Kubernetes rejected the service account token: it is invalid or has expired; log in with a new one")
	}
	full, ok := strings.CutPrefix(s.User.Username, userPrefix)
	namespace, name, two := strings.Cut(full, ":")
	validNames := label.MatchString(namespace) && len(name) <= maxName && subdomain.MatchString(name)
	if !ok || !two || !validNames {
		return nil, fmt.Errorf(
			"the token belongs to the Kubernetes user %s, which is not a service account: log in with the token of one",
			quoted(s.User.Username))
	}
	return &acl.ServiceAccount{Namespace: namespace, Name: name, UID: s.User.UID}, nil
}

// complete fetches the service account, checks its UID and applies its service-name annotation.
func (r *Reviewer) complete(ctx context.Context, a *acl.ServiceAccount) error {
	var found struct {
		Metadata struct {
			Namespace   string            `json:"namespace"`
			Name        string            `json:"name"`
			UID         string            `json:"uid"`
			Annotations map[string]string `json:"annotations"`
		} `json:"metadata"`
	}
	if err := r.call(ctx, http.MethodGet, "api/v1/namespaces/"+a.Namespace+"/serviceaccounts/"+a.Name, nil, &found); err != nil {
		return err
	}
	m := found.Metadata
	if m.Namespace != a.Namespace || m.Name != a.Name || m.UID != a.UID {
		return fmt.Errorf("the service account %s/%s has changed since its token was issued: log in with a new token", a.Namespace, a.Name)
	}
	if name := m.Annotations[nameAnnotation]; name != "" {
		a.Name = name
	}
	return nil
}

// call sends a request to the API server and decodes the reply.
func (r *Reviewer) call(ctx context.Context, method, path string, body []byte, into any) error {
	at := r.host.JoinPath(path).String()
	req, err := http.NewRequestWithContext(ctx, method, at, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+r.token)
	req.Header.Set("Accept", "application/json")
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := r.client.Do(req)
	if err != nil {
		return fmt.Errorf("could not reach the Kubernetes API server: %w", err)
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK, http.StatusCreated:
	case http.StatusUnauthorized:
		return fmt.Errorf(
			"%s %s: status 401: the API server does not accept the auth method's ServiceAccountJWT; it may have expired", method, at)
	case http.StatusForbidden:
		return fmt.Errorf(
			"%s %s: status 403: the service account of the auth method's ServiceAccountJWT needs the cluster role system:auth-delegator, "+
				"and the right to get service accounts", method, at)
	default:
		return fmt.Errorf(
			"the Kubernetes API server answered %s %s with status %d: check the auth method's Config.Host and that server's log",
			method, at, resp.StatusCode)
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxReply+1))
	switch {
	case err != nil:
		return fmt.Errorf("could not read the reply of the Kubernetes API server to %s %s: %w", method, at, err)
	case len(text) > maxReply:
		return fmt.Errorf(
			"the reply of the Kubernetes API server to %s %s is longer than %d bytes: check the auth method's Config.Host",
			method, at, maxReply)
	}
	if err := json.Unmarshal(text, into); err != nil {
		return fmt.Errorf("could not read the reply of the Kubernetes API server to %s %s: %w", method, at, err)
	}
	return nil
}

// quoted truncates and quotes text from the API server, making it safe for logs and terminals.
func quoted(text string) string { return fmt.Sprintf("%.*q", maxQuoted, text) }
