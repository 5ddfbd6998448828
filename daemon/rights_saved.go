package daemon

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"consul.internal/acl"
	"consul.internal/internal/durable"
)

// savedRights keeps the rights of a server's DNS token on disk if only the primary datacenter knows the
// token. The server can then answer after a restart while the primary is down, as it did before. It
// is guarded by views.rights.
type savedRights struct {
	path    string
	primary *acl.Resolver
	last    *acl.Resolved // the reply that was saved last
	written []byte
}

// rightsFile is the content of the file. It does not have the token's secret.
type rightsFile struct {
	Owner    string // see tokenOwner
	Resolved *acl.Resolved
}

// loadRights gives the resolver the saved rights of the DNS token, for use while the primary is down.
// It returns nil if there is nothing to keep.
func (d *Daemon) loadRights(primary *acl.Resolver) *savedRights {
	if primary == nil || d.viewsDir() == "" || d.settings.ACL.TokenReplication {
		return nil
	}
	s := &savedRights{path: filepath.Join(d.viewsDir(), "rights"), primary: primary}
	var f rightsFile
	var err error
	if s.written, err = os.ReadFile(s.path); err == nil {
		err = json.Unmarshal(s.written, &f)
	}
	if secret := d.tokens.DNS(); err == nil && f.Resolved != nil && f.Owner == d.tokenOwner(secret) {
		err = primary.Remember(secret, f.Resolved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.log.Warn("could not read the saved rights of the DNS token; DNS waits for the primary datacenter", zap.String("file", s.path), zap.Error(err))
	}
	return s
}

// saveRights brings the file up to date after the DNS token has been resolved or refused.
func (d *Daemon) saveRights(secret string) {
	s := d.views.savedRights
	if s == nil {
		return
	}
	now := s.primary.Cached(secret)
	if now == s.last && now != nil {
		return
	}
	s.last = now
	data, err := json.Marshal(rightsFile{d.tokenOwner(secret), now})
	if err == nil && !bytes.Equal(data, s.written) {
		s.written = data
		err = errors.Join(durable.MkdirAll(filepath.Dir(s.path)), durable.WriteFile(s.path, data))
	}
	if err != nil {
		d.log.Warn("could not save the rights of the DNS token; check the disk", zap.String("file", s.path), zap.Error(err))
	}
}
