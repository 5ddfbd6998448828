package leaf

import (
	"crypto/subtle"
	"crypto/tls"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"consul.internal/model/ca"
)

const (
	// After a root rotation, a leaf is renewed after rotationDelay, which lets the new root reach
	// its peers, plus a jitter of up to rotationSpread. In large clusters the servers' rate limit
	// spreads the renewals further.
	rotationDelay, rotationSpread = time.Second, 4 * time.Second
	// unreadLimit is the minimum time that a leaf keeps being renewed after its last read.
	unreadLimit = 7 * 24 * time.Hour
)

// Leaf is a leaf certificate and its private key. It is immutable.
type Leaf struct {
	ID              ca.ID
	CertPEM, KeyPEM string // CertPEM includes the intermediates
	TLS             *tls.Certificate
	Index           uint64
	Received        time.Time // when the leaf arrived from a server; zero if loaded from disk

	rootID string
	token  string // ACL token used for the signing request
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

// renewalTime returns a random time between 50% and 60% of the way through the leaf's lifetime.
func (l *Leaf) renewalTime() time.Time {
	return ca.HalfLife(l.TLS.Leaf).Add(rand.N(l.lifetime()/10 + 1))
}

func (l *Leaf) issuedTo(token string) bool {
	return subtle.ConstantTimeCompare([]byte(l.token), []byte(token)) == 1
}

// entry tracks the leaf, renewal state and readers for one identity. It is guarded by Manager.mu.
type entry struct {
	source[Leaf]
	id       ca.ID
	due      time.Time // time of the next renewal attempt
	demanded bool      // start the next attempt immediately
	trying   []string  // tokens of the attempt in progress; nil between attempts
	denied   bool      // the servers have refused all tokens since the last success

	readers   map[string]int // number of waiting readers per token
	lastToken *string        // the most recent reader's token
	lastRead  time.Time

	grants map[string]*grant // by the SHA-256 of the token
	// unrecorded is true if the leaf was saved by release 0.2.0, which did not record the tokens that used it. Until the next
	// renewal, any token may use the leaf unless the servers refuse that token.
	unrecorded bool
	saving     sync.Mutex // serializes writes of the leaf's file; acquired before Manager.mu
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
		e.readers[token]--
		if e.readers[token] == 0 {
			delete(e.readers, token)
		}
		e.lastRead = time.Now()
		if e.abandoned() {
			e.wakeUp()
		}
	}
}

// demand requests a renewal attempt that uses token and returns that attempt's sequence number.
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

// tokens returns the distinct tokens to try for a renewal, so that one reader's revoked token
// does not block renewal for the other readers.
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

// abandoned reports whether the entry is no longer needed. A leaf can count as unused only after a server has answered a renewal,
// because a wrong local clock could make the last read seem long ago.
func (e *entry) abandoned() bool {
	switch {
	case e.wanted():
		return false
	case e.value == nil:
		return true
	case e.denied: // for example, a job has finished and its token was deleted
		return time.Since(e.lastRead) > e.value.lifetime()/2
	}
	return e.attempts > 0 && e.err == nil && e.value.TLS.Leaf.NotBefore.Sub(e.lastRead) > max(unreadLimit, e.value.lifetime())
}
