package aclops

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"sync"
	"time"

	"consul.internal/acl/idtoken"
	"consul.internal/internal/fault"
)

// A server keeps nothing for a login that has begun, so abandoned logins cost no memory. It seals the login's secrets into the state
// parameter, with a key that only this process has. It remembers a state only from the browser's return until the state expires.

const (
	// maxExchanges limits the logins of one auth method that wait for its provider.
	maxExchanges = 256
	// maxFinished limits the successful logins of one auth method within acl.LoginTime.
	maxFinished = 50_000
)

var errState = fault.Newf(fault.Denied,
	"this login has expired, was used, or began in another browser or under another leader: log in again")

var errBusy = fault.Newf(fault.Conflict, "too many people are logging in with this auth method: log in again in a moment")

// pendingLogin is the content of a state parameter.
type pendingLogin struct {
	idtoken.Attempt
	Description string
	Ends        time.Time
}

// states issues the state parameters for one version of an auth method.
type states struct {
	key       cipher.AEAD
	exchanges chan struct{} // a semaphore; its waiters take turns

	mu    sync.Mutex
	used  map[string]time.Time // the end of each login, by its nonce
	swept time.Time
}

func newStates() (*states, error) {
	secret := sha256.Sum256([]byte(rand.Text() + rand.Text()))
	block, err := aes.NewCipher(secret[:])
	if err != nil {
		return nil, err
	}
	key, err := cipher.NewGCMWithRandomNonce(block)
	return &states{key: key, used: map[string]time.Time{}, exchanges: make(chan struct{}, maxExchanges)}, err
}

func (s *states) seal(p *pendingLogin, clientNonce string) (string, error) {
	text, err := json.Marshal(p)
	return base64.RawURLEncoding.EncodeToString(s.key.Seal(nil, nil, text, []byte(clientNonce))), err
}

// take opens a state, which nobody else can take until release is called.
func (s *states) take(ctx context.Context, state, clientNonce string) (*pendingLogin, error) {
	sealed, err := base64.RawURLEncoding.DecodeString(state)
	if err != nil {
		return nil, errState
	}
	p := new(pendingLogin)
	text, err := s.key.Open(nil, nil, sealed, []byte(clientNonce))
	if err != nil || json.Unmarshal(text, p) != nil {
		return nil, errState
	}
	select {
	case s.exchanges <- struct{}{}:
	case <-ctx.Done():
		return nil, errBusy
	}
	if err := s.markUsed(p); err != nil {
		<-s.exchanges
		return nil, err
	}
	return p, nil
}

func (s *states) markUsed(p *pendingLogin) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Sub(s.swept) > time.Minute {
		maps.DeleteFunc(s.used, func(_ string, ends time.Time) bool { return now.After(ends) })
		s.swept = now
	}
	switch _, used := s.used[p.Nonce]; {
	case used, now.After(p.Ends):
		return errState
	case len(s.used) >= maxFinished:
		return errBusy
	}
	s.used[p.Nonce] = p.Ends
	return nil
}

// release ends an exchange. It forgets a state for which the provider has confirmed nobody, because strangers could fill the memory with
// those.
func (s *states) release(p *pendingLogin, confirmed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if <-s.exchanges; !confirmed {
		delete(s.used, p.Nonce)
	}
}
