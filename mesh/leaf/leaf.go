package leaf

import (
	"crypto/subtle"
	"crypto/tls"
	"math/rand/v2"
	"slices"
	"time"

	"consul.internal/mesh/ca"
)

const (
	// After a rotation a leaf is renewed within rotationSpread after rotationDelay, in which the
	// new root reaches its peers. In large clusters the servers' rate limit spreads them further.
	rotationDelay, rotationSpread = time.Second, 4 * time.Second
	// unreadLimit is the least time for which a leaf is renewed although nobody reads it.
	unreadLimit = 7 * 24 * time.Hour
)

// Leaf is a certificate with its key. It never changes.
type Leaf struct {
	ID              ca.ID
	CertPEM, KeyPEM string // CertPEM has the intermediates too
	TLS             *tls.Certificate
	Index           uint64
	Received        time.Time // from a server; zero if it was loaded from disk

	rootID string
	token  string // of the signing request
}

func newLeaf(chain, key, rootID, token string) (*Leaf, error) {
	pair, err := tls.X509KeyPair([]byte(chain), []byte(key))
	if err != nil {
		return nil, err
	}
	id, err := ca.IDOf(pair.Leaf)
	return &Leaf{ID: id, CertPEM: chain, KeyPEM: key, TLS: &pair, rootID: rootID, token: token}, err
}

func (l *Leaf) lifetime() time.Duration { return max(l.TLS.Leaf.NotAfter.Sub(l.TLS.Leaf.NotBefore), 0) }

// renewalTime returns a moment between 50 and 60 percent of the lifetime.
func (l *Leaf) renewalTime() time.Time {
	return ca.HalfLife(l.TLS.Leaf).Add(rand.N(l.lifetime()/10 + 1))
}

func (l *Leaf) issuedTo(token string) bool {
	return subtle.ConstantTimeCompare([]byte(l.token), []byte(token)) == 1
}

// entry is the leaf of one identity, with its readers. Manager.mu guards it.
type entry struct {
	source[Leaf]
	id       ca.ID
	due      time.Time // of the next attempt
	demanded bool      // the next attempt begins at once
	trying   []string  // tokens of the attempt in progress; nil between attempts
	denied   bool      // the servers have refused all tokens since the last success

	readers   map[string]int // waiting ones, by token
	lastToken *string        // of the latest reader
	lastRead  time.Time
}

func (e *entry) name() string { return e.id.Service + e.id.Agent }

func (e *entry) kind() string {
	if e.id.Agent != "" {
		return ca.KindAgent
	}
	return ca.KindService
}

// read registers a reader until done is called.
func (e *entry) read(token string) (done func()) {
	if e.denied && !slices.Contains(e.tokens(), token) {
		e.demand(token)
	}
	if e.fromFuture() {
		e.wakeUp()
	}
	e.readers[token]++
	e.lastToken, e.lastRead = &token, time.Now()
	return func() {
		if e.readers[token]--; e.readers[token] == 0 {
			delete(e.readers, token)
		}
		if e.lastRead = time.Now(); e.abandoned() {
			e.wakeUp()
		}
	}
}

// demand asks for an attempt with a token, and returns the number of that attempt.
func (e *entry) demand(token string) int {
	if slices.Contains(e.trying, token) {
		return e.attempts + 1
	}
	e.demanded = true
	e.wakeUp()
	if e.trying != nil {
		return e.attempts + 2
	}
	return e.attempts + 1
}

func (e *entry) renewSoon() {
	e.due = time.Now().Add(rotationDelay + rand.N(rotationSpread))
	e.wakeUp()
}

// tokens returns the tokens to try, so that one revoked token does not end the renewal for
// other readers.
func (e *entry) tokens() []string {
	var list []string
	add := func(token string) {
		if !slices.Contains(list, token) {
			list = append(list, token)
		}
	}
	if e.lastToken != nil {
		add(*e.lastToken)
	}
	if e.value != nil {
		add(e.value.token)
	}
	for token := range e.readers {
		add(token)
	}
	return list
}

func (e *entry) wanted() bool { return e.id.Agent != "" || len(e.readers) > 0 }

// abandoned reports whether the entry is of no more use. A leaf stays until a renewal was
// answered: with a wrong clock, it would only seem to be unread.
func (e *entry) abandoned() bool {
	switch {
	case e.wanted():
		return false
	case e.value == nil:
		return true
	case e.denied: // such as after the end of a job and its token
		return time.Since(e.lastRead) > e.value.lifetime()/2
	}
	return e.attempts > 0 && e.err == nil && e.value.TLS.Leaf.NotBefore.Sub(e.lastRead) > max(unreadLimit, e.value.lifetime())
}
