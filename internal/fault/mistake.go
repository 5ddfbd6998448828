package fault

import (
	"errors"
	"io/fs"
	"slices"
)

// mistake marks an error without changing its message.
type mistake struct{ error }

func (m mistake) Unwrap() error { return m.error }

// Mistake marks err as a mistake in a program's configuration: another start fails in the same way until somebody corrects it.
// It returns nil if err is nil.
func Mistake(err error) error {
	if err == nil {
		return nil
	}
	return mistake{err}
}

// MistakeIfRead is Mistake for an error about files that the configuration names. A file that cannot be opened or read is no
// mistake, because a mount or another program may still provide it.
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
