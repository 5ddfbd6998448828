package keys

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
)

// binary is the path of the consul binary, which the Makefile builds.
var binary = os.Getenv("CONSUL_BINARY")

func TestMain(m *testing.M) {
	if at := os.Getenv(candidateOf); at != "" {
		if err := candidate(at); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(run(m))
}

func run(m *testing.M) int {
	if binary == "" {
		fmt.Fprintln(os.Stderr, "CONSUL_BINARY is not set; run make interop-keys")
		return 1
	}
	return m.Run()
}

// loopback returns a random address in 127.0.0.0/8, so that parallel tests hardly ever
// collide.
func loopback() string {
	return fmt.Sprintf("127.%d.%d.%d", 64+rand.IntN(64), 1+rand.IntN(254), 1+rand.IntN(254))
}

// agent starts an agent process on its own address.
func agent(t *testing.T) (addr string, consul *api.Client) {
	t.Helper()
	addr = loopback()
	start(t, program{name: "agent", path: binary, args: []string{"agent", "-dev", "-node=here", "-bind=" + addr, "-client=" + addr}})
	consul, err := api.NewClient(&api.Config{Address: addr + ":8500"})
	if err != nil {
		t.Fatal(err)
	}
	poll(t, "a leader", func() error {
		_, _, err := consul.Session().List(&api.QueryOptions{RequireConsistent: true})
		return err
	})
	return addr, consul
}

// program is a program that runs until the test ends.
type program struct {
	name, path string
	args       []string
	prepare    func(*exec.Cmd)
}

// start starts a program. If the test fails, it prints the program's output.
func start(t *testing.T, p program) *exec.Cmd {
	t.Helper()
	logs, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(p.path, p.args...)
	cmd.Stdout, cmd.Stderr = logs, logs
	if p.prepare != nil {
		p.prepare(cmd)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		kill(cmd)
		if t.Failed() {
			text, err := os.ReadFile(logs.Name())
			t.Logf("log of %s: %v\n%s", p.name, err, text)
		}
	})
	return cmd
}

// kill ends a program. Further calls do nothing.
func kill(cmd *exec.Cmd) {
	if cmd.ProcessState == nil {
		_ = cmd.Process.Kill() // it may have ended by itself
		_ = cmd.Wait()         // always reports the signal
	}
}

// need skips the test if a program is not installed.
func need(t *testing.T, paths ...string) {
	t.Helper()
	for _, path := range paths {
		if _, err := exec.LookPath(path); err != nil {
			t.Skipf("SKIPPED: %v; make interop-keys as root installs it where apt-get can", err)
		}
	}
}

// patience is longer than a database takes to start on a busy machine.
const patience = 2 * time.Minute

// poll repeats ok until it returns nil.
func poll(t *testing.T, what string, ok func() error) {
	t.Helper()
	deadline := time.After(patience)
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		err := ok()
		if err == nil {
			return
		}
		select {
		case <-tick.C:
		case <-deadline:
			t.Fatalf("waited in vain for %s: %v", what, err)
		}
	}
}
