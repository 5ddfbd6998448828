package lab

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/test/harness"
)

// Process is an agent in its own process, so that a test can kill it.
type Process struct {
	*API
	*harness.Agent
}

// Spawn starts a single server with its data and its log in dir.
func Spawn(t testing.TB, bin, addr, dir string, args ...string) *Process {
	t.Helper()
	p := &Process{API: realAPI(t, addr, ""), Agent: &harness.Agent{Binary: bin, Addr: addr, Dir: dir}}
	p.Start(t, append([]string{"-server", "-bootstrap-expect=1", "-node=node-a", "-data-dir=" + filepath.Join(dir, "data")}, args...)...)
	return p
}

// Register adds a passing service to the catalog. It returns the service's index, or 0 if only the write has succeeded.
func (p *Process) Register(name string) (uint64, error) {
	_, err := p.Client.Catalog().Register(&api.CatalogRegistration{
		Node: "ext", Address: "10.0.0.1",
		Service: &api.AgentService{ID: name, Service: name, Port: 1},
		Checks:  api.HealthChecks{{CheckID: name, Name: name, ServiceID: name, Status: api.HealthPassing}},
	}, nil)
	if err != nil {
		return 0, err
	}
	_, meta, err := p.Client.Catalog().Service(name, "", nil)
	if err != nil {
		return 0, nil // the write itself was acknowledged
	}
	return meta.LastIndex, nil
}

// RSS returns the resident memory of a process in KiB.
func RSS(t testing.TB, pid int) int {
	t.Helper()
	f, err := os.Open(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for s := bufio.NewScanner(f); s.Scan(); {
		if rest, ok := strings.CutPrefix(s.Text(), "VmRSS:"); ok {
			n, err := strconv.Atoi(strings.Fields(rest)[0])
			if err != nil {
				t.Fatal(err)
			}
			return n
		}
	}
	t.Fatal("no VmRSS")
	return 0
}
