package ca

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"consul.internal/internal/fault"
)

// hidden replaces a secret in answers. In a request it keeps the stored value.
const hidden = "hidden"

// isSecret also covers misspelled keys and those of other providers, since they are stored.
func isSecret(key string, value any) bool {
	named := slices.ContainsFunc([]string{"token", "secret", "password", "authmethod"}, func(part string) bool { return strings.Contains(fold(key), part) })
	return value != nil && value != "" && (named || fold(key) == "privatekey" || strings.Contains(fmt.Sprint(value), "PRIVATE KEY"))
}

// Shown returns the configuration for an answer, without secrets.
func (c Config) Shown() Config {
	shown, known := map[string]any{}, false
	for key, value := range c.Config {
		if shown[key] = value; isSecret(key, value) {
			shown[key] = hidden
		}
		known = known || SettingName(key) != ""
	}
	if s, err := c.Settings(); err == nil && !known && len(shown) > 0 {
		shown["IntermediateCertTTL"] = s.IntermediateCertTTL.String() // Consul shows this default beside unknown keys
	}
	c.Config = shown
	c.State, _ = shown["test_state"].(map[string]any) // the official client tests State this way; no provider here has any
	return c
}

// WithSecretsOf returns c with the values of stored in place of those that Shown has hidden.
func (c Config) WithSecretsOf(stored Config) (Config, error) {
	c.Config = maps.Clone(c.Config)
	for key, value := range c.Config {
		if value != hidden {
			continue
		}
		// Otherwise a request could have the stored token sent to any address.
		moved := fold(key) == "token" && fmt.Sprint(c.value("Address")) != fmt.Sprint(stored.value("Address"))
		if c.Config[key] = stored.value(key); c.Config[key] == nil || moved {
			return Config{}, fault.Newf(fault.Invalid, "%s is %q, which keeps the stored value, but there is none for this configuration: give the value itself", key, hidden)
		}
	}
	return c, nil
}

// value returns the value of a setting in the spelling that Settings uses, or nil.
func (c Config) value(name string) any {
	for key, value := range c.Config {
		if fold(key) == fold(name) && value != nil && value != "" {
			return value
		}
	}
	return nil
}
