package rights

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"consul.internal/acl"
	"consul.internal/agent/tokens"
	"consul.internal/internal/durable"
	"consul.internal/steer"
	"consul.internal/view"
	"go.uber.org/zap"
)

// Store stores on disk the permissions of a server's DNS token. It is used for tokens that only the primary datacenter can resolve.
// If the server restarts while the primary is unreachable, it answers DNS with the saved permissions.
//
// Those answers are marked as stale, because health data is then out of date: the server cannot verify the agents' tokens either,
// and rejects their check updates.
type Store struct {
	path    string
	primary *acl.Resolver
	log     *zap.Logger
	opened  time.Time
	inUse   atomic.Bool

	// Filter.mu guards the rest.
	file    rightsFile
	written []byte
}

// rightsFile is the on-disk form of the DNS token's permissions. It does not contain the token's secret.
type rightsFile struct {
	Owner    string          // identifies the token; from tokens.Owner
	Resolved *acl.Resolution // nil if the primary has refused the token
}

// Load reads the saved permissions from dir. It returns nil if this server does not save permissions: dir is empty, there is no
// primary datacenter to ask, or the ACL down policy forbids using expired entries.
func Load(dir string, primary *acl.Resolver, log *zap.Logger) *Store {
	if primary == nil || dir == "" || !primary.UsesExpired() {
		return nil
	}
	s := &Store{path: filepath.Join(dir, "rights"), primary: primary, log: log, opened: time.Now()}
	var err error
	if s.written, err = os.ReadFile(s.path); err == nil {
		err = json.Unmarshal(s.written, &s.file)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.file = rightsFile{}
		log.Warn("could not read the saved rights of the DNS token; DNS waits for the primary datacenter",
			zap.String("file", s.path), zap.Error(err))
	}
	return s
}

// Aging wraps state, a function that reports the age of the server's DNS answers. While the saved permissions are in use, the
// wrapper raises the age so that the answers count as stale. s may be nil.
func (s *Store) Aging(state func() time.Duration) func() time.Duration {
	if s == nil {
		return state
	}
	return func() time.Duration {
		if !s.inUse.Load() {
			return state()
		}
		return max(state(), 2*steer.StaleAfter+time.Since(s.opened))
	}
}

// fallBack returns the filter to use, given the filter and error from resolving the DNS token. If the token could not be checked,
// fallBack substitutes the saved permissions, if any. Otherwise it updates the file and returns filter and err unchanged. The
// caller holds Filter.mu.
func (s *Store) fallBack(a Authorizer, secret string, filter view.Filter, err error) (view.Filter, error) {
	if s == nil {
		return filter, err
	}
	owner := tokens.Owner(secret)
	if err != nil && !view.Refused(err) {
		if s.file.Owner != owner || s.file.Resolved == nil {
			return filter, err
		}
		s.inUse.Store(true)
		return a.FilterOf(s.file.Resolved)
	}
	s.inUse.Store(false)
	if now := (rightsFile{owner, s.primary.Cached(secret)}); now != s.file {
		s.file = now
		if err := s.write(); err != nil {
			s.log.Warn("could not save the rights of the DNS token; check the disk", zap.String("file", s.path), zap.Error(err))
		}
	}
	return filter, err
}

func (s *Store) write() error {
	data, err := json.Marshal(s.file)
	if err != nil || bytes.Equal(data, s.written) {
		return err
	}
	s.written = data
	return errors.Join(durable.MkdirAll(filepath.Dir(s.path)), durable.WriteFile(s.path, data))
}
