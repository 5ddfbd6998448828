package daemon_test

import (
	"io/fs"
	"os"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"consul.internal/configs"
	"consul.internal/daemon"
	"consul.internal/test/harness"
)

func TestOpenDataDirIsClosed(t *testing.T) {
	for name, c := range map[string]struct {
		mode, want fs.FileMode
		foreign    bool
		warnings   int
	}{
		"writable for all":     {mode: 0o777, want: 0o700, warnings: 1},
		"writable for a group": {mode: 0o770, want: 0o700, warnings: 1},
		"only readable":        {mode: 0o755, want: 0o755},
		"sticky":               {mode: fs.ModeSticky | 0o777, want: fs.ModeSticky | 0o777, warnings: 1},
		"of another user":      {mode: 0o777, want: 0o777, foreign: true, warnings: 1},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if c.foreign {
				if err := os.Chown(dir, 4242, -1); err != nil {
					harness.Unavailable(t, "a directory of another user needs root: %v", err)
				}
			}
			harness.Must(t, os.Chmod(dir, c.mode))
			settings, _, err := configs.Load([]string{"-server", "-bind=127.0.0.1", "-data-dir=" + dir}, configs.SystemHost())
			harness.Must(t, err)
			core, logs := observer.New(zap.WarnLevel)
			harness.Good(daemon.New(settings, daemon.Options{Logger: zap.New(core)}))(t)
			mode, warned := harness.Good(os.Stat(dir))(t).Mode()&^fs.ModeDir, logs.FilterFieldKey("mode").All()
			if mode != c.want || len(warned) != c.warnings {
				t.Errorf("the start left mode %v and warned %v, want %v and %d warnings", mode, warned, c.want, c.warnings)
			}
		})
	}
}
