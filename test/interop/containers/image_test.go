//go:build interop

package containers

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

const top = "../../.."

// standIn replaces the Dockerfile's base image, so that nothing is pulled. Its make copies the binary under test.
const standIn = `FROM web
COPY consul /consul
COPY ca-certificates.crt /etc/ssl/certs/
RUN printf '#!/bin/sh\nmkdir build && cp /consul build/\n' >/bin/make && busybox chmod +x /bin/make
`

func awaitDig(t *testing.T, port, name string, want ...string) {
	t.Helper()
	harness.Eventually(t, name, func(ctx context.Context) error {
		for _, transport := range []string{"+notcp", "+tcp"} {
			out, err := lab.Program{Path: "dig"}.Try(ctx, "@127.0.0.1", "-p", port, "+short", "+time=1", "+tries=1", transport, name, "SRV")
			if got := strings.Split(out, "\n"); err != nil || !slices.Equal(slices.Sorted(slices.Values(got)), want) {
				return fmt.Errorf("dig %s answers %q: %v", transport, got, err)
			}
		}
		return nil
	})
	t.Logf("dig %s SRV: %q", name, want)
}

// buildImage builds the project's Dockerfile as consul:local.
func (e *engine) buildImage() {
	t := e.t
	dir := filepath.Dir(lab.File(t, "Dockerfile", standIn))
	_, err := lab.Program{Path: "cp"}.Try(t.Context(), "/etc/ssl/certs/ca-certificates.crt", dir)
	lab.Must(t, err)
	_, err = lab.Program{Path: "cp"}.Try(t.Context(), harness.Binary(t), filepath.Join(dir, "consul"))
	lab.Must(t, err)
	build := []string{"build", "--quiet", "--pull=never", "--layers=false", "--format=docker", "--isolation=chroot", "--tag"}
	e.do(append(build, "golang:1.26", dir)...)
	e.do(append(build, "docker.io/library/consul:local", top)...)
}

func compose(t *testing.T, file string) lab.Program {
	return lab.Program{Path: cmp.Or(os.Getenv("COMPOSE"), "docker-compose"), Env: []string{
		"DOCKER_HOST=unix://" + socket, "DOCKER_CONFIG=" + t.TempDir(), "COMPOSE_FILE=" + file,
	}}
}

// TestImage runs the image alone and with compose.yaml.
func TestImage(t *testing.T) {
	e := newEngine(t)
	e.buildImage()
	e.do("run", "-d", "--name=alone", "--hostname=alone", "-p", "127.0.0.1:8653:8600", "-p", "127.0.0.1:8653:8600/udp", "consul:local")
	awaitDig(t, "8653", "consul.service.consul", "1 1 8300 alone.node.dc1.consul.")
	e.do("healthcheck", "run", "alone")
	e.do("stop", "alone")
	if code := e.do("wait", "alone"); code != "0" {
		t.Errorf("the exit code after a stop is %s", code)
	}

	for _, args := range [][]string{{"up", "--detach", "--no-build", "--pull=never"}, {"restart"}} {
		_, err := compose(t, top+"/compose.yaml").Try(t.Context(), args...)
		lab.Must(t, err)
		harness.Eventually(t, "a leader", func(ctx context.Context) error {
			_, err := (&harness.Agent{Addr: "127.0.0.1"}).Call(ctx, "GET", "/v1/catalog/nodes?consistent", "")
			return err
		})
		awaitDig(t, "8600", "web.service.consul", "1 1 8081 client-1.node.dc1.consul.", "1 1 8082 client-2.node.dc1.consul.")
		awaitDig(t, "8600", "consul.service.consul",
			"1 1 8300 server-1.node.dc1.consul.", "1 1 8300 server-2.node.dc1.consul.", "1 1 8300 server-3.node.dc1.consul.")
	}
}
