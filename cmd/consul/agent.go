package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	gometrics "github.com/hashicorp/go-metrics"
	"go.uber.org/zap"

	"consul.internal/cmd/consul/agentlog"
	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/image"
	"consul.internal/configs"
	"consul.internal/daemon"
	"consul.internal/internal/cpu"
	"consul.internal/internal/durable"
	"consul.internal/internal/fault"
	"consul.internal/internal/fdstore"
	"consul.internal/internal/logx"
	"consul.internal/internal/memory"
	"consul.internal/internal/metrics"
	"consul.internal/internal/sleep"
)

// signalQueue is the number of signals that can be buffered while one is being handled.
const signalQueue = 4

func agentCommand(a *command.App) *command.Command {
	c := a.New("consul agent [options]", "Runs an agent",
		`Runs an agent until it leaves the cluster or is stopped. A server (-server) stores
the catalog of its datacenter. A client registers and checks the services of its
machine. Both answer DNS and HTTP.

    $ consul agent -dev
    $ consul agent -config-dir=/etc/consul.d

SIGHUP reloads the configuration. SIGTERM and SIGINT stop the agent; a second one
stops it at once. SIGUSR2 stops it for a restart: its services stay in DNS.

The exit code is 1 if the agent cannot start. With CONSUL_EX_CONFIG=1, which the
systemd units set, it is 78 for a mistake in the configuration.`)
	useAgentFlags(c, new(configs.Input)) // for -h
	c.Raw = func(args []string) int { return runAgent(a, args) }
	return c
}

// useAgentFlags gives c the agent's flags, which fill in.
func useAgentFlags(c *command.Command, in *configs.Input) {
	c.Flags, c.Verbatim = in.FlagSet(), command.AllVerbatim
	c.Flags.SetOutput(c.Err)
	c.Flags.Usage = func() { c.Fail("Usage: consul agent [options]") }
}

func runAgent(a *command.App, args []string) int {
	logx.SurviveClosedOutput()
	code, err := agent(a, args)
	if configs.ImageOf(os.Getenv).Inside() {
		err = image.CurrentUser().Explain(err)
	}
	if err != nil && !errors.Is(err, errUsage) && !errors.Is(err, errForced) {
		a.Fail("==> %s", command.Lines(strings.TrimRight(err.Error(), "\n")))
	}
	if fault.IsMistake(err) {
		return command.MistakeCode()
	}
	return code
}

// errUsage indicates a flag error that has already been printed.
var errUsage = errors.New("the command line has an invalid flag: \"consul agent -h\" lists the valid ones")

// load reads the flags in args and the configuration files that they name.
func load(a *command.App, args []string) (*configs.Settings, []string, error) {
	in := &configs.Input{Image: configs.ImageOf(os.Getenv)}
	c := &command.Command{App: a}
	useAgentFlags(c, in)
	extra, err := c.Parse(args)
	if err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return nil, nil, err
		}
		return nil, nil, fault.Mistake(errUsage)
	}
	if err := configs.Extra(extra); err != nil {
		return nil, nil, fault.Mistake(err)
	}
	settings, warnings, err := configs.Resolve(in, configs.SystemHost())
	if err != nil || !in.Image.Inside() {
		return settings, warnings, err
	}
	more, err := image.CurrentUser().CheckMounts(settings)
	return settings, append(warnings, more...), err
}

// lateAddressWait is how long a starting agent waits for the address that it used in its previous run.
// A machine counts as online once it has any address, and an address from DHCP or a router advertisement may arrive some seconds later.
const lateAddressWait = 5 * time.Second

// loadWithLastAddress retries load while the agent's previous address is missing but may still appear.
func loadWithLastAddress(load func() (*configs.Settings, []string, error)) (*configs.Settings, []string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), lateAddressWait)
	defer cancel()
	for {
		settings, warnings, err := load()
		if err != nil || !settings.Addresses.Missing().IsValid() {
			return settings, warnings, err
		}
		if !sleep.For(ctx, time.Second/2) {
			moved := fmt.Sprintf("this machine no longer has the address %s, so the agent takes one of another subnet", settings.Addresses.Missing())
			return settings, append(warnings, moved), nil
		}
	}
}

func agent(a *command.App, args []string) (code int, err error) {
	sockets, err := storedSockets()
	defer func() {
		if err != nil { // the next start may fail too, and a refusal sends clients to their next name server at once
			_, _ = sockets.Retain()
		}
	}()
	if err != nil {
		return 1, err
	}
	settings, warnings, err := loadWithLastAddress(func() (*configs.Settings, []string, error) { return load(a, args) })
	if err != nil {
		return 1, err
	}
	log, closeLog, err := agentlog.Open(a.Out, settings.Log)
	if err != nil {
		return 1, err
	}
	defer func() { err = errors.Join(err, closeLog()) }()
	procs := cpu.NewProcs()
	procs.Open(context.Background())
	defer procs.Close()
	r := &agentRun{
		out: a.Out, files: &reloader{args: args, log: log, warnings: warnings}, log: log, warnings: warnings,
		signals: make(chan os.Signal, signalQueue), asked: make(chan chan<- error), cpu: cpu.New(procs.Turns),
		memory: limitMemory(),
	}
	if os.Getenv("GOGC") == "" {
		headroom := memory.NewHeadroom(r.memory)
		headroom.Open(context.Background())
		defer headroom.Close()
	}
	defer listenForReloads(r.asked, log.Logger)()
	signal.Notify(r.signals, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, restartSignal)
	defer signal.Stop(r.signals)
	pidFile := settings.Paths.PIDFile
	defer func() {
		if r.wrotePID { // never remove another agent's PID file
			removePID(pidFile, log.Logger)
		}
	}()
	if paths := settings.Paths; paths.AutoReload {
		looking, stop := context.WithCancel(context.Background())
		r.changed = make(chan struct{})
		var wg sync.WaitGroup
		wg.Go(func() { configs.WatchFiles(looking, paths.Config, r.changed) })
		defer wg.Wait()
		defer stop()
	}
	r.sockets = sockets
	defer startWatchdog(r.alive, log.Logger)()
	var move *daemon.Move
	for {
		if code, err = r.run(settings, move); !errors.As(err, &move) {
			return code, err
		}
		settings = move.Settings
	}
}

