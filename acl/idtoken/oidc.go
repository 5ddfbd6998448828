package idtoken

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"consul.internal/acl"
	"consul.internal/internal/loopback"
	"golang.org/x/oauth2"
)

// ErrProvider means that the provider could not be asked. The rest of such an error is for operators, not for strangers.
var ErrProvider = errors.New("the identity provider does not answer as expected")

// Client logs people in by the authorization code flow of OpenID Connect.
type Client struct {
	*Validator
	direct *http.Client // follows no redirects, which would carry its secrets elsewhere
	// prefersPost is set once the provider has refused the client secret in the header, and accepted it in the form.
	prefersPost atomic.Bool
}

// NewClient returns a Client for cfg, which must come from ReadOIDCConfig.
func NewClient(cfg *Config, dial func(ctx context.Context, addr string) (net.Conn, error)) (*Client, error) {
	v, err := New(cfg)
	if err != nil {
		return nil, err
	}
	direct := *v.remote.client
	direct.Transport.(*http.Transport).DialContext = loopback.IPv4First(func(ctx context.Context, _, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
		defer cancel()
		return dial(ctx, addr)
	})
	direct.Transport.(*http.Transport).TLSHandshakeTimeout = fetchTimeout
	direct.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &Client{Validator: v, direct: &direct}, nil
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
	scopes := slices.DeleteFunc(slices.Clone(c.cfg.OIDCScopes), func(scope string) bool { return scope == "openid" })
	return &oauth2.Config{
		ClientID: c.cfg.OIDCClientID, ClientSecret: c.cfg.OIDCClientSecret, RedirectURL: a.RedirectURI, Scopes: slices.Insert(scopes, 0, "openid"),
		Endpoint: oauth2.Endpoint{AuthURL: m.Authorization, TokenURL: m.Token},
	}, m, nil
}

// URL returns the provider's address to which the browser goes, and the issuer from which it must return.
func (c *Client) URL(ctx context.Context, a Attempt, state string) (string, acl.Issuer, error) {
	flow, m, err := c.flow(ctx, a)
	if err != nil {
		return "", acl.Issuer{}, err
	}
	options := []oauth2.AuthCodeOption{oauth2.S256ChallengeOption(a.Verifier), oauth2.SetAuthURLParam("nonce", a.Nonce)}
	if len(c.cfg.OIDCACRValues) > 0 {
		options = append(options, oauth2.SetAuthURLParam("acr_values", strings.Join(c.cfg.OIDCACRValues, " ")))
	}
	return flow.AuthCodeURL(state, options...), m.issuer(), nil
}

// Login is what a provider has said about a person.
type Login struct {
	*acl.VerifiedIdentity
	Audience any      // the claim aud
	Claims   []string // the names of all claims that came, mapped or not
	Unread   error    // why UserInfo could not be read
}

// Verbose reports whether the auth method asks for a log line about each login.
func (c *Client) Verbose() bool { return c.cfg.VerboseOIDCLogging }

// Finish exchanges a code, and returns who has logged in. issuer is the parameter iss of the provider's redirect. It is nil if the caller
// cannot pass that on, like the official client.
func (c *Client) Finish(ctx context.Context, a Attempt, code string, issuer *string) (*Login, error) {
	flow, m, err := c.flow(ctx, a)
	if err != nil {
		return nil, err
	}
	if issuer != nil && !m.issuer().Matches(*issuer) {
		return nil, acl.ErrOtherIssuer
	}
	tokens, err := c.exchange(ctx, flow, m, a, code)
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
	l := &Login{Audience: all["aud"]}
	if l.Unread, err = c.addUserInfo(ctx, all, m.UserInfo, tokens.AccessToken); err != nil {
		return nil, err
	}
	if l.VerifiedIdentity, err = c.mapClaims(all); err != nil {
		return nil, err
	}
	l.Person, l.Claims = all.person(), slices.Sorted(maps.Keys(all))
	for variable := range c.cfg.absent(all) {
		if l.Unread != nil && l.Unknown[variable] == nil {
			l.Unknown[variable] = l.Unread
		}
	}
	return l, nil
}
