package daemon

import (
	"fmt"
	"os"

	"go.uber.org/zap"

	"consul.internal/internal/durable"
)

// protectDir closes a directory in which other users could replace the agent's files, or warns if it may not. key is the directory's
// setting. A directory that others can only list stays as it is, because the files in it are private.
func protectDir(key, dir string, log *zap.Logger) {
	info, err := os.Stat(dir)
	if err != nil || !info.IsDir() || info.Mode().Perm()&0o022 == 0 {
		return // the agent creates a missing directory, and reports a broken one
	}
	log = log.With(zap.String(key, dir), zap.String("mode", fmt.Sprintf("%04o", info.Mode().Perm())))
	f, err := os.Open(dir)
	if err == nil {
		defer func() { _ = f.Close() }() // opened read-only
		err = durable.MakePrivate(f, os.Geteuid())
	}
	if err != nil {
		log.Warn("other users can replace the agent's files; use a directory with mode 0700 that the agent's user owns", zap.Error(err))
		return
	}
	log.Warn("other users could replace the agent's files, so the agent has closed the directory to them")
}
