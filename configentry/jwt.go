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

// Parts of a provider, and of what asks for one.
type (
	// JSONWebKeySet has the keys of a provider: either Local or Remote.
	JSONWebKeySet struct {
		Local  *LocalKeys  `json:",omitempty"`
		Remote *RemoteKeys `json:",omitempty"`
	}
	// LocalKeys are in the entry or in a file.
	LocalKeys struct {
		JWKS     string `json:",omitempty"`
		Filename string `json:",omitempty"`
	}
	// RemoteKeys are fetched from a URI.
	RemoteKeys struct {
		URI                 string        `json:",omitempty"`
		RequestTimeoutMs    int           `json:",omitempty"`
		CacheDuration       time.Duration `json:",omitempty"`
		FetchAsynchronously bool          `json:",omitempty"`
		UseSNI              bool          `json:",omitempty"`
		RetryPolicy         *KeysRetry    `json:",omitempty"`
		JWKSCluster         *KeysCluster  `json:",omitempty"`
	}
	// KeysRetry configures retries.
	KeysRetry struct {
		NumRetries         int          `json:",omitempty"`
		RetryPolicyBackOff *KeysBackOff `json:",omitempty"`
	}
	// KeysBackOff configures the pause between retries.
	KeysBackOff struct {
		BaseInterval time.Duration `json:",omitempty"`
		MaxInterval  time.Duration `json:",omitempty"`
	}
	// KeysCluster configures how the server with the keys is found.
	KeysCluster struct {
		DiscoveryType   string        `json:",omitempty"`
		TLSCertificates *KeysTLS      `json:",omitempty"`
		ConnectTimeout  time.Duration `json:",omitempty"`
	}
	// KeysTLS configures its trusted authorities.
	KeysTLS struct {
		CaCertificateProviderInstance *KeysTLSProvider `json:",omitempty"`
		TrustedCA                     *KeysTLSCA       `json:",omitempty"`
	}
	// KeysTLSProvider is a provider of certificates.
	KeysTLSProvider struct {
		InstanceName    string `json:",omitempty"`
		CertificateName string `json:",omitempty"`
	}
	// KeysTLSCA is a certificate authority.
	KeysTLSCA struct {
		Filename            string `json:",omitempty"`
		EnvironmentVariable string `json:",omitempty"`
		InlineString        string `json:",omitempty"`
		InlineBytes         []byte `json:",omitempty"`
	}
	// JWTLocation is where requests have the token. One field must be set.
	JWTLocation struct {
		Header     *JWTHeader `json:",omitempty"`
		QueryParam *JWTParam  `json:",omitempty"`
		Cookie     *JWTParam  `json:",omitempty"`
	}
	// JWTHeader is a header.
	JWTHeader struct {
		Name        string `json:",omitempty"`
		ValuePrefix string `json:",omitempty"`
		Forward     bool   `json:",omitempty"`
	}
	// JWTParam is a parameter or a cookie.
	JWTParam struct {
		Name string `json:",omitempty"`
	}
	// JWTForwarding forwards the token's payload in a header.
	JWTForwarding struct {
		HeaderName              string `json:",omitempty"`
		PadForwardPayloadHeader bool   `json:",omitempty"`
	}
	// JWTCache configures the cache of tokens.
	JWTCache struct {
		Size int `json:",omitempty"`
	}
	// JWTRequirement lists the providers whose tokens a request must have.
	JWTRequirement struct {
		Providers []*JWTRequired `json:",omitempty"`
	}
	// JWTRequired is a provider with the required claims.
	JWTRequired struct {
		Name         string      `json:",omitempty"`
		VerifyClaims []*JWTClaim `json:",omitempty"`
	}
	// JWTClaim is a required claim.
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
			return fault.Newf(fault.Invalid, "must specify exactly one of String or filename for local keyset in the jwt-provider's JSONWebKeySet.Local")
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
