package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"

	"golang.org/x/sync/errgroup"

	"consul.internal/internal/shell"
	"consul.internal/test/lab"
	"consul.internal/test/simrun"
)

// runner runs tests, and counts the results.
type runner struct {
	options
	output io.Writer

	mu                      sync.Mutex // guards the output and the counts
	passed, failed, skipped int
}

// attempt is one run of a test.
type attempt struct {
	dir, test string
	schedule  uint64 // 0 means real threads
}

// test runs the chosen tests of one package.
func (r *runner) test(ctx context.Context, t target, patch simrun.Patch) error {
	build := func(kind string, seeded bool) (simrun.Program, error) {
		return simrun.BuildTests(ctx, r.goCommand, "./"+t.dir, filepath.Join(r.out, t.dir, kind), patch, seeded)
	}
	if t.usesLab && r.schedules > 0 {
		program, err := build("seeded", true)
		if err != nil {
			return err
		}
		var schedules []uint64
		for i := range r.schedules {
			schedules = append(schedules, r.schedule+i)
		}
		if program.NoReplay != nil {
			fmt.Fprintln(r.output, program.NoReplay)
			clear(schedules)
		}
		fmt.Fprintf(r.output, "%s: %d tests, under %d schedules each\n", t.dir, len(t.tests), r.schedules)
		if err := r.repeat(ctx, program.Path, t, schedules); err != nil {
			return err
		}
	}
	if r.count == 0 {
		return nil
	}
	program, err := build("threads", false)
	if err != nil {
		return err
	}
	fmt.Fprintf(r.output, "%s: %d tests, %d times each on real threads and under load\n", t.dir, len(t.tests), r.count)
	defer occupyCores(ctx)()
	return r.repeat(ctx, program.Path, t, make([]uint64, r.count))
}

func (r *runner) repeat(ctx context.Context, program string, t target, schedules []uint64) error {
	jobs, ctx := errgroup.WithContext(ctx)
	jobs.SetLimit(r.jobs)
	for _, schedule := range schedules {
		for _, test := range t.tests {
			jobs.Go(func() error { return r.once(ctx, program, attempt{t.dir, test, schedule}) })
		}
	}
	return jobs.Wait()
}

// once runs a test. Its failure is a result, and no error.
func (r *runner) once(ctx context.Context, program string, a attempt) error {
	cmd := exec.CommandContext(ctx, program, "-test.run=^"+a.test+"$", "-test.v", "-test.timeout=10m", fmt.Sprint("-test.short=", r.short))
	cmd.Dir = a.dir
	cmd.Env = append(cmd.Environ(), fmt.Sprint("GOMAXPROCS=", max(2, runtime.GOMAXPROCS(0))))
	if a.schedule != 0 {
		cmd.Env = append(cmd.Environ(), fmt.Sprint(lab.ScheduleVariable, "=", a.schedule), "GOMAXPROCS=1", "TZ=UTC")
	}
	text, err := cmd.CombinedOutput()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err != nil:
		r.failed++
		return r.report(a, fmt.Appendln(text, err))
	case bytes.Contains(text, []byte("--- PASS: "+a.test+" ")):
		r.passed++
	default:
		r.skipped++
	}
	return nil
}

// report saves the output of a failure, and prints the command that repeats it.
func (r *runner) report(a attempt, text []byte) error {
	how, name := "on real threads", fmt.Sprintf("%s-threads-%d.txt", a.test, r.failed)
	command := "make stress PACKAGES=" + shell.Word("./"+a.dir) + " RUN=" + a.test
	if a.schedule != 0 {
		how, name = fmt.Sprint("with schedule ", a.schedule), fmt.Sprintf("%s-%d.txt", a.test, a.schedule)
		command += fmt.Sprint(" SCHEDULE=", a.schedule)
	}
	if r.patch != "" {
		command += " PATCH=" + shell.Word(r.patch)
	}
	if !r.short {
		command += " LONG=1"
	}
	path := filepath.Join(r.out, a.dir, name)
	fmt.Fprintf(r.output, "%s fails %s. Its output is in %s. To run it again:\n\t%s\n", a.test, how, path, command)
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, text, 0o644))
}

func (r *runner) verdict() error {
	fmt.Fprintf(r.output, "%d runs have passed, %d have failed, and %d were skipped.\n", r.passed, r.failed, r.skipped)
	switch {
	case r.failed > 0:
		return errors.New("some runs have failed")
	case r.passed == 0:
		return errors.New("no test has run; check PACKAGES, RUN (whole names, without subtests), COUNT and LONG")
	}
	return nil
}

// occupyCores keeps every core busy until stop is called.
func occupyCores(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var spinning sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		spinning.Go(func() {
			for ctx.Err() == nil {
				runtime.Gosched()
			}
		})
	}
	return func() {
		cancel()
		spinning.Wait()
	}
}
