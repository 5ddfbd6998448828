package idtoken

import (
	"bytes"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/go-jose/go-jose/v4"

	"consul.internal/internal/tlsx"
)

// Config is the configuration of an auth method of type jwt or oidc. Exactly one source of keys must be
// set: JWTValidationPubKeys, JWKSURL or OIDCDiscoveryURL.
type Config struct {
	JWTSupportedAlgs  []string
	BoundAudiences    []string
	BoundIssuer       string
	ClaimMappings     map[string]string // maps a claim name or JSON pointer to a value name
	ListClaimMappings map[string]string // like ClaimMappings, for list-valued claims

	JWTValidationPubKeys []string
	JWKSURL              string
	JWKSCACert           string
	OIDCDiscoveryURL     string
	OIDCDiscoveryCACert  string

	// Leeway for the time claims. Zero selects the default; a negative value allows no leeway.
	ExpirationLeeway, NotBeforeLeeway, ClockSkewLeeway Leeway

	browser
	oidc bool // set by ReadOIDCConfig
}

// browser holds the settings of the type oidc. Clients send them with empty values for the type jwt.
type browser struct {
	OIDCClientID        string
	OIDCClientSecret    string
	OIDCClientAssertion any
	OIDCClientUsePKCE   *bool
	OIDCScopes          []string
	OIDCACRValues       []string
	AllowedRedirectURIs []string
	VerboseOIDCLogging  bool
}

const (
	// startLeeway is the assumed lifetime of a token that lacks either a start time or an expiry,
	// as documented by Consul.
	startLeeway = 150 * time.Second
	// skewLeeway is the default tolerance for clock differences, as documented by Consul.
	skewLeeway = time.Minute
	// maxKeys limits the keys per auth method, since a token may be checked against every key.
	maxKeys = 64
)

// Leeway is a duration that decodes from a JSON number of nanoseconds or a string such as "150s".
type Leeway time.Duration

func (l *Leeway) UnmarshalJSON(data []byte) error {
	var v any
	if err := json.Unmarshal(data, &v); err != nil {
		return err
	}
	switch v := v.(type) {
	case nil:
	case float64:
		*l = Leeway(v)
	case string:
		d, err := time.ParseDuration(v)
		if err != nil {
			return err
		}
		*l = Leeway(d)
	default:
		return errors.New(
			"ExpirationLeeway, NotBeforeLeeway and ClockSkewLeeway must be durations such as \"150s\" or numbers of nanoseconds")
	}
	return nil
}

func (l Leeway) orDefault(otherwise time.Duration) time.Duration {
	if l == 0 {
		return otherwise
	}
	return max(time.Duration(l), 0)
}

// ReadConfig decodes and validates the configuration of an auth method of type jwt.
func ReadConfig(in map[string]any) (*Config, error) { return read(in, new(Config)) }

// ReadOIDCConfig is ReadConfig for the type oidc.
func ReadOIDCConfig(in map[string]any) (*Config, error) { return read(in, &Config{oidc: true}) }

func read(in map[string]any, c *Config) (*Config, error) {
	in = loosen(in)
	text, err := json.Marshal(in)
	if err != nil {
		return nil, err
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields() // otherwise a misspelled restriction would be silently ignored
	if err := d.Decode(c); err != nil {
		return nil, err
	}
	return c, c.validate()
}

// algorithms lists the supported signature algorithms, all of which are asymmetric.
var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.ES256, jose.ES384, jose.ES512, jose.PS256, jose.PS384, jose.PS512, jose.EdDSA,
}

// hasBrowserSettings reports whether c has a setting that only browser logins use.
func (c *Config) hasBrowserSettings() bool {
	client := c.OIDCClientID != "" || c.OIDCClientSecret != "" || c.OIDCClientAssertion != nil || c.OIDCClientUsePKCE != nil
	lists := len(c.OIDCScopes)+len(c.OIDCACRValues)+len(c.AllowedRedirectURIs) > 0
	return client || lists || c.VerboseOIDCLogging
}

