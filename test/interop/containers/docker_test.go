//go:build interop

package containers

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"consul.internal/agent/sources"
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
	stop := lab.Program{Path: "dockerd"}.Serve(d.t, d.flags...)
	d.stopAPI = stop
	d.t.Cleanup(func() {
		remove := lab.Program{Path: "sh", Env: d.Env}
		_, _ = remove.Try(context.Background(), "-c", "docker ps -aq | xargs -r docker rm -f") // fails if the engine is stopped
		stop(syscall.SIGTERM)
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
			d.stopAPI(syscall.SIGTERM)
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
		d.serve("web-1", 8000)
		h.awaitDNS("web", 8000)
		_, before := h.catalog()
		d.stopAPI(syscall.SIGTERM)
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
