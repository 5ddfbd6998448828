package configentry

import (
	"encoding/base64"
	"encoding/json"
	"time"

	"consul.internal/internal/fault"
)

// JWTProvider describes JWTs that the mesh accepts.
type JWTProvider struct {
	JSONWebKeySet    *JSONWebKeySet `json:",omitempty"`
	Issuer           string         `json:",omitempty"`
	Audiences        []string       `json:",omitempty"`
	Locations        []*JWTLocation `json:",omitempty"`
	Forwarding       *JWTForwarding `json:",omitempty"`
	ClockSkewSeconds int            `json:",omitempty"`
	CacheConfig      *JWTCache      `json:",omitempty"`
}

// Types nested in jwt-provider entries and in the JWT requirements that refer to them.
type (
	// JSONWebKeySet specifies the source of a provider's keys. Exactly one field must be set.
	JSONWebKeySet struct {
		Local  *LocalKeys  `json:",omitempty"`
		Remote *RemoteKeys `json:",omitempty"`
	}
	// LocalKeys is a key set supplied either inline or in a file.
	LocalKeys struct {
		JWKS     string `json:",omitempty"`
		Filename string `json:",omitempty"`
	}
	// RemoteKeys is a key set fetched from a URI.
	RemoteKeys struct {
		URI                 string        `json:",omitempty"`
		RequestTimeoutMs    int           `json:",omitempty"`
		CacheDuration       time.Duration `json:",omitempty"`
		FetchAsynchronously bool          `json:",omitempty"`
		UseSNI              bool          `json:",omitempty"`
		RetryPolicy         *KeysRetry    `json:",omitempty"`
		JWKSCluster         *KeysCluster  `json:",omitempty"`
	}
	// KeysRetry configures how failed key set fetches are retried.
	KeysRetry struct {
		NumRetries         int          `json:",omitempty"`
		RetryPolicyBackOff *KeysBackOff `json:",omitempty"`
	}
	// KeysBackOff configures the delay between attempts to fetch a key set.
	KeysBackOff struct {
		BaseInterval time.Duration `json:",omitempty"`
		MaxInterval  time.Duration `json:",omitempty"`
	}
	// KeysCluster configures how proxies discover and connect to the JWKS server.
	KeysCluster struct {
		DiscoveryType   string        `json:",omitempty"`
		TLSCertificates *KeysTLS      `json:",omitempty"`
		ConnectTimeout  time.Duration `json:",omitempty"`
	}
	// KeysTLS specifies the CA certificates used to verify the JWKS server.
	KeysTLS struct {
		CaCertificateProviderInstance *KeysTLSProvider `json:",omitempty"`
		TrustedCA                     *KeysTLSCA       `json:",omitempty"`
	}
	// KeysTLSProvider names the certificate provider instance that supplies CA certificates.
	KeysTLSProvider struct {
		InstanceName    string `json:",omitempty"`
		CertificateName string `json:",omitempty"`
	}
	// KeysTLSCA supplies CA certificates inline, from a file or from an environment variable.
	KeysTLSCA struct {
		Filename            string `json:",omitempty"`
		EnvironmentVariable string `json:",omitempty"`
		InlineString        string `json:",omitempty"`
		InlineBytes         []byte `json:",omitempty"`
	}
	// JWTLocation specifies where a request carries its token. Exactly one field must be set.
	JWTLocation struct {
		Header     *JWTHeader `json:",omitempty"`
		QueryParam *JWTParam  `json:",omitempty"`
		Cookie     *JWTParam  `json:",omitempty"`
	}
	// JWTHeader identifies the HTTP header that carries the token.
	JWTHeader struct {
		Name        string `json:",omitempty"`
		ValuePrefix string `json:",omitempty"`
		Forward     bool   `json:",omitempty"`
	}
	// JWTParam names the query parameter or cookie that carries the token.
	JWTParam struct {
		Name string `json:",omitempty"`
	}
	// JWTForwarding forwards the token's payload in a header.
	JWTForwarding struct {
		HeaderName              string `json:",omitempty"`
		PadForwardPayloadHeader bool   `json:",omitempty"`
	}
	// JWTCache configures the cache of validated tokens.
	JWTCache struct {
		Size int `json:",omitempty"`
	}
	// JWTRequirement lists the providers against which a request's token is verified.
	JWTRequirement struct {
		Providers []*JWTRequired `json:",omitempty"`
	}
	// JWTRequired names a provider and the claims that its tokens must contain.
	JWTRequired struct {
		Name         string      `json:",omitempty"`
		VerifyClaims []*JWTClaim `json:",omitempty"`
	}
	// JWTClaim requires the claim at Path to match Value.
	JWTClaim struct {
		Path  []string `json:",omitempty"`
		Value string   `json:",omitempty"`
	}
)

func (j *JWTProvider) normalize() {}

func (j *JWTProvider) validate(*Entry) error {
	keys := j.JSONWebKeySet
	switch {
	case keys == nil:
		return fault.Newf(fault.Invalid, "JSONWebKeySet is required in a jwt-provider")
	case (keys.Local == nil) == (keys.Remote == nil):
		return fault.Newf(fault.Invalid, "must specify exactly one of Local or Remote JSON Web key set in the jwt-provider")
	case keys.Remote != nil && keys.Remote.URI == "":
		return fault.Newf(fault.Invalid, "Remote JWKS URI is required: set JSONWebKeySet.Remote.URI")
	}
	if l := keys.Local; l != nil {
		if countSet(l.JWKS, l.Filename) != 1 {
			return fault.Newf(fault.Invalid,
				"must specify exactly one of String or filename for local keyset in the jwt-provider's JSONWebKeySet.Local")
		}
		if l.JWKS != "" {
			text, err := base64.StdEncoding.DecodeString(l.JWKS)
			if err != nil || !json.Valid(text) {
				return fault.Newf(fault.Invalid, "JWKS must be a valid JSON Web key set, encoded in base64")
			}
		}
	}
	for i, l := range j.Locations {
		if l == nil || countBool(l.Header != nil)+countBool(l.QueryParam != nil)+countBool(l.Cookie != nil) != 1 {
			return fault.Newf(fault.Invalid, "Locations[%d]: must set exactly one of: JWT location header, query param or cookie", i)
		}
	}
	if f := j.Forwarding; f != nil && f.HeaderName == "" {
		return fault.Newf(fault.Invalid, "Header name required for forwarding config: set Forwarding.HeaderName in the jwt-provider")
	}
	return nil
}