// agentRun holds the state that lasts for the whole process. It outlives the agent, which is rebuilt when a client agent moves to
// another address.
type agentRun struct {
	cpu      *cpu.Limiter
	memory   memory.Limit
	out      io.Writer
	files    *reloader
	log      *logx.Logger
	warnings []string // configuration warnings
	signals  chan os.Signal
	changed  chan struct{}     // signals a changed configuration file; nil without auto_reload_config
	asked    chan chan<- error // requests from the reload socket
	wrotePID bool
	sockets  *fdstore.Store
	opened   atomic.Pointer[daemon.Daemon]
}

// alive returns an error if the agent hangs. systemd applies a separate time limit to startup.
func (r *agentRun) alive(ctx context.Context) error {
	if d := r.opened.Load(); d != nil {
		return d.Alive(ctx)
	}
	return nil
}

// run builds an agent and supervises it until it stops. move is non-nil if the agent is being rebuilt at a new address.
func (r *agentRun) run(settings *configs.Settings, move *daemon.Move) (code int, err error) {
	log, files := r.log, r.files
	registry, err := openMetrics(settings, log)
	if err != nil {
		return 1, err
	}
	d, err := daemon.New(settings, daemon.Options{
		Logger: log.Logger, Reload: files.reload, Metrics: registry, Monitor: log.Listen, Host: configs.SystemHost(), Move: move,
		Sockets: r.sockets, Configuration: files.status, CPU: r.cpu, Memory: r.memory,
	})
	if err != nil {
		return 1, err
	}
	files.attach(d)
	if move == nil {
		if !settings.Log.JSON { // programs that read JSON logs expect nothing but log lines
			_, _ = io.WriteString(r.out, banner(settings, d.Info().NodeID)) // write errors are ignored, as in command.App.Say
		}
		for _, w := range r.warnings {
			log.Warn(w)
		}
	}
	var unsaved error
	p := &process{
		retrySaves: func(ctx context.Context) {
			if unsaved != nil {
				durable.Retry(ctx, settings.SaveAddresses)
			}
		},
		open: func(ctx context.Context) error {
			if err := d.Open(ctx); err != nil {
				return err
			}
			r.opened.Store(d)
			if unsaved = settings.SaveAddresses(); unsaved != nil {
				log.Warn("could not save the agent's address, so a restart may choose another one; check data_dir", zap.Error(unsaved))
			}
			if r.wrotePID {
				return nil
			}
			if err := writePID(settings.Paths.PIDFile); durable.IsFull(err) {
				log.Warn("the agent runs without its pid file, because the disk is full; free some space and restart it", zap.Error(err))
			} else if err != nil {
				return err
			}
			r.wrotePID = true
			return nil
		},
		reload: func(ctx context.Context) error {
			_, err := files.reload(ctx) // the log has the warnings
			return err
		},
		leave: d.Leave, announceRestart: d.AnnounceRestart, close: d.Close, done: d.Done(), err: d.Err,
		notify: systemdNotify, changed: r.changed, asked: r.asked, log: log.Logger,
		leaveOnInterrupt: !settings.Leaving.SkipOnInterrupt, leaveOnTerminate: settings.Leaving.OnTerminate,
	}
	return p.supervise(r.signals)
}

// limitMemory applies Go's memory limit, unless the environment sets GOMEMLIMIT. It returns the limit that the agent divides among its
// caches.
func limitMemory() memory.Limit {
	limit := memory.LimitFor(memory.Allowed(os.DirFS("/")))
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(int64(limit))
	} else if given := debug.SetMemoryLimit(-1); given < math.MaxInt64 { // "off" leaves the caches to the machine
		limit = memory.Limit(max(given, 1))
	}
	return limit
}

// openMetrics creates the metrics registry and installs it as the global go-metrics sink,
// because raft and memberlist report only to the global sink.
func openMetrics(s *configs.Settings, log *logx.Logger) (*metrics.Registry, error) {
	r := metrics.New(daemon.MetricsConfig(s))
	dropped := r.Counter(metrics.LogDropped)
	r.OnCollect(func() { dropped.Reach(log.Dropped()) })
	_, err := gometrics.NewGlobal(&gometrics.Config{FilterDefault: true, TimerGranularity: time.Millisecond}, r.Sink())
	return r, err
}

func writePID(path string) error {
	if path == "" {
		return nil
	}
	if err := os.WriteFile(path, fmt.Appendln(nil, os.Getpid()), 0o644); err != nil { // world-readable, for tools that signal the agent
		return fmt.Errorf("Could not write pid file %s: %w", path, err)
	}
	return nil
}

func removePID(path string, log *zap.Logger) {
	if path == "" {
		return
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		log.Warn("Could not remove pid file", zap.String("path", path), zap.Error(err))
	}
}
