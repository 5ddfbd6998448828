//go:build interop

package containers

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"consul.internal/agent/sources"
	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

const (
	dockerDir    = "/run/lab/docker"
	dockerSocket = dockerDir + "/docker.sock"
)

// docker is a Docker engine in the namespaces that run.sh has set up.
type docker struct {
	engine
	flags []string
}

// newDocker starts an engine that has the image "web". Its containers and files are removed at the end of the test.
func newDocker(t *testing.T, flags ...string) *docker {
	needLab(t)
	cgroup := "consul-test-" + filepath.Base(filepath.Dir(t.TempDir()))
	t.Cleanup(func() { removeCgroup(cgroup) })
	lab.Must(t, os.MkdirAll(dockerDir, 0o700))
	lab.Must(t, syscall.Mount("docker", dockerDir, "tmpfs", 0, ""))
	t.Cleanup(func() { lab.Must(t, syscall.Unmount(dockerDir, syscall.MNT_DETACH)) })
	d := &docker{engine: engine{t: t, Program: lab.Program{
		Path: "docker", Env: []string{"DOCKER_HOST=unix://" + dockerSocket, "DOCKER_CONFIG=" + t.TempDir()},
	}}}
	d.flags = append(flags, "--host=unix://"+dockerSocket, "--data-root="+dockerDir+"/data", "--exec-root="+dockerDir+"/exec",
		"--pidfile="+dockerDir+"/pid", "--storage-driver=vfs", "--cgroup-parent="+cgroup, "--default-ulimit=nofile=1024:1024",
		"--iptables=false", // its rules would cut the networks of Podman, which shares the namespace
		"--config-file="+lab.File(t, "daemon.json", `{"deprecated-key-path": "`+dockerDir+`/key.json"}`))
	d.start()
	archive := filepath.Join(t.TempDir(), "web.tar")
	_, err := lab.Program{Path: "tar"}.Try(t.Context(), "-C", "/run/lab/image", "-cf", archive, ".")
	lab.Must(t, err)
	d.do("import", `--change=CMD ["/bin/serve"]`, archive, "web")
	return d
}

// start starts the engine, and waits until it answers.
func (d *docker) start() {
	daemon := lab.Program{Path: "dockerd"}.Serve(d.t, d.flags...)
	d.daemon = daemon
	d.t.Cleanup(func() {
		remove := lab.Program{Path: "sh", Env: d.Env}
		_, _ = remove.Try(context.Background(), "-c", "docker ps -aq | xargs -r docker rm -f") // fails if the engine is stopped
		daemon.Stop(d.t, syscall.SIGTERM)
	})
	d.Insist(d.t, "ps")
}

// removeCgroup removes the empty cgroups that the engine leaves behind, in each hierarchy.
func removeCgroup(name string) {
	roots, _ := filepath.Glob("/sys/fs/cgroup/*/" + name)
	for _, root := range append(roots, "/sys/fs/cgroup/"+name) {
		var dirs []string
		_ = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				dirs = append(dirs, path)
			}
			return nil
		})
		for _, dir := range slices.Backward(dirs) {
			_ = os.Remove(dir)
		}
	}
}

func (d *docker) serve(name string, port int, flags ...string) {
	d.do(slices.Concat([]string{"run", "-d", "--name=" + name, "-l", "SERVICE_NAME=web", "-p", fmt.Sprint(port, ":80")}, flags, []string{"web"})...)
}

func TestDockerEvents(t *testing.T) {
	lab.Both(t, func(t *testing.T, dc *lab.Datacenter) {
		d, h := newDocker(t), newHostAt(t, dc, dockerSocket)
		d.serve("web-1", 8000, "--health-cmd=test -e /www/health", "--health-interval=200ms", "--health-retries=1")
		h.awaitDNS("web", 8000)
		for _, step := range [][2][]string{
			{{"exec", "web-1", "rm", "/www/health"}, {"exec", "web-1", "touch", "/www/health"}},
			{{"pause", "web-1"}, {"unpause", "web-1"}},
			{{"stop", "web-1"}, {"start", "web-1"}},
			{{"kill", "web-1"}, {"restart", "web-1"}},
		} {
			d.do(step[0]...)
			h.awaitDNS("web")
			d.do(step[1]...)
			h.awaitDNS("web", 8000)
		}
	})
}

// TestDockerShutsDown stops the engine, which closes its socket and then stops its containers.
func TestDockerShutsDown(t *testing.T) {
	lab.Both(t, func(t *testing.T, dc *lab.Datacenter) {
		d, h := newDocker(t), newHostAt(t, dc, dockerSocket)
		d.serve("always", 8000, "--restart=always")
		d.serve("deaf", 8001, "--restart=always", "--stop-signal=WINCH", "--stop-timeout=2") // only SIGKILL ends it
		for round := range 3 {
			d.serve(fmt.Sprint("once", round), 8002)
			h.awaitDNS("web", 8000, 8001, 8002)
			d.daemon.Stop(t, syscall.SIGTERM)
			t.Logf("out of DNS %v after the engine's exit", h.awaitDNS("web"))
			d.start()
			h.awaitDNS("web", 8000, 8001)
		}
	})
}

