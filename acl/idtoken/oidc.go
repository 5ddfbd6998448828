package idtoken

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"consul.internal/acl"
	"golang.org/x/oauth2"
)

// ErrProvider means that the provider could not be asked. The rest of such an error is for operators, not for strangers.
var ErrProvider = errors.New("the identity provider does not answer as expected")

// Client logs people in by the authorization code flow of OpenID Connect.
type Client struct {
	*Validator
	direct *http.Client // follows no redirects, which would carry its secrets elsewhere
}

// NewClient returns a Client for cfg, which must come from ReadOIDCConfig.
func NewClient(cfg *Config, dial func(ctx context.Context, addr string) (net.Conn, error)) (*Client, error) {
	v, err := New(cfg)
	if err != nil {
		return nil, err
	}
	direct := *v.remote.client
	direct.Transport.(*http.Transport).DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
		defer cancel()
		return dial(ctx, addr)
	}
	direct.Transport.(*http.Transport).TLSHandshakeTimeout = fetchTimeout
	direct.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &Client{v, &direct}, nil
}

// Sample returns a placeholder person, for validating binding rules.
func (c *Client) Sample() *acl.VerifiedIdentity {
	p := c.Validator.Sample()
	p.Person, p.AbsentLists = "a", absentNames(c.cfg.ListClaimMappings, p.List)
	return p
}

// MayMixUp reports whether a browser that returns from one client's provider could pass for one from the other's (RFC 9700, section 4.4).
func (c *Client) MayMixUp(ctx context.Context, other *Client) bool {
	shared := func(address string) bool { return slices.Contains(other.cfg.AllowedRedirectURIs, address) }
	if c.cfg.OIDCDiscoveryURL == other.cfg.OIDCDiscoveryURL || !slices.ContainsFunc(c.cfg.AllowedRedirectURIs, shared) {
		return false
	}
	return slices.ContainsFunc([]*Client{c, other}, func(c *Client) bool {
		m, err := c.remote.metadata(ctx)
		return err != nil || !m.SendsIssuer
	})
}

// Attempt holds the secrets of one login.
type Attempt struct{ RedirectURI, Nonce, Verifier string }

// Begin returns a new Attempt, or an error if the redirect address is not listed exactly so.
func (c *Client) Begin(redirectURI string) (Attempt, error) {
	if !slices.Contains(c.cfg.AllowedRedirectURIs, redirectURI) {
		return Attempt{}, fmt.Errorf("the auth method does not allow the redirect address %.200q: use another address, or add it to AllowedRedirectURIs",
			redirectURI)
	}
	return Attempt{redirectURI, rand.Text(), oauth2.GenerateVerifier()}, nil
}

func (c *Client) flow(ctx context.Context, a Attempt) (*oauth2.Config, *metadata, error) {
	m, err := c.remote.metadata(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrProvider, err)
	}
	style := oauth2.AuthStyleInHeader // the library's guessing would send a code twice
	if c.cfg.OIDCClientSecret == "" || (len(m.ClientAuth) > 0 && !slices.Contains(m.ClientAuth, "client_secret_basic")) {
		style = oauth2.AuthStyleInParams
	}
	scopes := slices.DeleteFunc(slices.Clone(c.cfg.OIDCScopes), func(scope string) bool { return scope == "openid" })
	return &oauth2.Config{
		ClientID: c.cfg.OIDCClientID, ClientSecret: c.cfg.OIDCClientSecret, RedirectURL: a.RedirectURI, Scopes: slices.Insert(scopes, 0, "openid"),
		Endpoint: oauth2.Endpoint{AuthURL: m.Authorization, TokenURL: m.Token, AuthStyle: style},
	}, m, nil
}

// URL returns the provider's address to which the browser goes.
func (c *Client) URL(ctx context.Context, a Attempt, state string) (string, error) {
	flow, _, err := c.flow(ctx, a)
	if err != nil {
		return "", err
	}
	options := []oauth2.AuthCodeOption{oauth2.S256ChallengeOption(a.Verifier), oauth2.SetAuthURLParam("nonce", a.Nonce)}
	if len(c.cfg.OIDCACRValues) > 0 {
		options = append(options, oauth2.SetAuthURLParam("acr_values", strings.Join(c.cfg.OIDCACRValues, " ")))
	}
	return flow.AuthCodeURL(state, options...), nil
}

// Finish exchanges a code, and returns who has logged in. issuer is the parameter iss of the provider's redirect. It is nil if the caller
// cannot pass that on, like the official client.
func (c *Client) Finish(ctx context.Context, a Attempt, code string, issuer *string) (*acl.VerifiedIdentity, error) {
	flow, m, err := c.flow(ctx, a)
	if err != nil {
		return nil, err
	}
	if issuer != nil && *issuer != m.Issuer && (*issuer != "" || m.SendsIssuer) { // RFC 9700, section 4.4
		return nil, errors.New("the browser has returned from another issuer than that of the auth method")
	}
	tokens, err := flow.Exchange(context.WithValue(ctx, oauth2.HTTPClient, c.direct), code, oauth2.VerifierOption(a.Verifier))
	if err != nil {
		return nil, exchangeError(err)
	}
	text, _ := tokens.Extra("id_token").(string) // verify refuses an empty one
	all, err := c.verify(ctx, text)
	if err == nil {
		err = c.validateLogin(all, a)
	}
	if err != nil {
		return nil, fmt.Errorf("the provider's ID token is not valid: %w", err)
	}
	if err := c.addUserInfo(ctx, all, m.UserInfo, tokens.AccessToken); err != nil {
		return nil, fmt.Errorf("%w: could not read the claims at its userinfo_endpoint: %w", ErrProvider, err)
	}
	who, err := c.mapClaims(all)
	if err == nil {
		who.Person = all.person()
	}
	return who, err
}

// exchangeError leaves out the provider's own text, which may quote the code or the client secret.
func exchangeError(err error) error {
	refusal, ok := errors.AsType[*oauth2.RetrieveError](err)
	switch {
	case !ok:
		return fmt.Errorf("%w: %w", ErrProvider, err)
	case refusal.ErrorCode == "invalid_grant":
		return errors.New("the provider has refused the code, which is wrong, used or expired")
	case refusal.ErrorCode == "invalid_client", refusal.ErrorCode == "unauthorized_client":
		return fmt.Errorf("%w: it refuses the client: check OIDCClientID and OIDCClientSecret", ErrProvider)
	}
	return fmt.Errorf("%w: its token_endpoint has returned the status %d: see the provider's log", ErrProvider, refusal.Response.StatusCode)
}
