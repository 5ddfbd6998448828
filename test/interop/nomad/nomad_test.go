//go:build interop

// Package nomad_test runs jobs in Nomad, which registers them in the product.
package nomad_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
	"github.com/hashicorp/consul/api"
)

// rules are those of docs/guides/integrations.md.
const rules = `
agent_prefix ""   { policy = "read" }
node_prefix ""    { policy = "write" }
service_prefix "" { policy = "write" }`

const identities = `
  service_identity {
    aud = ["consul.io"]
    ttl = "1h"
  }
  task_identity {
    aud = ["consul.io"]
    ttl = "1h"
  }`

// site is a Nomad beside a client agent.
type site struct {
	*testing.T
	*lab.Datacenter
	nomad        lab.Program
	agent        *lab.Client
	data, broken string // Nomad's directory, and one in which a file fails the check of the port of its name
}

// open starts Nomad with more lines in its client block.
func open(t *testing.T, d *lab.Datacenter, agent *lab.Client, client string) *site {
	s := &site{T: t, Datacenter: d, agent: agent, data: t.TempDir(), broken: t.TempDir()}
	s.nomad = lab.Program{Path: os.Getenv("NOMAD")}
	workloads := ""
	if d.Root != "" {
		workloads = identities
	}
	file := lab.NomadConfig(t, s.data, client, s.agent.Addr+":8500", d.Token(t, "nomad", rules), workloads)
	s.nomad.Serve(t, "agent", "-config="+file)
	s.named("http.nomad", 1)
	s.named("nomad-client", 1)
	if d.Root != "" {
		setup := lab.Program{Path: s.nomad.Path, Env: []string{"CONSUL_HTTP_ADDR=" + s.agent.Addr + ":8500", "CONSUL_HTTP_TOKEN=" + d.Root}}
		// This fails until Nomad has made its first key.
		setup.Insist(t, "setup", "consul", "-y", "-jwks-url=http://127.0.0.1:4646/.well-known/jwks.json")
	}
	t.Cleanup(func() { // Nomad's tasks outlive its agent, and their directories have mounts
		for _, job := range []string{"web", "api"} {
			_, _ = s.nomad.Try(context.Background(), "job", "stop", "-purge", job) // it may be stopped already, or not exist
		}
		_, _ = s.nomad.Try(context.Background(), "system", "gc")
	})
	return s
}

// named waits until a name has so many instances, and returns their ports.
func (s *site) named(name string, want int) (ports []int) {
	s.Helper()
	harness.Eventually(s, name, func(ctx context.Context) (err error) {
		if ports, err = lab.Ports(ctx, &s.agent.Agent, name+".service.consul"); err == nil && len(ports) != want {
			err = fmt.Errorf("it has the ports %v, want %d", ports, want)
		}
		return err
	})
	return ports
}

// serves waits until a name has so many instances, which all reply with a text.
func (s *site) serves(name string, instances int, want string) {
	s.Helper()
	harness.Eventually(s, name+" to say "+want, func(context.Context) error {
		for _, port := range s.named(name, instances) {
			resp, err := http.Get(fmt.Sprint("http://127.0.0.1:", port))
			if err != nil {
				return err
			}
			body, err := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if strings.TrimSpace(string(body)) != want {
				return fmt.Errorf("port %d says %q, %v", port, body, err)
			}
		}
		return nil
	})
}

// rendered waits until the template of a task lists exactly these ports.
func (s *site) rendered(ports ...int) {
	s.Helper()
	harness.Await(s, fmt.Sprint("a template with the ports ", ports), func() bool {
		files, _ := filepath.Glob(filepath.Join(s.data, "alloc/*/web/local/peers")) // the pattern is valid
		return slices.ContainsFunc(files, func(file string) bool {
			text, _ := os.ReadFile(file) // an error leaves it empty
			return fmt.Sprint(slices.Sorted(strings.FieldsSeq(string(text)))) == fmt.Sprint(ports)
		})
	})
}

func (s *site) deploy(release string) {
	s.Helper()
	server, err := filepath.Abs("../../../scripts/demo-web.pl")
	lab.Must(s.T, err)
	s.nomad.Insist(s.T, "job", "run", "-detach", "-var=release="+release, "-var=server="+server, "-var=broken="+s.broken,
		"testdata/web.nomad.hcl")
}

func (s *site) paint(color string) {
	s.Helper()
	_, err := s.API.KV().Put(&api.KVPair{Key: "web/color", Value: []byte(color)}, nil)
	lab.Must(s.T, err)
}

func TestNomad(t *testing.T) {
	lab.Both(t, func(t *testing.T, d *lab.Datacenter) {
		s := open(t, d, d.Join(t, "worker"), `network_interface = "lo"`)
		s.paint("red")
		s.deploy("one")
		s.serves("live.web", 2, "one red")
		ports := s.named("web", 2)
		s.rendered(ports...)
		if d.Root != "" {
			logins, _, err := d.API.ACL().TokenListFiltered(api.ACLTokenFilterOptions{AuthMethod: "nomad-workloads"}, nil)
			if err != nil || len(logins) < 4 {
				t.Errorf("%d tokens of logins, want one for each of two services and two tasks: %v", len(logins), err)
			}
		}

		t.Log("a check fails and passes again")
		flag := filepath.Join(s.broken, strconv.Itoa(ports[0]))
		lab.Must(t, os.WriteFile(flag, nil, 0o600))
		if left := s.named("web", 1); left[0] != ports[1] {
			t.Errorf("port %d is left, want %d", left[0], ports[1])
		}
		s.rendered(ports[1])
		lab.Must(t, os.Remove(flag))
		s.named("web", 2)

		t.Log("a changed key restarts the tasks")
		s.paint("green")
		s.serves("live.web", 2, "one green")

		t.Log("a canary is deployed and promoted")
		s.deploy("two")
		s.serves("canary.web", 1, "two green")
		s.serves("live.web", 2, "one green")
		s.nomad.Insist(t, "job", "promote", "-detach", "web")
		s.serves("live.web", 2, "two green")
		s.named("canary.web", 0)

		t.Log("the agent is killed and restarted")
		s.agent.Kill(t)
		s.agent.Restart(t)
		s.paint("blue")
		s.serves("live.web", 2, "two blue")

		t.Log("the job stops")
		s.nomad.Insist(t, "job", "stop", "web")
		harness.Eventually(t, "an empty catalog", func(context.Context) error {
			left, _, err := d.API.Catalog().Service("web", "", nil)
			if err == nil && len(left) > 0 {
				err = fmt.Errorf("%d instances are left", len(left))
			}
			return err
		})
	})
}
