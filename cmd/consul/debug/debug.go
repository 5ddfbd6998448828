package debug

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/logx"
)

// targets are the values of -capture.
var targets = []string{"metrics", "logs", "pprof", "host", "agent", "members"}

const (
	targetMetrics = "metrics"
	targetLogs    = "logs"
	targetPprof   = "pprof"
	targetHost    = "host"
	targetAgent   = "agent"
	targetMembers = "members"
	targetCluster = "cluster" // older name of members

	// minDuration and minInterval are the lower limits for -duration and -interval.
	// Shorter recordings are of little use.
	minDuration = 10 * time.Second
	minInterval = 5 * time.Second
	// debugLevel is the level of the recorded log.
	debugLevel = "DEBUG"
	// debugTime is the timestamp layout for file names. It sorts chronologically and is valid on
	// all file systems.
	debugTime = "2006-01-02T15-04-05Z"
)

// bundle is one run of "consul debug".
type bundle struct {
	*command.Command
	duration, interval time.Duration
	capture            command.List
	output             string
	archive            bool
	limits             [2]time.Duration // minimum duration and interval

	client  *api.Client
	version string

	mu       sync.Mutex
	problems []string
}

// index is the content of index.json, the bundle's table of contents.
type index struct {
	AgentVersion string
	Interval     string
	Duration     string
	Targets      []string
	Errors       []string `json:",omitempty"`
}

func debugCommand(a *command.App) *command.Command { return Debug(a, minDuration, minInterval) }

// Debug returns the debug command with the given minimums for -duration and -interval, so that
// tests can lower them.
func Debug(a *command.App, duration, interval time.Duration) *command.Command {
	c := a.New("consul debug [options]", "Records data for debugging an agent",
		`Records data about an agent and its machine for some time, and saves it as an
archive in the working directory: configuration, members, metrics, the log at level
DEBUG and, if enable_debug is set, profiles. An interrupt ends the recording and
saves the data so far.

The archive omits tokens and keys but contains names, addresses and log lines. Check
it before you share it.

    $ consul debug -duration=1m -interval=15s
    $ consul debug -capture=agent -capture=logs -output=/tmp/problem`).WithClient(false)
	b := &bundle{Command: c, limits: [2]time.Duration{duration, interval}}
	c.Flags.DurationVar(&b.duration, "duration", 2*time.Minute, "Duration of the recording, at least 10s.")
	c.Flags.DurationVar(&b.interval, "interval", 30*time.Second, "Time between two memory profiles, at least 5s.")
	c.Flags.Var(&b.capture, "capture", "What to record: "+strings.Join(targets, ", ")+". May be repeated. Default: all.")
	c.Flags.StringVar(&b.output, "output", "",
		"Path of the archive, without .tar.gz. Default: consul-debug-<time> in the working directory.")
	c.Flags.BoolVar(&b.archive, "archive", true, "Write a .tar.gz archive instead of a directory.")
	c.Do = func(args []string) error {
		if err := command.NoArguments(args); err != nil {
			return err
		}
		logx.SurviveClosedOutput()
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		return b.record(ctx)
	}
	return c
}

// prepare validates the flags and sets their defaults.
func (b *bundle) prepare() error {
	switch {
	case b.duration < b.limits[0]:
		return fmt.Errorf("-duration must be at least %s", b.limits[0])
	case b.interval < b.limits[1]:
		return fmt.Errorf("-interval must be at least %s", b.limits[1])
	case b.duration < b.interval:
		return fmt.Errorf("-duration (%s) must not be shorter than -interval (%s)", b.duration, b.interval)
	}
	for i, t := range b.capture {
		if t == targetCluster {
			b.capture[i] = targetMembers
		} else if !slices.Contains(targets, t) {
			return fmt.Errorf("unknown capture target %q: it must be one of %s", t, strings.Join(targets, ", "))
		}
	}
	if len(b.capture) == 0 {
		b.capture = slices.Clone(targets)
	}
	if b.output == "" {
		b.output = "consul-debug-" + time.Now().UTC().Format(debugTime)
	}
	if b.archive {
		if _, err := os.Lstat(b.output + archiveExt); err == nil {
			return fmt.Errorf("the file %s exists already: remove it, or set another -output", b.output+archiveExt)
		}
	}
	return nil
}

