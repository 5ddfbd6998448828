package ca

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-uuid"

	"consul.internal/internal/fault"
	"consul.internal/internal/lenient"
)

// Names of the supported CA providers.
const (
	Consul = "consul" // keys in the replicated state
	Vault  = "vault"
)

// Bounds of a leaf's lifetime, as documented for Consul.
const (
	MinLeafTTL = time.Hour
	MaxLeafTTL = 8760 * time.Hour
)

// MaxSkew is the maximum clock skew between an agent and a server. Beyond it, one clock must be
// wrong, and a new certificate may be less usable than the one it replaces.
const MaxSkew = 15 * time.Minute

// Config is a datacenter's CA configuration as the user supplied it.
type Config struct {
	Provider                 string
	Config                   map[string]any
	State                    map[string]any `cbor:",omitempty"` // set only in responses
	ForceWithoutCrossSigning bool
	CreateIndex, ModifyIndex uint64
}

// Settings is the decoded form of Config.Config, with defaults applied. A key is either the
// field name or its snake_case equivalent.
type Settings struct {
	LeafCertTTL, IntermediateCertTTL, RootCertTTL time.Duration

	PrivateKeyType   string
	PrivateKeyBits   int
	CSRMaxPerSecond  float64 // per server; 0 disables the limit
	CSRMaxConcurrent int     // per server; 0 disables the limit
	LeafDNSNames     bool
	ClusterID        string // determines the trust domain; read only when the CA is created

	// Settings for the "consul" provider.
	PrivateKey, RootCert string
	RootGeneration       int  // changing this number generates a new root
	UseIntermediate      bool // sign leaves with an intermediate even in the primary datacenter

	VaultSettings
}

// VaultSettings configures the "vault" provider.
type VaultSettings struct {
	Address, Token, Namespace                        string
	RootPKIPath, RootPKINamespace                    string
	IntermediatePKIPath, IntermediatePKINamespace    string
	CAFile, CAPath, CertFile, KeyFile, TLSServerName string
	TLSSkipVerify                                    bool
}

func defaultTTLs() map[string]any {
	return map[string]any{"LeafCertTTL": "72h", "IntermediateCertTTL": "8760h", "RootCertTTL": "87600h"}
}

// SettingName returns the name of the Settings field that key refers to, or "" if there is none.
func SettingName(key string) string {
	key = lenient.FoldKey(key)
	f, ok := reflect.TypeFor[Settings]().FieldByNameFunc(func(name string) bool { return strings.EqualFold(name, key) })
	if !ok || f.Anonymous {
		return ""
	}
	return f.Name
}

// UnknownKeys returns the keys in c.Config that match no setting, in sorted order.
func (c *Config) UnknownKeys() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.Config)), func(key string) bool { return SettingName(key) != "" })
}

// FromFile builds a Config from the agent's ca_provider and ca_config settings, converting the
// keys to their HTTP API spelling.
func FromFile(provider string, values map[string]any) Config {
	c := Config{Provider: cmp.Or(provider, Consul), Config: defaultTTLs()}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		c.Config[cmp.Or(SettingName(key), key)] = values[key]
	}
	return c
}

// Settings decodes and validates the configuration. Unknown keys are ignored.
func (c *Config) Settings() (Settings, error) {
	if c.Provider != Consul && c.Provider != Vault {
		return Settings{},
			fault.Newf(fault.Invalid, "could not initialize provider: unknown CA provider %q; use %q or %q", c.Provider, Consul, Vault)
	}
	s := Settings{PrivateKeyType: "ec", CSRMaxPerSecond: 50}
	err := cmp.Or(s.decode(defaultTTLs()), s.decode(c.Config))
	s.PrivateKeyBits = cmp.Or(s.PrivateKeyBits, map[string]int{"ec": 256, "rsa": 2048}[s.PrivateKeyType])
	if err = cmp.Or(err, s.validate()); err == nil && c.Provider == Vault {
		err = s.VaultSettings.validate()
	}
	if err != nil {
		return Settings{}, fault.Newf(fault.Invalid, "error configuring provider: %w", err)
	}
	return s, nil
}

func (s *Settings) decode(values map[string]any) error {
	seen := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		name, value := SettingName(key), values[key]
		if name == "" || value == nil || value == "" {
			continue
		}
		if other, twice := seen[name]; twice {
			return fmt.Errorf("%s and %s are the same setting: remove one", other, key)
		}
		seen[name] = key
		if want := assign(reflect.ValueOf(s).Elem().FieldByName(name), value); want != "" {
			return fmt.Errorf("the CA setting %s must be %s", key, want) // omit the value, which may be a secret
		}
	}
	return nil
}

// assign stores a JSON or HCL value in field. If the value is unsuitable, assign returns a
// description of the expected type.
func assign(field reflect.Value, value any) (want string) {
	var d lenient.Decoder
	d.Into(field, value, "")
	_, isText := value.(string)
	_, isList := value.([]any)
	ok := d.Err() == nil && !isList
	switch v := field.Interface().(type) {
	case string:
		ok, want = isText, "a string"
	case bool:
		want = "true or false"
	case float64:
		ok, want = ok && v >= 0 && v < math.MaxInt64, "a number, 0 or more"
	case int:
		ok, want = ok && v >= 0, "a whole number, 0 or more"
	case time.Duration:
		ok, want = ok && (v >= 0 || isText), `a duration such as "72h"`
	}
	if ok {
		return ""
	}
	return want
}

func (s *Settings) validate() error {
	switch {
	case s.LeafCertTTL < MinLeafTTL:
		return fmt.Errorf("leaf cert TTL must be greater or equal than %s", MinLeafTTL)
	case s.LeafCertTTL > MaxLeafTTL:
		return fmt.Errorf("leaf cert TTL must be less than %s", MaxLeafTTL)
	case s.IntermediateCertTTL < 3*s.LeafCertTTL:
		return fmt.Errorf("intermediate cert TTL must be greater or equal than 3 * LeafCertTTL (>=%s)", 3*s.LeafCertTTL)
	case s.RootCertTTL < s.IntermediateCertTTL:
		return fmt.Errorf("root cert TTL (%s) must be greater or equal than the intermediate cert TTL (%s)",
			s.RootCertTTL, s.IntermediateCertTTL)
	}
	if _, err := uuid.ParseUUID(s.ClusterID); err != nil && s.ClusterID != "" {
		return fmt.Errorf("the CA setting ClusterID %q is not a UUID: correct it, or leave it out", s.ClusterID)
	}
	return checkKeyKind(s.PrivateKeyType, s.PrivateKeyBits)
}

func (v *VaultSettings) validate() error {
	v.RootPKIPath, v.IntermediatePKIPath, v.Token = strings.Trim(v.RootPKIPath, "/"),
		strings.Trim(v.IntermediatePKIPath, "/"), strings.TrimSpace(v.Token)
	u, err := url.Parse(v.Address)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	switch {
	case !isHTTP || u.Host == "" || u.User != nil:
		return errors.New("provider vault needs an Address such as https://vault.example.com:8200")
	case v.Token == "":
		return errors.New("provider vault needs a Token; AuthMethod is not supported")
	case v.RootPKIPath == "" || v.IntermediatePKIPath == "":
		return errors.New("provider vault needs RootPKIPath and IntermediatePKIPath")
	case v.RootPKIPath == v.IntermediatePKIPath &&
		cmp.Or(v.RootPKINamespace, v.Namespace) == cmp.Or(v.IntermediatePKINamespace, v.Namespace):
		return errors.New("RootPKIPath and IntermediatePKIPath must differ, or the intermediate would replace the root")
	}
	return nil
}
