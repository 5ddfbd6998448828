package tokens

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"

	"go.uber.org/zap"

	"consul.internal/internal/durable"
	"consul.internal/internal/fault"
)

// Persistence says how long a token lasts that was set through the HTTP API.
type Persistence int

// The values of acl.enable_token_persistence: false, unset and true.
const (
	// Never keeps the token until the agent stops, or until a reload changes the configured token.
	Never Persistence = iota
	// UntilFileChanges saves the token, and keeps it until the configured token changes. An operator can therefore rotate a token by
	// file without knowing that a command has once set it. Nobody has asked for the saved file, so its errors are only warnings.
	UntilFileChanges
	// Always saves the token, and prefers it to any configured token.
	Always
)

// fileFormat is the version of the file. Files with other versions are not loaded.
const fileFormat = 1

// tokensFile is the file in the data directory that stores tokens set through the HTTP API.
const tokensFile = "acl-tokens.json"

// savedTokens is the content of tokensFile.
type savedTokens struct {
	Format int             `json:"format"`
	Tokens map[Kind]string `json:"tokens"`
	// Configured has the hash (see Owner) of the token that the files had when a token was set. Releases up to 0.8.0 wrote no hash.
	// Their tokens count only with Always, because persistence may have been off for years.
	Configured map[Kind]string `json:"configured,omitempty"`
}

// without returns a copy that lacks one token.
func (s savedTokens) without(kind Kind) savedTokens {
	next := savedTokens{Format: fileFormat, Tokens: map[Kind]string{}, Configured: map[Kind]string{}}
	maps.Copy(next.Tokens, s.Tokens)
	maps.Copy(next.Configured, s.Configured)
	delete(next.Tokens, kind)
	delete(next.Configured, kind)
	return next
}

// Persists reports whether tokens that are set through the HTTP API survive a restart.
func (t *Store) Persists() bool { return t.persistence != Never }

// load puts the saved tokens into effect.
func (t *Store) load() error {
	text, err := os.ReadFile(t.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil && t.persistence == Always:
		return fmt.Errorf("could not read persisted tokens (acl.enable_token_persistence): %w", err)
	case err != nil:
		t.log.Warn("could not read the tokens that were set over HTTP; repair the file and restart, or set the tokens again",
			zap.String("file", t.path), zap.Error(err))
		return nil
	}
	var saved savedTokens
	if err := json.Unmarshal(text, &saved); err != nil || saved.Format != fileFormat {
		t.log.Error("Could not load persisted tokens: the file is damaged or has another version. Set the tokens again",
			zap.String("file", t.path))
		return nil
	}
	t.saved = saved
	t.dropReplaced()
	for kind, secret := range t.saved.Tokens {
		if t.persistence != Always && t.saved.Configured[kind] == "" {
			continue
		}
		t.set[kind] = secret
		if have := t.files[kind]; have != "" && have != secret {
			t.log.Warn("A token is in the configuration and was also set over HTTP; the agent uses the one set over HTTP",
				zap.String("token", string(kind)))
		}
	}
	return nil
}

// save records a token that is about to be set. The caller holds t.mu.
func (t *Store) save(kind Kind, secret string) error {
	if t.persistence == Never {
		return nil
	}
	next := t.saved.without(kind)
	// By default a cleared token is not saved. It would hide the configured token for good, which no command could undo.
	if secret != "" || t.persistence == Always {
		next.Tokens[kind], next.Configured[kind] = secret, Owner(t.files[kind])
	}
	err := t.write(next)
	if err != nil && t.persistence == Always {
		return fault.Newf(fault.Unavailable, "failed to persist the token: %w", err)
	}
	if err != nil {
		t.log.Warn("could not save a token that was set over HTTP, so it lasts until the agent stops; check the disk and set it again",
			zap.String("token", string(kind)), zap.String("file", t.path), zap.Error(err))
	}
	t.saved = next
	return nil
}

// dropReplaced deletes the saved tokens whose configured token has changed, so that they do not return with an older configuration.
// The caller holds t.mu.
func (t *Store) dropReplaced() {
	if t.persistence != UntilFileChanges {
		return
	}
	for kind, hash := range t.saved.Configured {
		if hash == Owner(t.files[kind]) {
			continue
		}
		t.log.Info("a token has changed in the configuration, and replaces the one set over HTTP", zap.String("token", string(kind)))
		t.saved = t.saved.without(kind)
		if err := t.write(t.saved); err != nil {
			t.log.Warn("could not delete a replaced token; check the disk", zap.String("file", t.path), zap.Error(err))
		}
	}
}

func (t *Store) write(saved savedTokens) error {
	text, err := json.MarshalIndent(saved, "", "  ")
	if err != nil {
		return err
	}
	return durable.WriteFile(t.path, append(text, '\n'))
}
