package archiver

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/client/watch"
)

const (
	// fileArgument is replaced by the path of the archive in Config.Args.
	fileArgument = "{}"
	// minCopyTime and maxCopyTime clamp the copy command's timeout, which otherwise equals the backup interval.
	minCopyTime, maxCopyTime = 10 * time.Second, time.Hour
	// maxOutput is the number of bytes at the end of the command's output that are logged.
	maxOutput = 2048
)

// copy runs the configured copy command on an archive. The command's output may contain secrets, so it is logged but not included
// in the error.
func (a *Archiver) copy(ctx context.Context, file string) error {
	if len(a.cfg.Args) == 0 {
		return nil
	}
	bounded, cancel := context.WithTimeout(ctx, a.copyLimit)
	defer cancel()
	var out tail
	cmd := watch.Command(bounded, withFile(a.cfg.Args, file))
	cmd.Stdout, cmd.Stderr = &out, &out
	err := cmd.Run()
	switch {
	case err == nil, errors.Is(err, exec.ErrWaitDelay): // a background child may keep the output open
		return nil
	case ctx.Err() != nil:
		err = errors.New("it was killed because the agent is shutting down")
	case bounded.Err() != nil:
		err = fmt.Errorf("it was killed after %s", a.copyLimit)
	}
	a.deps.Log.Error("snapshots.command did not copy an archive; try it by hand as the agent's user",
		zap.String("file", file), zap.Error(err), zap.String("output", strings.TrimSpace(string(out))))
	return fmt.Errorf("snapshots.command did not copy %s: %w", file, err)
}

// withFile returns a copy of args in which file replaces the placeholder fileArgument. If args has no placeholder, file is
// appended.
func withFile(args []string, file string) []string {
	args = slices.Clone(args)
	if !slices.Contains(args, fileArgument) {
		return append(args, file)
	}
	for i, arg := range args {
		if arg == fileArgument {
			args[i] = file
		}
	}
	return args
}

// tail keeps the last maxOutput bytes that are written to it.
type tail []byte

func (t *tail) Write(p []byte) (int, error) {
	*t = append(*t, p...)
	*t = slices.Delete(*t, 0, max(len(*t)-maxOutput, 0))
	return len(p), nil
}
