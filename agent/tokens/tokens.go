package tokens

import (
	"cmp"
	"crypto/subtle"
	"maps"
	"path/filepath"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
)

// Kind identifies one of the agent's own tokens.
type Kind string

// Token kinds, named as in the configuration.
const (
	Default     Kind = "default"                          // for requests without a token
	Agent       Kind = "agent"                            // for the agent's own operations
	Recovery    Kind = "agent_recovery"                   // accepted by this agent while no server can be reached
	Replication Kind = "replication"                      // for replication from the primary datacenter
	DNS         Kind = "dns"                              // for DNS queries
	FileService Kind = "config_file_service_registration" // for services in configuration files

	// Containers is the token for containers if containers.token is not set. Only an enrolment sets it.
	Containers Kind = "containers"
)

// Store holds the agent's own tokens. Tokens set through the HTTP API override configured ones; see Persistence for how long.
type Store struct {
	log *zap.Logger

	changed func() // optional; called after each token change

	persistence Persistence
	path        string // of tokensFile

	mu    sync.RWMutex
	files map[Kind]string
	set   map[Kind]string // from the HTTP API; "" means no token, regardless of the configuration
	saved savedTokens

	renewed     map[string]string // see Renew
	substitutes map[string]string // see Substitute

	lost      atomic.Bool   // see LostDNS
	hadMu     sync.Mutex    // guards the rest
	hadFailed chan struct{} // wakes RetrySaves
	hadPath   string        // "" before TrackLoss
	had       hadTokens
	hadSaved  bool // the file exists
}

// New returns a Store with the tokens from the configuration files, and those that are saved in dataDir.
func New(files map[Kind]string, dataDir string, persistence Persistence, log *zap.Logger) (*Store, error) {
	t := &Store{log: log, files: files, set: map[Kind]string{}}
	if persistence == Never || dataDir == "" {
		return t, nil
	}
	t.persistence, t.path = persistence, filepath.Join(dataDir, tokensFile)
	if err := t.load(); err != nil {
		return nil, err
	}
	return t, nil
}

// Inherit copies the tokens that were set through the HTTP API from earlier, the Store of a previous agent in this process.
func (t *Store) Inherit(earlier *Store) {
	earlier.mu.RLock()
	defer earlier.mu.RUnlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.Copy(t.set, earlier.set)
}

// Changed registers a callback to run after each token change. It must be called before the Store
// is first modified.
func (t *Store) Changed(call func()) { t.changed = call }

func (t *Store) notify() {
	if t.changed != nil {
		t.changed()
	}
}

// Get returns the secret of the given kind of token, or "" if it is not set.
func (t *Store) Get(kind Kind) string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.get(kind)
}

func (t *Store) get(kind Kind) string {
	if secret, ok := t.set[kind]; ok {
		return secret
	}
	return cmp.Or(t.substitutes[t.files[kind]], t.renewed[t.files[kind]], t.files[kind])
}

// Renew gives the Store the current secrets of an enrolled machine's tokens, keyed by their original secrets.
func (t *Store) Renew(secrets map[string]string) {
	t.mu.Lock()
	changed := !maps.Equal(t.renewed, secrets)
	t.renewed = secrets
	t.mu.Unlock()
	if changed {
		t.notify()
	}
}

// Renewed returns the current secret of a token that was saved with a registration.
func (t *Store) Renewed(secret string) string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return cmp.Or(t.renewed[secret], secret)
}

// FirstSecret is the inverse of Renewed.
func (t *Store) FirstSecret(secret string) string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for first, present := range t.renewed {
		if subtle.ConstantTimeCompare([]byte(present), []byte(secret)) == 1 {
			return first
		}
	}
	return secret
}

// Substitute makes the Store return another secret in place of a configured one. An empty substitute removes the substitution.
func (t *Store) Substitute(configured, substitute string) {
	t.mu.Lock()
	present := cmp.Or(t.renewed[configured], configured)
	changed := cmp.Or(t.substitutes[configured], present) != cmp.Or(substitute, present)
	t.substitutes = map[string]string{configured: substitute}
	t.mu.Unlock()
	if changed {
		t.notify()
	}
}

// first returns the first token in kinds that is set.
func (t *Store) first(kinds ...Kind) string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, k := range kinds {
		if secret := t.get(k); secret != "" {
			return secret
		}
	}
	return ""
}

// Default returns the token for requests without one; "" is the anonymous token.
func (t *Store) Default() string { return t.Get(Default) }

// Agent returns the token for the agent's own operations.
func (t *Store) Agent() string { return t.first(Agent, Default) }

// DNS returns the token for DNS queries; "" is the anonymous token.
func (t *Store) DNS() string { return t.first(DNS, Default) }

// DNSWithOwner returns the result of DNS, and the secret that identifies the token in saved files.
// owner stays the same after a renewal or a substitution.
func (t *Store) DNSWithOwner() (secret, owner string) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, kind := range []Kind{DNS, Default} {
		if secret = t.get(kind); secret != "" {
			return secret, cmp.Or(t.set[kind], t.files[kind])
		}
	}
	return "", ""
}

// FileServices returns the token for file-defined services that do not specify their own.
func (t *Store) FileServices() string { return t.first(FileService, Default) }

// IsRecovery reports whether secret is the recovery token. It compares in constant time.
func (t *Store) IsRecovery(secret string) bool {
	own := t.Get(Recovery)
	return own != "" && subtle.ConstantTimeCompare([]byte(own), []byte(secret)) == 1
}

// Set stores a token from the HTTP API; an empty secret clears it. After an error, the previous token stays in effect.
func (t *Store) Set(kind Kind, secret string) error {
	switch kind {
	case Default, Agent, Recovery, Replication, DNS, FileService:
	default:
		return fault.Newf(fault.NotFound, "Token %q is unknown", string(kind))
	}
	if err := t.put(kind, secret); err != nil {
		return err
	}
	t.noteTokens()
	t.notify()
	return nil
}

func (t *Store) put(kind Kind, secret string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.save(kind, secret); err != nil {
		return err
	}
	t.set[kind] = secret
	return nil
}

// Reload replaces the configured tokens. A changed value also replaces the token that was set through the HTTP API, unless the
// Store keeps that token Always.
func (t *Store) Reload(files map[Kind]string) {
	t.take(files)
	t.noteTokens()
	t.notify()
}

func (t *Store) take(files map[Kind]string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, kind := range []Kind{Default, Agent, Recovery, Replication, DNS, FileService} {
		_, saved := t.saved.Tokens[kind]
		pinned := saved && t.persistence == Always
		if !pinned && files[kind] != t.files[kind] {
			delete(t.set, kind)
		}
	}
	t.files = files
	t.dropReplaced()
}
