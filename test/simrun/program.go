// Package simrun builds the simulation, and runs each plan in a process of its own. The commands test/simulate, test/mutate and
// test/stress use it in the root of the repository. The other end is TestPlan in test/simulation.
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
const simulationPackage = "./test/simulation"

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
	return BuildTests(ctx, goCommand, simulationPackage, dir, patch, true)
}

// BuildTests is like Build for the tests of any package. With seeded, it adds the overlay of test/replay if that fits.
func BuildTests(ctx context.Context, goCommand, pkg, dir string, patch Patch, seeded bool) (Program, error) {
	p := Program{Commit: commit(ctx), Patch: patch.Name, NoReplay: errors.New("replay is off: the program was built for real threads")}
	dir, err := filepath.Abs(dir)
	overlay, errPatch := patch.apply(".")
	if err := errors.Join(err, errPatch, os.MkdirAll(dir, 0o755)); err != nil {
		return p, err
	}
	tags := ""
	if seeded {
		var runtime replay.Overlay
		if runtime, p.NoReplay = replay.For(ctx, goCommand); p.NoReplay == nil {
			tags = "replay"
			maps.Copy(overlay, runtime)
		}
	}
	file, err := overlay.Write(dir)
	if err != nil {
		return p, err
	}
	p.Path = filepath.Join(dir, filepath.Base(pkg))
	cmd := exec.CommandContext(ctx, goCommand, "test", "-c", "-o", p.Path, "-overlay", file, "-tags="+tags, "-trimpath", "-vet=off",
		"-ldflags=-w", pkg)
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
