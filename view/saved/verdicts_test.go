package saved

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/durable"
	"consul.internal/steer"
)

func TestVerdictsRepeatFailedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "missing", "lost")
		s := ReadVerdicts(path, zap.NewNop())
		go s.Run(t.Context())
		s.Put("ams", steer.Verdict{Lost: true, LastCurrent: time.Now()})
		synctest.Wait()
		if err := os.Mkdir(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * durable.RetryPause)
		if !ReadVerdicts(path, zap.NewNop()).Get("ams").Lost {
			t.Error("the file lacks the verdict after its directory has become writable")
		}
	})
}