func (c *Config) validate() error {
	if c.oidc {
		if err := c.validateOIDC(); err != nil {
			return err
		}
	} else if c.hasBrowserSettings() {
		return errors.New(
			"OIDCClientID, OIDCClientSecret, OIDCScopes, " +
				"AllowedRedirectURIs and other settings for browser logins are not supported by type \"jwt\"")
	}
	ways := 0
	for _, set := range []bool{len(c.JWTValidationPubKeys) > 0, c.JWKSURL != "", c.OIDCDiscoveryURL != ""} {
		if set {
			ways++
		}
	}
	switch {
	case ways != 1:
		return errors.New(`exactly one of 'JWTValidationPubKeys', 'JWKSURL', or 'OIDCDiscoveryURL' must be set for type "jwt"`)
	case c.JWKSCACert != "" && c.JWKSURL == "":
		return errors.New("'JWKSCACert' needs 'JWKSURL'")
	case c.OIDCDiscoveryCACert != "" && c.OIDCDiscoveryURL == "":
		return errors.New("'OIDCDiscoveryCACert' needs 'OIDCDiscoveryURL'")
	case len(c.JWTValidationPubKeys) > maxKeys:
		return fmt.Errorf("JWTValidationPubKeys has %d keys; the maximum is %d", len(c.JWTValidationPubKeys), maxKeys)
	}
	for name, u := range map[string]string{"JWKSURL": c.JWKSURL, "OIDCDiscoveryURL": c.OIDCDiscoveryURL} {
		if u == "" {
			continue
		}
		parsed, err := url.Parse(u)
		if err != nil || parsed.Host == "" || (parsed.Scheme != "https" && parsed.Scheme != "http") {
			return fmt.Errorf("'%s' must be an http or https URL, not %q", name, u)
		}
	}
	for _, ca := range []string{c.JWKSCACert, c.OIDCDiscoveryCACert} {
		if _, err := tlsx.ParseAuthorities(ca); err != nil {
			return err
		}
	}
	for _, a := range c.JWTSupportedAlgs {
		if !slices.Contains(algorithms, jose.SignatureAlgorithm(a)) {
			return fmt.Errorf("JWTSupportedAlgs: invalid supported algorithm %q: use one of %v", a, algorithms)
		}
	}
	if _, err := c.keys(); err != nil {
		return err
	}
	return c.mappings()
}

func (c *Config) mappings() error {
	names := map[string]bool{}
	for _, m := range []map[string]string{c.ClaimMappings, c.ListClaimMappings} {
		clear(names) // values and lists may have the same names
		for claim, name := range m {
			if claim == "" || name == "" || names[name] {
				return fmt.Errorf(
					"ClaimMappings and ListClaimMappings: the claim %q needs a name that no other claim has, not %q", claim, name)
			}
			names[name] = true
		}
	}
	return nil
}

func (c *Config) algorithms() []jose.SignatureAlgorithm {
	if len(c.JWTSupportedAlgs) == 0 {
		return []jose.SignatureAlgorithm{jose.RS256}
	}
	var all []jose.SignatureAlgorithm
	for _, a := range c.JWTSupportedAlgs {
		all = append(all, jose.SignatureAlgorithm(a))
	}
	return all
}

// keys parses the configured public keys and certificates.
func (c *Config) keys() (all []any, _ error) {
	for i, text := range c.JWTValidationPubKeys {
		block, _ := pem.Decode([]byte(text))
		if block == nil {
			return nil, fmt.Errorf(
				"error parsing public key %d of JWTValidationPubKeys: not in PEM format; it must begin with -----BEGIN PUBLIC KEY-----", i)
		}
		if block.Type == "CERTIFICATE" {
			cert, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return nil, fmt.Errorf("error parsing public key %d of JWTValidationPubKeys: %w", i, err)
			}
			all = append(all, cert.PublicKey)
			continue
		}
		key, err := x509.ParsePKIXPublicKey(block.Bytes)
		if err != nil {
			if rsa, old := x509.ParsePKCS1PublicKey(block.Bytes); old == nil {
				key, err = rsa, nil
			}
		}
		if err != nil {
			return nil, fmt.Errorf("error parsing public key %d of JWTValidationPubKeys: %w", i, err)
		}
		all = append(all, key)
	}
	return all, nil
}
