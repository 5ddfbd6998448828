// Package simrun builds the simulation, and runs each plan in a process of its own. The commands test/simulate and test/mutate use it
// in the root of the repository. The other end is TestPlan in package daemon.
package simrun

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"consul.internal/test/replay"
)

// simulationPackage has TestPlan.
const simulationPackage = "daemon"

// Program is a build of the simulation.
type Program struct {
	Path string
	// NoReplay says why the program cannot replay. It is nil if it can.
	NoReplay error
	// Commit is that of the work tree. It ends in "+" if files have changed since, and is "" without git.
	Commit string
	// Patch is the name of the deliberate fault, or "".
	Patch string
}

// Build compiles the simulation into dir. It applies the patch, which may be the zero value, as an overlay.
func Build(ctx context.Context, goCommand, dir string, patch Patch) (Program, error) {
	p := Program{Commit: commit(ctx), Patch: patch.Name}
	dir, err := filepath.Abs(dir)
	overlay, errPatch := patch.apply(".")
	tests, errTests := filepath.Glob(filepath.Join(simulationPackage, "*_test.go"))
	if err := errors.Join(err, errPatch, errTests, os.MkdirAll(dir, 0o755)); err != nil {
		return p, err
	}
	for _, file := range tests {
		if name := filepath.Base(file); !strings.HasPrefix(name, "replay") && !strings.Contains(name, "export") {
			overlay[file] = "" // the other tests would take longer to compile than a short plan takes to run
		}
	}
	tags := ""
	if runtime, err := replay.For(ctx, goCommand); err != nil {
		p.NoReplay = err
	} else {
		tags = "replay"
		maps.Copy(overlay, runtime)
	}
	file, err := overlay.Write(dir)
	if err != nil {
		return p, err
	}
	p.Path = filepath.Join(dir, "simulation")
	cmd := exec.CommandContext(ctx, goCommand, "test", "-c", "-o", p.Path, "-overlay", file, "-tags="+tags, "-trimpath", "-vet=off", "-ldflags=-w",
		"./"+simulationPackage)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if output, err := cmd.CombinedOutput(); err != nil {
		return p, fmt.Errorf("could not build %s: %w\n%s", p.Path, err, output)
	}
	return p, nil
}

func commit(ctx context.Context) string {
	output, _ := exec.CommandContext(ctx, "git", "describe", "--always", "--exclude=*", "--abbrev=12", "--dirty=+").Output() // empty on failure
	return strings.TrimSpace(string(output))
}
