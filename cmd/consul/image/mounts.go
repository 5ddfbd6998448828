package image

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"consul.internal/configs"
)

// User is the account that the agent runs as. It is not root by default, so the agent cannot take over a mount as the official
// image does.
type User struct {
	UID, GID int
	MayWrite func(dir string) error
}

// CurrentUser returns the user of this process.
func CurrentUser() User {
	const writeAndSearch = 0o3
	return User{UID: os.Getuid(), GID: os.Getgid(), MayWrite: func(dir string) error { return syscall.Access(dir, writeAndSearch) }}
}

// CheckMounts returns an error if the user cannot write to the data directory. The directory for backups causes only a warning,
// because the agent works without it.
func (u User) CheckMounts(s *configs.Settings) (warnings []string, err error) {
	if s.Snapshots.Interval != 0 {
		if err := u.checkDir(s.Snapshots.Path); err != nil {
			warnings = append(warnings, "backups will fail: "+err.Error())
		}
	}
	return warnings, u.checkDir(s.Paths.DataDir)
}

// checkDir returns an error if the user may not write to dir, or may not create it.
func (u User) checkDir(dir string) error {
	if dir == "" {
		return nil
	}
	existing := dir
	err := u.MayWrite(existing)
	for errors.Is(err, fs.ErrNotExist) && existing != filepath.Dir(existing) {
		existing = filepath.Dir(existing)
		err = u.MayWrite(existing)
	}
	switch {
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%s is read-only: mount a volume there without \"ro\", and %s", dir, u.chown())
	case !errors.Is(err, fs.ErrPermission):
		return nil // the component that uses the directory reports other errors
	case existing != dir:
		return fmt.Errorf("user %d cannot create %s: use a path below /consul, or mount a volume there and %s", u.UID, dir, u.chown())
	}
	return fmt.Errorf("user %d cannot write to %s: %s", u.UID, dir, u.chown())
}

// Explain adds the remedy to a file permission error.
func (u User) Explain(err error) error {
	if denied, ok := errors.AsType[*fs.PathError](err); ok && errors.Is(denied, fs.ErrPermission) {
		return fmt.Errorf("%w\nuser %d has no access to %s: %s", err, u.UID, denied.Path, u.chown())
	}
	return err
}

func (u User) chown() string {
	return fmt.Sprintf(`run "sudo chown -R %d:%d SOURCE" on the host, where SOURCE is the mount's source in "docker inspect"`, u.UID, u.GID)
}
