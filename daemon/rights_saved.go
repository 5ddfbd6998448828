package daemon

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/acl"
	"consul.internal/internal/durable"
	"consul.internal/steer"
	"consul.internal/view"
)

// savedRights keeps the rights of a server's DNS token on disk if only the primary datacenter knows the
// token. After a restart without the primary, the server answers with them. It marks those answers as
// stale, because it cannot check the tokens of the agents either, and so refuses the results of their checks.
type savedRights struct {
	path    string
	primary *acl.Resolver
	opened  time.Time
	inUse   atomic.Bool

	// views.rights guards the rest.
	file    rightsFile
	written []byte
}

// rightsFile is the content of the file. It does not have the token's secret.
type rightsFile struct {
	Owner    string        // see tokenOwner
	Resolved *acl.Resolved // nil if the primary has refused the token
}

// loadRights reads the file. It returns nil if this server keeps no rights.
func (d *Daemon) loadRights(primary *acl.Resolver) *savedRights {
	if primary == nil || d.viewsDir() == "" || !primary.UsesExpired() {
		return nil
	}
	s := &savedRights{path: filepath.Join(d.viewsDir(), "rights"), primary: primary, opened: time.Now()}
	var err error
	if s.written, err = os.ReadFile(s.path); err == nil {
		err = json.Unmarshal(s.written, &s.file)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.file = rightsFile{}
		d.log.Warn("could not read the saved rights of the DNS token; DNS waits for the primary datacenter",
			zap.String("file", s.path), zap.Error(err))
	}
	return s
}

// age returns how old the server's own answers are for the sake of their rights; 0 unless the saved ones are in use.
func (s *savedRights) age() time.Duration {
	if s == nil || !s.inUse.Load() {
		return 0
	}
	return 2*steer.StaleAfter + time.Since(s.opened)
}

// withSavedRights takes the outcome of resolving the DNS token. It returns the saved rights in its place if the
// token could not be checked, and otherwise brings the file up to date. The caller holds views.rights.
func (d *Daemon) withSavedRights(secret string, filter view.Filter, err error) (view.Filter, error) {
	s := d.views.savedRights
	if s == nil {
		return filter, err
	}
	owner := d.tokenOwner(secret)
	if err != nil && !view.Refused(err) {
		if s.file.Owner != owner || s.file.Resolved == nil {
			return filter, err
		}
		s.inUse.Store(true)
		return d.srv.FilterOf(s.file.Resolved)
	}
	s.inUse.Store(false)
	if now := (rightsFile{owner, s.primary.Cached(secret)}); now != s.file {
		s.file = now
		if err := s.write(); err != nil {
			d.log.Warn("could not save the rights of the DNS token; check the disk", zap.String("file", s.path), zap.Error(err))
		}
	}
	return filter, err
}

func (s *savedRights) write() error {
	data, err := json.Marshal(s.file)
	if err != nil || bytes.Equal(data, s.written) {
		return err
	}
	s.written = data
	return errors.Join(durable.MkdirAll(filepath.Dir(s.path)), durable.WriteFile(s.path, data))
}
