package fault

import (
	"errors"
	"io/fs"
	"slices"
)

// mistake marks an error as a configuration mistake without changing its message.
type mistake struct{ error }

func (m mistake) Unwrap() error { return m.error }

// Mistake marks err as a configuration mistake, which means that restarting the program will not help. It returns nil if err is
// nil.
func Mistake(err error) error {
	if err == nil {
		return nil
	}
	return mistake{err}
}

// MistakeIfRead is like Mistake, for errors about files named in the configuration. If err reports only that files could not be
// opened or read, it is returned unmarked, because a mount or another program may still provide the files.
func MistakeIfRead(err error) error {
	wrong := slices.ContainsFunc(Split(err), func(part error) bool {
		_, unread := errors.AsType[*fs.PathError](part)
		return !unread
	})
	if wrong {
		return Mistake(err)
	}
	return err
}

// IsMistake reports whether err, or one of the errors in it, was marked by Mistake.
func IsMistake(err error) bool {
	_, ok := errors.AsType[mistake](err)
	return ok
}
