package lab

import (
	"bytes"
	"fmt"
	"os"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"consul.internal/test/harness"
)

// LogVariable is the environment variable that names a file. All agents then append their debug logs to it.
const LogVariable = "LAB_LOG"

// sharedLog has what all agents of a test have logged, with the fake time since its start. A failed test prints it.
type sharedLog struct {
	zapcore.Core
	text bytes.Buffer
}

func newSharedLog(t *testing.T) *sharedLog {
	began, format := time.Now(), zap.NewDevelopmentEncoderConfig()
	format.EncodeCaller = nil
	format.EncodeTime = func(at time.Time, out zapcore.PrimitiveArrayEncoder) {
		out.AppendString(fmt.Sprintf("%9.3f", at.Sub(began).Seconds()))
	}
	l := new(sharedLog)
	l.Core = zapcore.NewCore(zapcore.NewConsoleEncoder(format), zapcore.Lock(zapcore.AddSync(&l.text)), zap.InfoLevel)
	if path := os.Getenv(LogVariable); path != "" {
		f := harness.Good(os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))(t)
		t.Cleanup(func() { harness.Must(t, f.Close()) })
		fmt.Fprintf(f, "==== %s\n", t.Name())
		l.Core = zapcore.NewTee(l.Core, zapcore.NewCore(zapcore.NewConsoleEncoder(format), f, zap.DebugLevel))
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the agents logged this (%s=/absolute/path adds the debug level):\n%s", LogVariable, l.text.Bytes())
		}
	})
	return l
}

// end marks where the test's own steps end.
func (l *sharedLog) end() { zap.New(l).Named("lab").Info("the test has ended, and all agents close") }