// checkAgent reads the agent's version, and skips profiles if the agent does not offer
// them.
func (b *bundle) checkAgent() error {
	self, err := b.client.Agent().Self()
	if err != nil {
		return fmt.Errorf("error querying target agent: %w. Verify connectivity and agent address", err)
	}
	b.version, _ = self["Config"]["Version"].(string)
	if b.wants(targetPprof) && self["DebugConfig"]["EnableDebug"] != true {
		b.Fail("[WARN] Unable to capture pprof. Set enable_debug to true on target agent to enable profiling.")
		b.capture = slices.DeleteFunc(b.capture, func(t string) bool { return t == targetPprof })
	}
	return nil
}

func (b *bundle) wants(target string) bool { return slices.Contains(b.capture, target) }

// record writes the bundle.
func (b *bundle) record(ctx context.Context) error {
	var err error
	if b.client, err = b.Open(); err != nil {
		return err
	}
	if err := b.prepare(); err != nil {
		return command.Failure("Capture validation failed: %s", err)
	}
	if err := b.checkAgent(); err != nil {
		return command.Failure("Capture validation failed: %s", err)
	}
	if err := os.Mkdir(b.output, 0o700); err != nil { // other users must not read it
		return command.Failure("Capture validation failed: could not create the output directory: %s", err)
	}
	result := b.output
	if b.archive {
		result += archiveExt
	}
	b.Say("==> Starting debugger and capturing static information...")
	b.Say("     Agent Version: '%s'", b.version)
	b.Say("          Interval: '%s'", b.interval)
	b.Say("          Duration: '%s'", b.duration)
	b.Say("            Output: '%s'", result)
	b.Say("           Capture: '%s'", strings.Join(b.capture, ", "))
	b.captureStatic()
	b.captureDynamic(ctx)
	return b.finish(result)
}

// finish writes the index and the archive. It fails if a capture has failed.
func (b *bundle) finish(result string) error {
	b.save("index.json", index{
		AgentVersion: b.version, Interval: b.interval.String(), Duration: b.duration.String(), Targets: b.capture, Errors: b.problems,
	})
	if b.archive {
		if err := archiveDirectory(b.output); err != nil {
			return command.Failure("Archive creation failed: %s. The captured data is in %s", err, b.output)
		}
		b.Say("Saved debug archive: %s", result)
	} else {
		b.Say("Saved debug directory: %s", result)
	}
	if len(b.problems) > 0 {
		return command.Exit(1)
	}
	return nil
}

// recordError prints an error and adds it to the index. The recording continues.
func (b *bundle) recordError(what string, err error) {
	if err == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.problems = append(b.problems, fmt.Sprintf("%s: %s", what, err))
	b.Fail("Error capturing %s for the debug archive: %s", what, err)
}

// save writes v to a file as JSON.
func (b *bundle) save(name string, v any) {
	text, err := json.MarshalIndent(v, "", "    ")
	if err == nil {
		err = os.WriteFile(filepath.Join(b.output, name), append(text, '\n'), 0o600)
	}
	b.recordError(name, err)
}

func (b *bundle) captureStatic() {
	agent := b.client.Agent()
	if b.wants(targetAgent) {
		self, err := agent.Self()
		b.recordError(targetAgent, err)
		b.save("agent.json", self)
	}
	if b.wants(targetHost) {
		host, err := agent.Host()
		b.recordError(targetHost, err)
		b.save("host.json", host)
	}
	if b.wants(targetMembers) {
		lan, err := agent.Members(false)
		b.recordError(targetMembers, err)
		wan, err := agent.Members(true)
		b.recordError(targetMembers, err)
		b.save("members.json", append(wan, lan...))
	}
}

// captureDynamic records logs, metrics and profiles until -duration elapses or ctx is done.
func (b *bundle) captureDynamic(ctx context.Context) {
	if !b.wants(targetMetrics) && !b.wants(targetLogs) && !b.wants(targetPprof) {
		return
	}
	whole := ctx
	ctx, cancel := context.WithTimeout(whole, b.duration)
	defer cancel()
	var wg sync.WaitGroup
	if b.wants(targetLogs) {
		wg.Go(func() { b.recordError(targetLogs, b.logs(ctx)) })
	}
	if b.wants(targetMetrics) {
		wg.Go(func() {
			b.recordError(targetMetrics, b.stream(ctx, "metrics.json", func() (io.ReadCloser, error) { return b.metrics(whole, ctx) }))
		})
	}
	if b.wants(targetPprof) {
		// Shorten the CPU profile and the trace by a second, so that they finish before the deadline.
		wg.Go(func() {
			b.recordError("profile.prof", b.profile(ctx, "profile.prof", "profile", b.duration-time.Second))
		})
		wg.Go(func() { b.recordError("trace.out", b.profile(ctx, "trace.out", "trace", b.interval-time.Second)) })
	}
	b.captureIntervals(ctx)
	wg.Wait()
}

