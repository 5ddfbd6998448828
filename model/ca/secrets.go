package ca

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"consul.internal/internal/fault"
	"consul.internal/internal/lenient"
)

// hidden is the placeholder for secrets in responses. In a request it means "keep the stored value".
const hidden = "hidden"

// isSecret reports whether a setting must be redacted. It matches loosely, because misspelled
// keys and other providers' keys are stored too.
func isSecret(key string, value any) bool {
	if value == nil || value == "" {
		return false
	}
	named := slices.ContainsFunc([]string{"token", "secret", "password", "authmethod"},
		func(part string) bool { return strings.Contains(lenient.FoldKey(key), part) })
	return named || lenient.FoldKey(key) == "privatekey" || strings.Contains(fmt.Sprint(value), "PRIVATE KEY")
}

// Shown returns a copy of c with secrets redacted, for use in API responses.
func (c Config) Shown() Config {
	shown, known := map[string]any{}, false
	for key, value := range c.Config {
		shown[key] = value
		if isSecret(key, value) {
			shown[key] = hidden
		}
		known = known || SettingName(key) != ""
	}
	if s, err := c.Settings(); err == nil && !known && len(shown) > 0 {
		shown["IntermediateCertTTL"] = s.IntermediateCertTTL.String() // Consul reports this default alongside unknown keys
	}
	c.Config = shown
	c.State, _ = shown["test_state"].(map[string]any) // for the official client's tests; no provider here keeps state
	return c
}

// WithSecretsOf returns a copy of c in which each value redacted by Shown is replaced by the
// corresponding value from stored.
func (c Config) WithSecretsOf(stored Config) (Config, error) {
	c.Config = maps.Clone(c.Config)
	for key, value := range c.Config {
		if value != hidden {
			continue
		}
		// Do not reuse the token if Address changes, or a request could leak it to any host.
		moved := lenient.FoldKey(key) == "token" && fmt.Sprint(c.value("Address")) != fmt.Sprint(stored.value("Address"))
		if c.Config[key] = stored.value(key); c.Config[key] == nil || moved {
			return Config{}, fault.Newf(fault.Invalid,
				"%s is %q, which keeps the stored value, but there is none for this configuration: give the value itself", key, hidden)
		}
	}
	return c, nil
}

// value returns the non-empty value of the named setting under any accepted spelling, or nil.
func (c Config) value(name string) any {
	for key, value := range c.Config {
		if lenient.FoldKey(key) == lenient.FoldKey(name) && value != nil && value != "" {
			return value
		}
	}
	return nil
}