// TestDockerLiveRestore stops an engine that leaves its containers running.
func TestDockerLiveRestore(t *testing.T) {
	lab.Both(t, func(t *testing.T, dc *lab.Datacenter) {
		d, h := newDocker(t, "--live-restore"), newHostAt(t, dc, dockerSocket)
		d.serve("web-1", 8000, "--health-cmd=true", "--health-interval=5s") // Docker 25 and later reset its health to "starting"
		h.awaitDNS("web", 8000)
		_, before := h.catalog()
		d.daemon.Stop(t, syscall.SIGTERM)
		h.awaitSource("an error", func(s sources.Source) bool { return s.Failures > 2 })
		h.awaitDNS("web", 8000)
		d.start()
		h.awaitSource("a comparison", func(s sources.Source) bool { return s.Error == "" })
		if all, index := h.catalog(); index != before {
			t.Errorf("the catalog has %q at index %d; it was %d", all, index, before)
		}
		d.do("stop", "web-1")
		h.awaitDNS("web")
	})
}

// TestDockerSlowStop stops containers that ignore their stop signal, one while the agent runs and one while it is down.
func TestDockerSlowStop(t *testing.T) {
	lab.Both(t, func(t *testing.T, dc *lab.Datacenter) {
		d, h := newDocker(t), newHostAt(t, dc, dockerSocket)
		for i, name := range []string{"seen", "missed", "other"} {
			d.serve(name, 8000+i, "--stop-signal=WINCH")
		}
		h.awaitDNS("web", 8000, 8001, 8002)
		stop := func(name string) {
			d.Serve(t, "stop", "--time=600", name)
			harness.Await(t, "the signal", func() bool {
				return d.do("events", "--since=1h", "--until=0s", "--filter=event=kill", "--filter=container="+name) != ""
			})
		}
		stop("seen")
		h.awaitDNS("web", 8001, 8002)
		h.Stop(t, syscall.SIGUSR2)
		for range 90 { // the engine keeps 256 events, and each of these commands has three
			d.do("exec", "other", "touch", "/www/health")
		}
		stop("missed")
		h.start()
		h.awaitSource("a comparison", func(s sources.Source) bool { return s.Entries == 1 })
		h.awaitDNS("web", 8002)
		d.do("kill", "seen")
		d.do("wait", "seen")
		d.do("start", "seen")
		h.awaitDNS("web", 8000, 8002)
	})
}

// awaitProblem waits until the source reports a problem with text.
func (h *host) awaitProblem(text string) {
	h.t.Helper()
	h.awaitSource(text, func(s sources.Source) bool { return strings.Contains(fmt.Sprint(s.Problems), text) })
}

func TestDockerSharedNetwork(t *testing.T) {
	lab.Both(t, func(t *testing.T, dc *lab.Datacenter) {
		d, h := newDocker(t), newHostAt(t, dc, dockerSocket)
		d.do("run", "-d", "--name=vpn", "--stop-timeout=0", "-p", "8000:80", "-p", "8001:81", "web", "sleep", "600")
		shared := []string{"run", "-d", "--network=container:vpn", "--stop-timeout=0", "-l", "SERVICE_CHECK_INTERVAL=1s"}
		d.do(slices.Concat(shared, []string{"--name=app", "-l", "SERVICE_80_NAME=web", "-l", "SERVICE_CHECK_HTTP=/health", "web"})...)
		d.do(slices.Concat(shared, []string{"-l", "SERVICE_80_NAME=web-inner", "-l", "SERVICE_NETWORK=bridge", "-l", "SERVICE_CHECK_TCP=1",
			"web", "sleep", "600"})...)
		h.awaitDNS("web", 8000)
		h.awaitDNS("web-inner", 80)
		d.do("restart", "vpn")
		h.awaitProblem("the container vpn has stopped or restarted")
		d.do("restart", "app")
		h.awaitDNS("web", 8000)
		h.awaitDNS("web-inner")
	})
}

// TestDockerSwarm follows the advice that a task of a swarm service gets.
func TestDockerSwarm(t *testing.T) {
	lab.Both(t, func(t *testing.T, dc *lab.Datacenter) {
		d, h := newDocker(t), newHostAt(t, dc, dockerSocket)
		d.do("swarm", "init", "--advertise-addr=127.0.0.1", "--listen-addr=127.0.0.1")
		defer d.do("swarm", "leave", "--force")
		defer func() {
			if t.Failed() {
				t.Log(d.do("service", "ps", "--no-trunc", "mesh", "host", "overlay"))
			}
		}()
		d.do("network", "create", "--driver=overlay", "app")
		create := []string{"service", "create", "--detach", "--no-resolve-image", "--stop-grace-period=1s"}
		for _, flags := range []string{
			"--name=mesh --container-label=SERVICE_NAME=web-mesh --publish=8001:80",
			"--name=host --container-label=SERVICE_NAME=web --publish=mode=host,published=8000,target=80",
			"--name=overlay --env=SERVICE_80_NAME=web-overlay --env=SERVICE_NETWORK=app --network=app",
		} {
			d.do(slices.Concat(create, strings.Fields(flags), []string{"web"})...)
		}
		h.awaitDNS("web", 8000)
		h.awaitDNS("web-overlay", 80)
		h.awaitProblem("mode=host")
	})
}