// captureIntervals saves memory and goroutine profiles once per interval.
func (b *bundle) captureIntervals(ctx context.Context) {
	tick := time.NewTicker(b.interval)
	defer tick.Stop()
	for n := 0; ; n++ {
		b.Say("==> Beginning capture interval %s (%d)", time.Now().UTC(), n)
		if b.wants(targetPprof) {
			b.recordError("profiles", b.snapshots(time.Now().UTC().Format(debugTime)))
		}
		b.Say("==> Capture successful %s (%d)", time.Now().UTC(), n)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// snapshots saves a memory and a goroutine profile.
func (b *bundle) snapshots(dir string) error {
	dir = filepath.Join(b.output, dir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	heap, err := b.client.Debug().Heap()
	if err != nil {
		return err
	}
	goroutines, err := b.client.Debug().Goroutine()
	if err != nil {
		return err
	}
	return errors.Join(os.WriteFile(filepath.Join(dir, "heap.prof"), heap, 0o600),
		os.WriteFile(filepath.Join(dir, "goroutine.prof"), goroutines, 0o600))
}

// profile has the agent record the named pprof profile for the given duration, and saves it to file.
func (b *bundle) profile(ctx context.Context, file, name string, over time.Duration) error {
	seconds := max(int(over/time.Second), 1)
	return b.stream(ctx, file, func() (io.ReadCloser, error) { return b.client.Debug().PProf(ctx, name, seconds) })
}

// stream copies the reader returned by open to file, until EOF or until ctx is done.
func (b *bundle) stream(ctx context.Context, file string, open func() (io.ReadCloser, error)) error {
	body, err := open()
	if err != nil {
		return unlessDone(ctx, err)
	}
	defer body.Close()
	f, err := os.OpenFile(filepath.Join(b.output, file), os.O_CREATE|os.O_WRONLY|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, body)
	return errors.Join(unlessDone(ctx, err), f.Close())
}

// firstMetricsTimeout is how long past the end of the recording to wait for the first metrics
// sample. An overloaded agent responds slowly, and that is when metrics matter most.
const firstMetricsTimeout = 10 * time.Second

// metrics returns a stream of the current metrics followed by one sample per interval until ctx is
// done. It waits for the first sample even past the end of the recording, for up to
// firstMetricsTimeout.
func (b *bundle) metrics(whole, ctx context.Context) (io.ReadCloser, error) {
	whole, cancel := context.WithTimeout(whole, b.duration+firstMetricsTimeout)
	defer cancel()
	var now any
	if _, err := b.client.Raw().Query("/v1/agent/metrics", &now, (&api.QueryOptions{}).WithContext(whole)); err != nil {
		return nil, err
	}
	first, err := json.Marshal(now)
	if err != nil {
		return nil, err
	}
	rest, err := b.client.Agent().MetricsStream(ctx)
	if err != nil && ctx.Err() != nil {
		rest, err = io.NopCloser(bytes.NewReader(nil)), nil
	}
	if err != nil {
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(append(first, '\n')), rest), rest}, nil
}

// unlessDone returns err, or nil if ctx is done, since cancellation presumably caused the error.
func unlessDone(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// logs saves the agent's log.
func (b *bundle) logs(ctx context.Context) error {
	lines, err := streamLog(ctx, b.client, debugLevel, false)
	if err != nil {
		return unlessDone(ctx, err)
	}
	f, err := os.OpenFile(filepath.Join(b.output, "consul.log"), os.O_CREATE|os.O_WRONLY|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	for {
		select {
		case <-ctx.Done():
			return f.Close()
		case line, ok := <-lines:
			if !ok || line == "" {
				return errors.Join(unlessDone(ctx,
					errors.New("the agent closed the log stream before the capture ended, so the captured log is incomplete: "+
						"check that the agent still runs")), f.Close())
			}
			if _, err := f.WriteString(line + "\n"); err != nil {
				return errors.Join(err, f.Close())
			}
		}
	}
}
