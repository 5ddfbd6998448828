package acl

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"time"
)

// AuthMethod configures how clients exchange an external credential for an ACL token.
type AuthMethod struct {
	Name          string
	Type          string
	DisplayName   string        `json:",omitempty"`
	Description   string        `json:",omitempty"`
	MaxTokenTTL   time.Duration `json:",omitempty"` // maximum TTL of issued tokens; 0 means no limit
	TokenLocality string        `json:",omitempty"` // LocalTokens (the default) or GlobalTokens
	Config        map[string]any
	CreateIndex   uint64
	ModifyIndex   uint64
}

// Auth method types. Some are recognized but not supported.
const (
	MethodJWT        = "jwt"
	MethodOIDC       = "oidc"
	MethodKubernetes = "kubernetes"
	MethodAWS        = "aws-iam"
)

// Values of AuthMethod.TokenLocality.
const (
	LocalTokens  = "local"
	GlobalTokens = "global"
)

// HiddenClientSecret is what a token without acl:write reads in place of OIDCClientSecret.
const HiddenClientSecret = "<hidden>"

// CallbackPath ends the addresses to which a provider sends the browser back, below the web UI or at "consul login".
const CallbackPath = "/oidc/callback"

// LoginTime is how long a person may take to log in at a provider.
const LoginTime = 10 * time.Minute

// Redacted returns m without its client secret. The keys of Config ignore case.
func (m *AuthMethod) Redacted() *AuthMethod {
	shown := *m
	shown.Config = maps.Clone(m.Config)
	for key := range m.Config {
		if m.Type == MethodOIDC && strings.EqualFold(key, "OIDCClientSecret") {
			shown.Config[key] = HiddenClientSecret
		}
	}
	return &shown
}

// plainMethod is AuthMethod without its JSON methods.
type plainMethod AuthMethod

// MarshalJSON writes MaxTokenTTL as a duration such as "1h".
func (m AuthMethod) MarshalJSON() ([]byte, error) {
	longest := ""
	if m.MaxTokenTTL != 0 {
		longest = m.MaxTokenTTL.String()
	}
	return json.Marshal(struct {
		plainMethod
		MaxTokenTTL string `json:",omitempty"`
	}{plainMethod(m), longest})
}

// UnmarshalJSON accepts MaxTokenTTL as a duration such as "1h" or in nanoseconds.
func (m *AuthMethod) UnmarshalJSON(data []byte) error {
	in := struct {
		*plainMethod
		MaxTokenTTL any
	}{plainMethod: (*plainMethod)(m)}
	if err := json.Unmarshal(data, &in); err != nil {
		return err
	}
	switch v := in.MaxTokenTTL.(type) {
	case nil:
	case float64:
		m.MaxTokenTTL = time.Duration(v)
	case string:
		if v == "" {
			return nil
		}
		d, err := time.ParseDuration(v)
		if err != nil {
			return err
		}
		m.MaxTokenTTL = d
	default:
		return fmt.Errorf("MaxTokenTTL must be a duration such as \"1h\" or a number of nanoseconds")
	}
	return nil
}

// BindingRule determines the permissions of clients that log in through an auth method.
type BindingRule struct {
	ID          string
	Description string
	AuthMethod  string
	Selector    string             // filter for the verified identity; "" matches all
	BindType    string             // one of the constants below
	BindName    string             // may contain variables such as ${value.x}
	BindVars    *TemplateVariables `json:",omitempty"`
	CreateIndex uint64
	ModifyIndex uint64
}

// Values of BindingRule.BindType.
const (
	BindService   = "service"
	BindNode      = "node"
	BindRole      = "role"
	BindPolicy    = "policy"
	BindTemplated = "templated-policy"
)
