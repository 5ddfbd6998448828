package lock

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/logx"
)

const (
	// childGrace is the delay between sending the child SIGTERM and SIGKILL, as in Consul.
	childGrace = 5 * time.Second
	// lockRetries is the default of -monitor-retry, as in Consul. Retries are a second
	// apart.
	lockRetries   = 3
	lockRetryTime = time.Second
	// childFailed is the exit code if the child cannot start, or fails while -child-exit-code is set.
	childFailed = 2
	// lockHeld is added to the child's environment.
	lockHeld = "CONSUL_LOCK_HELD=true"
)

// locker is one run of the lock command.
type locker struct {
	*command.Command
	limit, retries              int
	name                        string
	timeout, try                time.Duration
	shell, verbose, stdin, code bool
}

func lockCommand(a *command.App) *command.Command {
	c := a.New("consul lock [options] prefix child...", "Runs a program while holding a lock",
		`Waits for a lock below the prefix and runs a program while holding it, so that the
program runs on one machine at a time, or with -n on that many. If the lock is lost,
the program gets SIGTERM and after 5 seconds SIGKILL. If this command is suspended or
killed, so is the program.

    $ consul lock service/backup/leader ./backup.sh
    $ consul lock -n=3 service/workers ./work.sh`).WithClient(true)
	l := &locker{Command: c}
	c.Flags.IntVar(&l.limit, "n", 1, "Number of simultaneous holders of the lock. Must be the same for all users of the prefix.")
	c.Flags.StringVar(&l.name, "name", "", "Name of the session. Default: derived from the program and the prefix.")
	c.Flags.IntVar(&l.retries, "monitor-retry", lockRetries,
		"Number of times to retry after a server error, one second apart, before the lock is considered lost.")
	c.Flags.BoolVar(&l.shell, "shell", true, "Run the program in a shell: $SHELL, or /bin/sh.")
	c.Flags.DurationVar(&l.timeout, "timeout", 0, "How long to wait for the lock, such as 30s. 0 waits forever.")
	c.Flags.DurationVar(&l.try, "try", 0, "Deprecated alias for -timeout.")
	c.Exclusive("timeout", "try")
	c.Flags.BoolVar(&l.verbose, "verbose", false, "Print the state of the lock.")
	c.Flags.BoolVar(&l.stdin, "pass-stdin", false, "Let the program read standard input.")
	c.Flags.BoolVar(&l.code, "child-exit-code", false, "Exit with 2 if the program fails. Otherwise its exit code is ignored.")
	c.Verbatim = command.AllVerbatim
	c.Do = func(args []string) error {
		switch {
		case len(args) < 2:
			return c.UsageError("Key prefix and child command must be specified")
		case l.limit <= 0:
			return command.Failure("Lock holder limit must be positive: set -n to 1 or more")
		case l.timeout < 0 || l.try < 0:
			return command.Failure("-timeout and -try must not be negative; 0 waits for the lock without a limit")
		case l.retries < 0:
			return command.Failure("-monitor-retry must not be negative")
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		logx.SurviveClosedOutput()
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT)
		defer stop()
		return command.Exit(l.run(ctx, client, strings.Trim(args[0], "/"), args[1:]))
	}
	return c
}

// heldLock is a lock or a semaphore.
type heldLock struct {
	what    string
	acquire func(stop <-chan struct{}) (lost <-chan struct{}, err error)
	release func() error
	destroy func() error
	inUse   error
}

// session creates the session that holds the lock, and renews it until end is called.
func (l *locker) session(client *api.Client, prefix string, args []string) (id string, end func(), err error) {
	name := l.name
	if name == "" {
		name = fmt.Sprintf("Consul lock for '%s' at '%s'", strings.Join(args, " "), prefix)
	}
	id, _, err = client.Session().Create(&api.SessionEntry{Name: name, TTL: api.DefaultLockSessionTTL}, l.Write())
	if err != nil {
		return "", nil, err
	}
	var wg sync.WaitGroup
	done := make(chan struct{})
	ctx, cancel := context.WithCancel(context.Background())
	wg.Go(func() { // errors are ignored: acquire reports a lost lock
		_ = client.Session().RenewPeriodic(api.DefaultLockSessionTTL, id, l.Write().WithContext(ctx), done)
	})
	return id, func() {
		close(done)
		late := time.AfterFunc(childGrace, cancel) // an agent that hangs must not block the command
		wg.Wait()
		late.Stop()
		cancel()
	}, nil
}

// lock returns the lock, or the semaphore if -n is above 1.
func (l *locker) lock(client *api.Client, prefix, session string) (*heldLock, error) {
	wait := max(l.timeout, l.try)
	key := path.Join(prefix, api.DefaultSemaphoreKey)
	if l.limit == 1 {
		lock, err := client.LockOpts(&api.LockOptions{
			Key: key, Session: session, LockTryOnce: wait > 0, LockWaitTime: wait,
			MonitorRetries: l.retries, MonitorRetryTime: lockRetryTime,
		})
		if err != nil {
			return nil, err
		}
		return &heldLock{"lock at " + key, lock.Lock, lock.Unlock, lock.Destroy, api.ErrLockInUse}, nil
	}
	s, err := client.SemaphoreOpts(&api.SemaphoreOptions{
		Prefix: prefix, Limit: l.limit, Session: session, SemaphoreTryOnce: wait > 0,
		SemaphoreWaitTime: wait, MonitorRetries: l.retries, MonitorRetryTime: lockRetryTime,
	})
	if err != nil {
		return nil, err
	}
	return &heldLock{fmt.Sprintf("semaphore at %s, limit %d", prefix, l.limit), s.Acquire, s.Release, s.Destroy, api.ErrSemaphoreInUse}, nil
}

// run holds the lock while the program runs, and returns the exit code. It prints errors immediately instead of returning them,
// because the cleanup that follows may block or fail too.
func (l *locker) run(ctx context.Context, client *api.Client, prefix string, args []string) int {
	session, end, err := l.session(client, prefix, args)
	if err != nil {
		l.Fail("Lock acquisition failed: failed to create session: %s", err)
		return 1
	}
	defer end()
	h, err := l.lock(client, prefix, session)
	if err != nil {
		l.Fail("Lock setup failed: prefix %q: %s", prefix, err)
		return 1
	}
	l.verbosef("Attempting acquisition of %s", h.what)
	lost, err := h.acquire(ctx.Done())
	switch {
	case err != nil:
		l.Fail("Lock acquisition failed: %s", err)
		return 1
	case lost == nil && ctx.Err() != nil:
		l.verbosef("Interrupted while waiting for the lock")
		return 1
	case lost == nil:
		l.Fail("Timed out while waiting for the lock, so the program was not started: try again, or raise -timeout")
		return 1
	}
	l.verbosef("Lock acquired")
	code := l.runProgram(ctx, lost, args, func() bool { return l.alive(client, session) })
	if !l.unlock(h) && code == 0 {
		return 1
	}
	return code
}

// unlock releases the lock, and deletes its key if nobody else uses it. It returns false
// if that failed.
func (l *locker) unlock(h *heldLock) bool {
	if err := h.release(); err != nil {
		l.Fail("Lock release failed: %s", err)
		return false
	}
	switch err := h.destroy(); {
	case errors.Is(err, h.inUse):
		l.verbosef("The lock is used by others, its key is kept")
	case err != nil:
		l.Fail("The lock was released, but its key could not be deleted: %s", err)
		return false
	}
	return true
}

func (l *locker) verbosef(format string, args ...any) {
	if l.verbose {
		l.Say(format, args...)
	}
}
