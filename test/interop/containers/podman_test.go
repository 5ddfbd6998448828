//go:build interop

package containers

import (
	"context"
	"os"
	"testing"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

const socket = "/run/podman/podman.sock"

// needLab ends a test that does not run in the namespaces of run.sh.
func needLab(t *testing.T) {
	if os.Getenv("CONTAINERS_CONF") != "/run/lab/containers.conf" {
		harness.Unavailable(t, "it needs an engine of its own: run make interop-containers")
	}
}

// engine is the Podman that run.sh has set up, or a Docker beside it.
type engine struct {
	lab.Program
	t      *testing.T
	daemon *harness.Process // serves the API
}

// newEngine starts Podman's API. The test's containers are removed at its end.
func newEngine(t *testing.T) *engine {
	needLab(t)
	e := &engine{Program: lab.Program{Path: "podman"}, t: t}
	t.Cleanup(func() {
		if _, err := e.Try(context.Background(), "rm", "--all", "--force", "--time=0"); err != nil {
			t.Error(err)
		}
	})
	e.startAPI()
	return e
}

func (e *engine) startAPI() {
	e.daemon = e.Serve(e.t, "system", "service", "--time=0", "unix://"+socket)
	e.Insist(e.t, "--url=unix://"+socket, "ps")
}

func (e *engine) do(args ...string) string {
	e.t.Helper()
	out, err := e.Try(e.t.Context(), args...)
	lab.Must(e.t, err)
	return out
}
