package agentunit

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"consul.internal/configs"
)

// Unreadable is a file or directory that the agent needs, and that its user cannot read.
type Unreadable struct {
	Path string
	User *User
}

func (e Unreadable) Error() string {
	return fmt.Sprintf("the agent's user %s cannot read %s, so the agent would neither reload nor start", e.User.Name, e.Path)
}

// Unreadable returns the files of s that u cannot read, or the directories that block u's access to them.
// Only root can act as another user, so the result is empty for other callers. It is also empty for a nil u.
func (u *User) Unreadable(s *configs.Settings) (all []Unreadable) {
	if u == nil {
		return nil
	}
	paths := s.Files()
	targets := make([]string, len(paths))
	for i, path := range paths {
		targets[i], _ = filepath.EvalSymlinks(path) // a missing file is not reported here
	}
	u.act(func() {
		for i, path := range paths {
			found := Unreadable{cmp.Or(obstacle(targets[i]), obstacle(path)), u}
			if found.Path != "" && !slices.Contains(all, found) {
				all = append(all, found)
			}
		}
	})
	return all
}

// obstacle returns the file or directory whose permissions forbid reading path, or "".
func obstacle(path string) string {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err == nil {
		_ = f.Close() // nothing was written
	}
	if !errors.Is(err, fs.ErrPermission) {
		return ""
	}
	for {
		if _, err := os.Lstat(path); err == nil || path == filepath.Dir(path) {
			return path
		}
		path = filepath.Dir(path)
	}
}
