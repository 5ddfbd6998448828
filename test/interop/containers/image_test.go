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
	e.do(append(build, "golang:1.27", dir)...)
	e.do(append(build, "docker.io/library/consul:local", top)...)
}

func compose(t *testing.T, file string) lab.Program {
	return lab.Program{Path: cmp.Or(os.Getenv("COMPOSE"), "docker-compose"), Env: []string{
		"DOCKER_HOST=unix://" + socket, "DOCKER_CONFIG=" + t.TempDir(), "COMPOSE_FILE=" + file,
		"CONSUL_GOSSIP_KEY=pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s=",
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

// TestComposeExchangesAddresses brings the servers of compose.yaml back with each other's addresses. Docker does that when it starts
// them in another order. Podman never reuses an address so soon, so a second file assigns them.
func TestComposeExchangesAddresses(t *testing.T) {
	e := newEngine(t)
	e.buildImage()
	client := &harness.Agent{Addr: "127.0.0.1"}
	for round := range 3 {
		address := func(server int) string { return fmt.Sprint("10.89.77.", 101+(server+round)%3) }
		file := "networks: {default: {ipam: {config: [{subnet: 10.89.77.0/24}]}}}\nservices:\n"
		for server := 1; server <= 3; server++ {
			file += fmt.Sprintf("  server-%d: {networks: {default: {ipv4_address: %s}}}\n", server, address(server))
		}
		program := compose(t, top+"/compose.yaml:"+lab.File(t, "addresses.yaml", file))
		run := func(args ...string) {
			_, err := program.Try(context.Background(), append([]string{"--project-name=exchange"}, args...)...)
			lab.Must(t, err)
		}
		if round > 0 {
			run("rm", "--stop", "--force", "server-1", "server-2", "server-3") // their volumes stay
		}
		run("up", "--detach", "--no-build", "--pull=never")
		harness.Eventually(t, "a write", func(ctx context.Context) error {
			_, err := client.Call(ctx, "PUT", fmt.Sprint("/v1/kv/round-", round), "written")
			return err
		})
		if value, err := client.Call(t.Context(), "GET", "/v1/kv/round-0?raw&consistent", ""); value != "written" {
			t.Fatalf("round %d: the first key is %q, %v; want it kept", round, value, err)
		}
		for server := 1; server <= 3; server++ {
			awaitCurrentAddress(t, fmt.Sprintf("server-%d.node.consul", server), address(server))
		}
		awaitDig(t, "8600", "web.service.consul", "1 1 8081 client-1.node.dc1.consul.", "1 1 8082 client-2.node.dc1.consul.")
		harness.Eventually(t, "three voters at their addresses", func(ctx context.Context) error {
			body, err := client.Call(ctx, "GET", "/v1/operator/raft/configuration", "")
			for server := 1; server <= 3; server++ {
				want := fmt.Sprintf(`"Node":"server-%d","Address":"%s:8300"`, server, address(server))
				if err == nil && (!strings.Contains(body, want) || strings.Count(body, `"Voter":true`) != 3) {
					err = fmt.Errorf("raft has %s, want three voters, and %s", body, want)
				}
			}
			return err
		})
	}
}

// awaitCurrentAddress waits until dig gets an address for a name, without the mark of a stale answer.
func awaitCurrentAddress(t *testing.T, name, want string) {
	t.Helper()
	harness.Eventually(t, name, func(ctx context.Context) error {
		out, err := lab.Program{Path: "dig"}.Try(ctx, "@127.0.0.1", "-p", "8600", "+time=1", "+tries=1", name, "A")
		if err != nil || !slices.Contains(strings.Fields(out), want) || strings.Contains(out, "EDE:") {
			return fmt.Errorf("dig answers %s, %v; want %s and no EDE", out, err, want)
		}
		return nil
	})
	t.Logf("dig %s A: %s", name, want)
}
