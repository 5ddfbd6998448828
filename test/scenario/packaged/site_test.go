package packaged_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"consul.internal/configs"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

func TestMain(m *testing.M) { lab.Main(m) }

const (
	joinAll      = `retry_join = ["a", "b", "c"]` + "\n"
	threeServers = joinAll + "server = true\nbootstrap_expect = 3\n"
)

// site has the machines a, b, c and w, on which the package is installed.
type site struct {
	*lab.Cluster
	secured  bool // the operator's files have a gossip key and ACLs
	packaged string
}

// withSite runs test twice: plain, and with a gossip key and ACLs.
func withSite(t *testing.T, test func(s *site)) {
	t.Parallel()
	for name, secured := range map[string]bool{"plain": false, "secured": true} {
		t.Run(name, func(t *testing.T) { runSite(t, secured, test) })
	}
}

func runSite(t *testing.T, secured bool, test func(s *site)) {
	t.Parallel()
	text := harness.Good(os.ReadFile("../../../configs/samples/consul.d/agent.hcl"))(t)
	lab.Bubble(t, func(t *testing.T) {
		s := &site{Cluster: lab.NewCluster(t), secured: secured, packaged: string(text)}
		for _, key := range []string{"a", "b", "c", "w"} {
			s.Must(os.Mkdir(s.configDir(key), 0o700))
			s.Add(lab.Spec{Key: key, Flags: []string{"-config-dir=" + s.configDir(key), "-client=0.0.0.0", "-retry-interval=1s"}})
			s.write(key, configs.PackagedFile, s.packaged)
		}
		test(s)
	})
}

func (s *site) configDir(key string) string { return filepath.Join(s.Dir, key+".d") }

func (s *site) write(key, file, text string) {
	harness.Write(s.T, filepath.Join(s.configDir(key), file), text)
}

// configure writes a file of the operator.
func (s *site) configure(key, file, text string) {
	if s.secured {
		text += "\nencrypt = \"pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s=\"\n" + lab.Denying(lab.RootToken, true)
	}
	s.write(key, file, text)
}

// try runs a machine on loopback with the package's file, registers the service named after it, calls use, and stops the agent.
func (s *site) try(key string, use func()) {
	s.T.Helper()
	n := s.Nodes[key]
	ip := n.IP
	s.Move(n, "127.0.0.1")
	s.Up(key)
	s.must(key, fmt.Sprintf(`PUT /v1/agent/service/register {"Name": %q, "Check": {"TTL": "999h", "Status": "passing"}}`, key))
	s.Eventually(lab.Recovery, "the first start", s.answers(key, key+".service", key))
	use()
	s.Must(s.Stop(n))
	s.Move(n, ip)
}

func (s *site) call(at, request, want string) lab.Look {
	return func() error {
		status, body := s.Nodes[at].Send(lab.RootToken, request)
		return lab.Unless(status == http.StatusOK && strings.Contains(body, want), "%s at %s: %d %s, want %q", request, at, status, body, want)
	}
}

func (s *site) must(at, request string) {
	s.T.Helper()
	s.Eventually(lab.Recovery, "a request", s.call(at, request, ""))
}

// answers checks that an agent gives the addresses of the machines in want for a name. Each letter of want is a key.
func (s *site) answers(at, name, want string) lab.Look {
	return func() error {
		text := "NOERROR"
		for key := range strings.SplitSeq(want, "") {
			text += " " + s.Nodes[key].IP
		}
		got := s.Nodes[at].Ask(name)
		return lab.Unless(got == text, "%s answers %q for %s, want %q", at, got, name, text)
	}
}

// hasSetAside checks how many former clusters with a raft log are in a machine's data directory.
func (s *site) hasSetAside(key string, want int) lab.Look {
	return func() error {
		found, err := filepath.Glob(filepath.Join(s.Nodes[key].Dir(), "former-*", "raft", "wal"))
		return lab.Unless(err == nil && len(found) == want, "%s has set aside %v (%v), want %d clusters", key, found, err, want)
	}
}

// startThree gives a, b and c the file for three servers, and waits until they are one cluster.
func (s *site) startThree() {
	s.T.Helper()
	for _, key := range []string{"a", "b", "c"} {
		s.configure(key, configs.PackagedFile, threeServers)
		s.Up(key)
	}
	for _, key := range []string{"a", "b", "c"} {
		s.Eventually(time.Minute, "one cluster", s.answers(key, "consul.service", "abc"))
	}
}

// wantRefusal checks that an agent does not start with the role of the package's file.
func (s *site) wantRefusal(key string) {
	s.T.Helper()
	err := s.Start(s.Nodes[key])
	for _, want := range []string{"local.hcl:1:1: retry_join is set", "set server = false", "bootstrap_expect to the number of servers"} {
		if !strings.Contains(fmt.Sprint(err), want) {
			s.T.Fatalf("the start of %s returned %v, want an error with %q", key, err, want)
		}
	}
}
