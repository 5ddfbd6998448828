package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// simulationPackage has TestSimulation.
const simulationPackage = "./daemon"

// binary is a test binary of simulationPackage.
type binary struct {
	path     string
	patience time.Duration // a run that takes longer counts as hung
}

// build compiles the binary. overlay is empty for the unpatched product.
func (b binary) build(ctx context.Context, goCommand, overlay string) error {
	cmd := exec.CommandContext(ctx, goCommand, "test", "-c", "-vet=off", "-overlay="+overlay, "-o", b.path, simulationPackage)
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("could not build %s: %w\n%s", b.path, err, output)
	}
	return nil
}

// planFile returns where a run in dir keeps the plan of a seed that has failed.
func planFile(dir string, seed uint64) string { return seedFile(dir, seed, ".json") }

func seedFile(dir string, seed uint64, suffix string) string {
	return filepath.Join(dir, strconv.FormatUint(seed, 10)+suffix)
}

// simulate runs one seed in a process of its own, so that a crash ends nothing else. It leaves the output in dir. A failure also
// leaves its plan, its broken promises and the agents' log there.
func (b binary) simulate(ctx context.Context, dir string, seed uint64, flags ...string) outcome {
	err := b.execute(ctx, dir, seed, flags)
	if err == nil {
		return outcome{}
	}
	if broken, errRead := os.ReadFile(seedFile(dir, seed, ".broken")); errRead == nil {
		return outcome{broken: strings.Split(strings.TrimSpace(string(broken)), "\n")}
	}
	return outcome{err: err}
}

func (b binary) execute(ctx context.Context, dir string, seed uint64, flags []string) error {
	disks, err := os.MkdirTemp("", "simulation") // a process that is killed cannot remove its own
	if err != nil {
		return fmt.Errorf("could not start: %w", err)
	}
	defer os.RemoveAll(disks)
	output, err := os.Create(seedFile(dir, seed, ".txt"))
	if err != nil {
		return fmt.Errorf("could not start: %w", err)
	}
	defer output.Close()
	ctx, cancel := context.WithTimeout(ctx, b.patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, b.path, "-test.run=^TestSimulation$", "-test.v", "-sim.seeds=1", fmt.Sprint("-sim.seed=", seed), "-sim.out="+dir)
	cmd.Args = append(cmd.Args, flags...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = simulationPackage, output, output
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=400", "TMPDIR="+disks)
	switch err := cmd.Run(); {
	case err == nil:
		return nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return fmt.Errorf("has not ended within %v", b.patience)
	default:
		return fmt.Errorf("ends without a verdict (%w)", err)
	}
}
