//go:build interop

package nomad_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
	"github.com/hashicorp/consul/api"
)

// sidecarClient is Nomad's client block for the jobs of docs/guides/nomad.md. The tasks see only two programs and the users.
const sidecarClient = `
  network_interface = "eth0"
  cni_path          = "/usr/lib/cni"
  cni_config_dir    = %q
  chroot_env {
    %q = "/usr/bin/consul"
    "/bin/busybox" = "/bin/busybox"
    "/etc/passwd"  = "/etc/passwd"
  }`

// fromPage returns the block of docs/guides/nomad.md that has this info string.
func fromPage(t *testing.T, info string) string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/guides/nomad.md")
	lab.Must(t, err)
	found := regexp.MustCompile("(?s)```" + regexp.QuoteMeta(info) + "\n(.*?)```").FindSubmatch(page)
	if found == nil {
		t.Fatalf("docs/guides/nomad.md has no block %q", info)
	}
	return string(found[1])
}

// calls waits until a request from inside the allocation of web is answered by api, or is reset.
func (s *site) calls(answered bool) {
	s.Helper()
	harness.Eventually(s, fmt.Sprint("a request to api, answered: ", answered), func(ctx context.Context) error {
		out, err := s.nomad.Try(ctx, "alloc", "exec", "-i=false", "-task=web", "-job", "web",
			"/bin/busybox", "wget", "-qO-", "http://127.0.0.1:9191")
		if (answered && out == "hello from api") || (!answered && err != nil && strings.Contains(err.Error(), "reset by peer")) {
			return nil
		}
		return fmt.Errorf("got %q, %v", out, err)
	})
}

// files returns the content of the files in Nomad's allocations that match a pattern, by path.
func (s *site) files(pattern string) map[string]string {
	paths, _ := filepath.Glob(filepath.Join(s.data, "alloc/*", pattern)) // the pattern is valid
	all := map[string]string{}
	for _, path := range paths {
		text, _ := os.ReadFile(path) // an error leaves it empty
		all[path] = string(text)
	}
	return all
}

// TestSidecars runs the jobs of docs/guides/nomad.md beside an agent that has the built-in proxy.
func TestSidecars(t *testing.T) {
	lab.Both(t, func(t *testing.T, d *lab.Datacenter) {
		bin := t.TempDir()
		lab.Must(t, os.Symlink(harness.Binary(t), filepath.Join(bin, "consul")))
		t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
		agent := d.Join(t, "worker", "-hcl="+fromPage(t, "hcl"), "-hcl=connect { builtin_proxy = true }")
		s := open(t, d, agent, fmt.Sprintf(sidecarClient, t.TempDir(), harness.Binary(t)))
		t.Cleanup(func() {
			if t.Failed() {
				status, err := s.nomad.Try(context.Background(), "job", "status", "-verbose", "web")
				t.Log(status, err, s.files("alloc/logs/*.std*"))
			}
		})
		consul := lab.Program{Path: harness.Binary(t), Env: []string{"CONSUL_HTTP_ADDR=" + agent.Addr + ":8500", "CONSUL_HTTP_TOKEN=" + d.Root}}
		consul.Insist(t, "intention", "create", "web", "api")
		for _, job := range []string{"api.nomad.hcl", "web.nomad.hcl"} {
			text := fromPage(t, "conf file="+job)
			if d.Root == "" {
				text = regexp.MustCompile(`(?m)^ *(user|env) .*$`).ReplaceAllString(text, "")
			}
			s.nomad.Insist(t, "job", "run", "-detach", lab.File(t, job, text))
		}
		s.calls(true)
		harness.Await(t, "the job's own request", func() bool {
			return strings.Contains(fmt.Sprint(s.files("alloc/logs/web.stdout.0")), "hello from api")
		})
		if c, err := net.Dial("tcp", "127.0.0.1:9191"); err == nil {
			_ = c.Close()
			t.Error("the agent's built-in proxy offers the upstream of web to the machine")
		}
		bootstraps := s.files("*/secrets/envoy_bootstrap.json")
		if len(bootstraps) != 2 {
			t.Errorf("want two bootstrap files: %v", bootstraps)
		}
		if d.Root != "" {
			logins, _, err := d.API.ACL().TokenListFiltered(api.ACLTokenFilterOptions{AuthMethod: "nomad-workloads"}, nil)
			if err != nil || len(logins) < 2 {
				t.Errorf("%d tokens of logins, want one for each service: %v", len(logins), err)
			}
			for _, token := range logins {
				if strings.Contains(fmt.Sprint(bootstraps), token.SecretID) {
					t.Errorf("a token is in %v", bootstraps)
				}
			}
		}

		t.Log("an intention stops the calls")
		consul.Insist(t, "intention", "create", "-replace", "-deny", "web", "api")
		s.calls(false)

		t.Log("a trial lets them through")
		consul.Insist(t, "intention", "trial", "-for=1h", "api")
		s.calls(true)
		harness.Await(t, "the trial in the log of the sidecar", func() bool {
			return strings.Contains(fmt.Sprint(s.files("alloc/logs/connect-proxy-api.stdout.0")), "a trial lets a denied connection through")
		})

		t.Log("the sidecars work without the agent, and learn of the trial's end when it is back")
		agent.Kill(t)
		s.calls(true)
		agent.Restart(t)
		consul.Insist(t, "intention", "trial", "-end", "api")
		s.calls(false)

		t.Log("the jobs stop")
		s.nomad.Insist(t, "job", "stop", "-detach", "web", "api")
		harness.Await(t, "Nomad to unmount and remove the allocations", func() bool {
			s.nomad.Insist(t, "system", "gc")
			return len(s.files("")) == 0
		})
	})
}
