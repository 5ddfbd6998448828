package mesh

import (
	"bufio"
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// separate is an agent whose sidecars run in "consul connect sidecars", as a user without capabilities.
type separate struct {
	*agent
	proxy  *process
	binary string
}

func newSeparate(t *testing.T, n int, config ...string) *separate {
	const user = 61500
	home := dir()
	must(0, os.Chown(home, user, user))
	s := &separate{binary: home + "/consul"}
	s.install()
	s.proxy = start(t, as(user, s.binary, "connect", "sidecars", "-socket", home+"/proxy.sock")...)
	s.agent = newAgent(t, n, append(config, fmt.Sprintf(`connect { builtin_proxy = false proxy_socket = "%s/proxy.sock" }`, home))...)
	s.connected(t)
	return s
}

// install replaces the proxy's binary, as a package manager does.
func (s *separate) install() {
	must(run("cp", must(exec.LookPath("consul")), s.binary+".new"))
	must(0, os.Rename(s.binary+".new", s.binary))
}

type proxyProcess struct {
	PID     int
	Retired bool
}

func (s *separate) processes() ([]proxyProcess, error) {
	body, err := s.request(root, "GET", "/v1/internal/connect/proxy", "")
	if err != nil {
		return nil, err
	}
	return decode[struct{ Processes []proxyProcess }](body).Processes, nil
}

// connected waits until one process listens that is none of the former ones, and returns its ID.
func (s *separate) connected(t *testing.T, former ...int) (pid int) {
	t.Helper()
	eventually(t, "the proxy", func() error {
		all, err := s.processes()
		all = slices.DeleteFunc(all, func(p proxyProcess) bool { return p.Retired })
		if len(all) == 1 {
			pid = all[0].PID
		}
		return cmp.Or(err, expect(len(all) == 1 && !slices.Contains(former, pid), "processes: %v", all))
	})
	return pid
}

func (s *separate) upgrade(t *testing.T) {
	old := s.connected(t)
	s.install()
	must(0, s.proxy.Cmd.Process.Signal(syscall.SIGHUP))
	s.connected(t, old)
}

// load runs clients until it is stopped. Each failure fails the test.
type load struct {
	t    *testing.T
	wg   sync.WaitGroup
	done atomic.Bool

	fresh                                             atomic.Bool  // new connections are wanted
	connecting                                        atomic.Int64 // clients that make new connections
	streams, sessions, calls, clients, bytes, queries atomic.Int64
}

func (l *load) repeat(what string, count *atomic.Int64, do func() error) {
	l.wg.Go(func() {
		for tick := time.Tick(5 * time.Millisecond); !l.done.Load(); <-tick {
			if err := do(); err != nil {
				l.t.Errorf("at %s, %s failed: %v", time.Now().Format(time.StampMilli), what, err)
				return
			}
			count.Add(1)
		}
	})
}

// connect repeats a client that makes a new connection, for as long as l.fresh is set.
func (l *load) connect(what string, count *atomic.Int64, do func() error) {
	l.fresh.Store(true)
	l.repeat(what, new(atomic.Int64), func() error {
		l.connecting.Add(1)
		defer l.connecting.Add(-1)
		if !l.fresh.Load() {
			return nil
		}
		count.Add(1)
		return do()
	})
}

// progress waits until count has grown.
func (l *load) progress(count *atomic.Int64) {
	before := count.Load()
	eventually(l.t, "the clients", func() error { return expect(count.Load() > before+20 || l.t.Failed(), "they make no progress") })
}

func (l *load) stop() {
	l.done.Store(true)
	l.wg.Wait()
}

// stream opens a connection to an echo, and compares checksums on it until the end.
func (l *load) stream(addr string) {
	c, _, err := greeted(addr)
	must(0, err)
	l.t.Cleanup(func() { _ = c.Close() })
	l.streams.Add(1)
	sent, got := make([]byte, 4096), make([]byte, 4096)
	l.repeat("a stream to "+addr, new(atomic.Int64), func() error {
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		_, _ = rand.Read(sent)
		_, _ = c.Write(sent)
		n, err := io.ReadFull(c, got)
		l.bytes.Add(int64(n))
		return cmp.Or(err, expect(sha256.Sum256(sent) == sha256.Sum256(got), "the checksums differ"))
	})
}

// session opens a PostgreSQL session, and counts in a temporary table, which a new session would lack.
func (l *load) session(host, port string) {
	cmd := exec.Command(pgBin()+"psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-h", host, "-p", port, "-U", "postgres")
	in, out := must(cmd.StdinPipe()), bufio.NewReader(must(cmd.StdoutPipe()))
	cmd.Stderr = os.Stderr
	must(0, cmd.Start())
	l.t.Cleanup(func() { _, _ = in.Close(), cmd.Wait() })
	n := 0
	ask := func() error {
		n++
		fmt.Fprintln(in, "update t set n = n + 1 returning n;")
		line, err := out.ReadString('\n')
		return cmp.Or(err, expect(line == fmt.Sprintln(n), "answer %q, want %d", line, n))
	}
	fmt.Fprintln(in, "create temporary table t as select 0 as n;")
	must(0, ask())
	l.sessions.Add(1)
	l.repeat("a session with "+host, &l.queries, ask)
}

// TestRestartsAndUpgrades restarts the agents at both ends twenty times, and upgrades both proxies five times.
func TestRestartsAndUpgrades(t *testing.T) {
	const acls = `acl { enabled = true default_policy = "deny" tokens { initial_management = "` + root + `" default = "` + root + `" } }`
	data := dir()
	must(run("chown", "postgres", data))
	must(run(as("postgres", pgBin()+"initdb", "-N", "-A", "trust", data)...))
	start(t, as("postgres", pgBin()+"postgres", "-D", data, "-F", "-h", "127.0.0.1", "-k", data, "-p", "7001")...)
	listen(t, "127.0.0.1:7000", echo('a'))
	server := newAgent(t, 1, acls)
	client := strings.Replace(acls, `initial_management = "`+root+`"`, "", 1)
	machines := []*separate{newSeparate(t, 2, client, caller("db", "pg")), newSeparate(t, 3, client, service("db", 7000), service("pg", 7001))}
	server.intend("web", "db", "allow")
	server.intend("web", "pg", "allow")
	reaches(t, byName, 'a')
	psql := func(host, port string) error {
		_, err := run(pgBin()+"psql", "-XAt", "-h", host, "-p", port, "-U", "postgres", "-c", "select 1")
		return err
	}
	eventually(t, "PostgreSQL", func() error { return psql("pg.virtual.consul", "5432") })
	// The agent is this machine's only name server, so the names are resolved before it restarts.
	db, pg := must(net.LookupHost("db.virtual.consul"))[0]+":80", must(net.LookupHost("pg.virtual.consul"))[0]

	l := &load{t: t}
	defer l.stop()
	for _, addr := range []string{db, byPort} {
		l.connect("a new connection to "+addr, &l.calls, func() error { _, err := call(addr, 10000); return err })
	}
	l.connect("a new session", &l.clients, func() error { return psql(pg, "5432") })
	for round := range 20 {
		if round%4 == 0 { // each process gets connections of its own
			l.stream(db)
			l.stream(byPort)
			l.session(pg, "5432")
			l.session("127.0.0.1", "9001")
		}
		for _, m := range machines {
			pid := m.connected(t)
			m.Stop(t, syscall.SIGUSR2)
			if round == 9 { // an upgrade while the agent is away
				before := strings.Count(m.proxy.Output(t), "handed over")
				must(0, m.proxy.Cmd.Process.Signal(syscall.SIGHUP))
				eventually(t, "the handover", func() error { return expect(strings.Count(m.proxy.Output(t), "handed over") > before, "none") })
			}
			l.progress(&l.calls)
			m.start()
			if now := m.connected(t); (now != pid) != (round == 9) {
				t.Fatalf("in round %d the proxy's process was %d, and is %d", round, pid, now)
			}
			if round%4 == 1 && round != 9 {
				m.upgrade(t)
			}
		}
		if t.Failed() {
			t.FailNow()
		}
	}
	// A crash breaks no connection either. But the servers take the node for dead, so new ones are tested only at the caller.
	machines[0].Stop(t, syscall.SIGKILL)
	l.progress(&l.calls)
	machines[0].start()
	machines[0].connected(t)
	l.fresh.Store(false)
	eventually(t, "the last new connections", func() error { return expect(l.connecting.Load() == 0, "they go on") })
	machines[1].Stop(t, syscall.SIGKILL)
	passing(t, server, "db", 0)
	l.progress(&l.queries)
	machines[1].start()
	machines[1].connected(t)
	passing(t, server, "db", 1)
	l.stop()
	t.Logf("%d streams with %d MB and %d sessions with %d queries stayed open; %d new connections and %d new sessions succeeded",
		l.streams.Load(), l.bytes.Load()>>20, l.sessions.Load(), l.queries.Load(), l.calls.Load(), l.clients.Load())

	// The replaced processes still obey intentions, and end with their last connection.
	if all := must(machines[1].processes()); len(all) != 6 {
		t.Errorf("the processes are %v, want five replaced ones and the newest", all)
	}
	server.intend("web", "db", "deny")
	server.intend("web", "pg", "deny")
	for _, m := range machines {
		eventually(t, "the end of the replaced processes", func() error {
			all, err := m.processes()
			return cmp.Or(err, expect(len(all) == 1, "processes: %v", all))
		})
	}
}

// TestSeparateProxyFailures checks a failed upgrade, a killed worker, and a proxy that is missing.
func TestSeparateProxyFailures(t *testing.T) {
	listen(t, "127.0.0.1:7000", echo('a'))
	newAgent(t, 1, service("db", 7000))
	m := newSeparate(t, 2, caller("db"))
	reaches(t, byName, 'a')
	open, _, err := greeted(byPort)
	must(0, err)
	pid := m.connected(t)
	must(0, os.Remove(m.binary))
	must(0, os.WriteFile(m.binary, []byte("#!/bin/sh\nexit 3\n"), 0o755))
	must(0, m.proxy.Cmd.Process.Signal(syscall.SIGHUP))
	m.proxy.logs(t, "the new proxy did not start, so the old one goes on")
	must(0, exchange(open, 100))
	must(call(byName, 100))

	must(0, os.WriteFile(m.binary, []byte("#!/bin/sh\necho hanging\nexec sleep 600\n"), 0o755))
	must(0, m.proxy.Cmd.Process.Signal(syscall.SIGHUP))
	m.proxy.logs(t, "hanging")
	m.install()
	must(0, syscall.Kill(pid, syscall.SIGKILL))
	m.proxy.logs(t, "the new proxy hangs")
	m.connected(t, pid)
	reaches(t, byName, 'a')
	eventually(t, "the agent's metrics", func() error {
		text := string(m.get("/v1/agent/metrics?format=prometheus"))
		return expect(strings.Contains(text, `consul_mesh_proxy_connections{side="outbound",source="web",destination="db"}`), "they lack the proxy's")
	})

	m.proxy.Stop(t, syscall.SIGTERM)
	if state := m.proxy.Cmd.ProcessState; !state.Success() {
		t.Errorf("the proxy ended with %v", state)
	}
	args := []string{"consul", "doctor", "-http-addr", m.url}
	for n, arg := range m.args {
		if arg == "-config-file" || arg == "-data-dir" {
			args = append(args, arg, m.args[n+1])
		}
	}
	if out, _ := run(args...); !strings.Contains(out, "no proxy answers at") {
		t.Errorf("doctor does not miss the proxy:\n%s", out)
	}
}

// TestRevokedDNSToken checks that sidecars which refuse all connections turn critical, wherever the proxy runs.
func TestRevokedDNSToken(t *testing.T) {
	const acls = `acl { enabled = true default_policy = "deny" tokens { %s } }`
	listen(t, "127.0.0.1:7000", echo('a'))
	server := newAgent(t, 1, fmt.Sprintf(acls, `initial_management = "`+root+`"`))
	token := decode[struct{ AccessorID, SecretID string }](server.put("/v1/acl/token", `{"TemplatedPolicies":[{"TemplateName":"builtin/dns"}]}`))
	config := fmt.Sprintf(acls, fmt.Sprintf("default = %q dns = %q", root, token.SecretID))
	machines := []*agent{newAgent(t, 3, config, service("db", 7000)), newSeparate(t, 4, config, service("db", 7000)).agent}
	passing(t, server, "db", 2)
	must(server.request(root, "DELETE", "/v1/acl/token/"+token.AccessorID, ""))
	passing(t, server, "db", 0)
	for _, m := range machines {
		m.put("/v1/agent/token/dns", `{"Token":"`+root+`"}`)
	}
	passing(t, server, "db", 2)
}

// passing waits until so many sidecars of a service are healthy.
func passing(t *testing.T, server *agent, service string, want int) {
	t.Helper()
	eventually(t, "the sidecars of "+service, func() error {
		got := len(decode[[]any](server.get("/v1/health/connect/" + service + "?passing")))
		return expect(got == want, "%d are passing, want %d", got, want)
	})
}
