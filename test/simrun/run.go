package simrun

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"consul.internal/internal/shell"
	"consul.internal/test/judge"
)

// The files in the directory of a run.
const (
	PlanFile     = "plan.json"
	ResultFile   = "result.json"
	LogFile      = "log"
	TraceFile    = "trace"
	ProgressFile = "progress" // grows with the fake time
	outputFile   = "output"
)

// These failures have no verdict of the judge.
const (
	Crashed judge.Promise = "no crash"
	Hung    judge.Promise = "no hang"
)

// Detail says what a run records beyond the usual. It does not change the run.
type Detail struct{ Debug, Trace bool }

// Outcome is what has come of a run.
type Outcome struct {
	judge.Result
	// Plan has the rounds that were begun, and what a replay needs.
	Plan       judge.Plan
	Log, Trace []byte
	CPU        time.Duration
}

// Run follows a plan. It uses real threads if the plan has no Schedule, or if the program cannot replay. An error means that the plan
// was not run to its end, such as after an interrupt.
func (p Program) Run(ctx context.Context, plan judge.Plan, detail Detail) (Outcome, error) {
	if p.NoReplay != nil {
		plan.Schedule = 0
	}
	dir, err := os.MkdirTemp("", "simulation")
	if err != nil {
		return Outcome{}, err
	}
	defer os.RemoveAll(dir)
	output, err := os.Create(filepath.Join(dir, outputFile))
	if err != nil {
		return Outcome{}, err
	}
	defer output.Close()
	cmd := exec.CommandContext(ctx, p.Path, "-test.run=^TestPlan$", "-sim.dir="+dir, fmt.Sprint("-sim.debug=", detail.Debug),
		fmt.Sprint("-sim.trace=", detail.Trace))
	cmd.Stdout, cmd.Stderr, cmd.Env = output, output, []string{"TMPDIR=" + dir, "TZ=UTC", "GOGC=400", "GOMAXPROCS=1"}
	if plan.Schedule == 0 {
		cmd.Env = append(cmd.Env, "GOMAXPROCS=2")
	}
	if err := os.WriteFile(filepath.Join(dir, PlanFile), []byte(plan.String()), 0o644); err != nil {
		return Outcome{}, err
	}
	if err := cmd.Start(); err != nil {
		return Outcome{}, err
	}
	read := func(name string) []byte {
		data, _ := os.ReadFile(filepath.Join(dir, name)) // a run need not get as far as each file
		return data
	}
	var hung atomic.Bool
	stop := Watch(func() int64 { return int64(len(read(ProgressFile))) }, func() {
		hung.Store(true)
		_ = cmd.Process.Signal(syscall.SIGQUIT) // prints all stacks; fails only if the process has ended
	})
	err = cmd.Wait()
	stop()
	if ctx.Err() != nil {
		return Outcome{}, ctx.Err()
	}
	o := Outcome{Plan: plan, Log: read(LogFile), Trace: read(TraceFile), CPU: cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()}
	if err == nil {
		err = json.Unmarshal(read(ResultFile), &o.Result)
	}
	switch {
	case hung.Load():
		o.Failures = []judge.Failure{{Promise: Hung, Text: fmt.Sprintf("%s\n%s", Stuck, read(outputFile))}}
	case err != nil:
		o.Failures = []judge.Failure{{Promise: blameForCrash(read(outputFile)), Text: fmt.Sprintf("%v\n%s", err, read(outputFile))}}
	default:
		o.Plan.Rounds = plan.Rounds[:max(1, o.Rounds)]
	}
	o.Plan.Commit, o.Plan.Patch, o.Plan.Hash = p.Commit, p.Patch, o.Hash
	return o, nil
}

// blameForCrash returns Crashed if the output of a process has a stack whose innermost function outside of the standard library belongs
// to the product or its libraries.
func blameForCrash(output []byte) judge.Promise {
	function := regexp.MustCompile(`(?m)^\w+\.[\w.]+/\S+`).Find(output)
	if function == nil || bytes.HasPrefix(function, []byte("consul.internal/test/")) {
		return judge.Simulation
	}
	return Crashed
}

func (o Outcome) Failed() bool { return len(o.Failures) > 0 }

// Breaks reports whether the run has broken a promise.
func (o Outcome) Breaks(promise judge.Promise) bool {
	return slices.ContainsFunc(o.Failures, func(f judge.Failure) bool { return f.Promise == promise })
}

// Broken returns the names of the broken promises.
func (o Outcome) Broken() (names []string) {
	for _, f := range o.Failures {
		if !slices.Contains(names, string(f.Promise)) {
			names = append(names, string(f.Promise))
		}
	}
	return names
}

// Report describes the failures.
func (o Outcome) Report() string {
	var text strings.Builder
	for _, f := range o.Failures {
		fmt.Fprintf(&text, "round %d: %s\n", o.Rounds, f)
	}
	return text.String()
}

// Keep writes the plan, the report and the log into files that begin with stem.
func (o Outcome) Keep(stem string) error {
	return errors.Join(os.MkdirAll(filepath.Dir(stem), 0o755), os.WriteFile(stem+".json", []byte(o.Plan.String()), 0o644),
		os.WriteFile(stem+".txt", []byte(o.Report()), 0o644), os.WriteFile(stem+".log", o.Log, 0o644))
}

// Command returns the command that repeats a run that was kept under stem.
func (p Program) Command(stem string) string {
	command := "make simulate PLAN=" + shell.Word(stem+".json")
	if p.Patch != "" {
		command += " PATCH=" + shell.Word(p.Patch)
	}
	return command
}
