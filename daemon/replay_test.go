package daemon_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"consul.internal/configs"
	"consul.internal/daemon"
	"consul.internal/test/judge"
	"consul.internal/test/memnet"
	"consul.internal/test/simrun"
)

// Package simrun builds a program from the files whose names begin with "replay" or contain "export", so they need no other test file.

var (
	simDir   = flag.String("sim.dir", "", "the directory of the run of TestPlan; see package simrun")
	simDebug = flag.Bool("sim.debug", false, "log at the level DEBUG")
	simTrace = flag.Bool("sim.trace", false, "write a line for each write to the network")
)

// TestPlan follows one plan for package simrun, in a process of its own. A broken promise is a result, and does not fail it.
func TestPlan(t *testing.T) {
	if *simDir == "" {
		t.Skip("run by make simulate")
	}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	create := func(name string) *os.File {
		f, err := os.Create(filepath.Join(*simDir, name))
		check(err)
		t.Cleanup(func() { check(f.Close()) })
		return f
	}
	plan, err := judge.ReadPlan(filepath.Join(*simDir, simrun.PlanFile))
	check(err)
	progress, lines := create(simrun.ProgressFile), bufio.NewWriter(io.Discard)
	if *simTrace {
		lines.Reset(create(simrun.TraceFile))
	}
	opts := judge.Options{
		Start: startUnbound, Plan: plan, Log: create(simrun.LogFile), Debug: *simDebug,
		Progress: func() { _, _ = progress.WriteString(".") }, // if that fails, the watchdog ends the run
	}
	if plan.Schedule != 0 {
		t.Chdir(t.TempDir()) // the path of a disk travels in messages, so every run needs the same
		opts.Dir, opts.Trace = "/proc/self/cwd", memnet.NewTrace(lines)
		seedRuntime(t, plan.Schedule)
	}
	result := judge.Run(t, opts)
	check(errors.Join(lines.Flush(), json.NewEncoder(create(simrun.ResultFile)).Encode(result)))
}

func startUnbound(ctx context.Context, s *configs.Settings, opts daemon.Options) (*judge.Agent, error) {
	d, err := daemon.New(s, opts)
	if err != nil {
		return nil, err
	}
	if err := d.Open(ctx); err != nil {
		return nil, err
	}
	names, api, err := d.Unbound(ctx)
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	ask := func(query []byte) []byte {
		reply, _ := names.Message(query, netip.IPv6Loopback())
		return reply
	}
	onlyWith := func(key string) bool { return d.Pool().EncryptsWith(key) && d.Pool().Keys() == 1 }
	return &judge.Agent{
		Daemon: d, DNS: ask, HTTP: api, Store: d.Store(), Local: d.Local(),
		Subscribers: d.Subscribers, GossipsOnlyWith: onlyWith, Identity: d.Identity, LocalSecret: d.LocalSecret(),
	}, nil
}
