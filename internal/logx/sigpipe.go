package logx

import (
	"os"
	"os/signal"
	"syscall"
)

// SurviveClosedOutput keeps the process running after the reader of its standard output or error has ended, as when journald is
// stopped. Writes then fail with EPIPE. Go would otherwise end the process by SIGPIPE, which systemd counts as a success.
//
// Long-running commands call it before their first output. A command that only prints does not, so that it ends with its reader.
// The effect lasts until the process exits, so that the last message cannot replace the exit code.
func SurviveClosedOutput() {
	// Nothing needs to read the channel. signal.Ignore would not do, because child processes inherit an ignored signal.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
}
