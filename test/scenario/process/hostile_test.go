package process_test

import (
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/internal/tlsx"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

var hostileFull = flag.Bool("hostile.full", false, "run TestHostile at its full size and check response times")

// loadTest is an agent process under load, and the normal client that must still be
// served.
type loadTest struct {
	t *testing.T
	p *lab.Process
}

// loadClients opens the connections that load the agent. It runs in its own process,
// because its thousands of goroutines would slow down the normal client.
type loadClients struct {
	addr string // address of the agent
	wg   sync.WaitGroup
	next atomic.Uint32 // counts connections, to spread them over addresses
}

// attackVariable is the environment variable that makes the test binary run as
// attackers. It has the index of the attack, the number of connections and the agent's
// address.
const attackVariable = "HOSTILE_TEST_ATTACK"

func TestMain(m *testing.M) {
	spec := os.Getenv(attackVariable)
	if spec == "" {
		m.Run()
		return
	}
	var kind, n int
	var a loadClients
	if _, err := fmt.Sscan(spec, &kind, &n, &a.addr); err != nil {
		fmt.Fprintf(os.Stderr, "%s=%q: %v\n", attackVariable, spec, err)
		os.Exit(2)
	}
	ctx, stop := context.WithCancel(context.Background())
	a.keep(ctx, n, attacks()[kind].port, attacks()[kind].hold)
	_, _ = io.Copy(io.Discard, os.Stdin) // until the test closes the pipe or exits
	stop()
	a.wg.Wait()
}

// attack starts an attack with n connections and returns a function that ends it.
func (s *loadTest) attack(kind, n int) (end func()) {
	s.t.Helper()
	cmd := exec.CommandContext(s.t.Context(), os.Args[0])
	cmd.Env, cmd.Stderr = append(os.Environ(), fmt.Sprintf("%s=%d %d %s", attackVariable, kind, n, s.p.Addr)), os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		s.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	return func() {
		_ = in.Close() // tells the process to end
		if err := cmd.Wait(); err != nil {
			s.t.Errorf("the attackers: %v", err)
		}
	}
}

// dial dials from one of many addresses, so that the limits for a single address do
// not apply.
func (a *loadClients) dial(ctx context.Context, port string) (net.Conn, error) {
	n := a.next.Add(1) / 80
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 200, byte(n>>8), byte(n))}, Timeout: 5 * time.Second}
	return d.DialContext(ctx, "tcp", a.addr+port)
}

// keep holds n connections until ctx ends. It opens them within a second, and reopens
// each that ends at most once a second.
func (a *loadClients) keep(ctx context.Context, n int, port string, hold func(context.Context, net.Conn)) {
	for i := range n {
		a.wg.Go(func() {
			first := time.NewTimer(time.Second * time.Duration(i) / time.Duration(n))
			defer first.Stop()
			select {
			case <-first.C:
			case <-ctx.Done():
			}
			pause := time.NewTicker(time.Second)
			defer pause.Stop()
			for ctx.Err() == nil {
				if c, err := a.dial(ctx, port); err == nil {
					stop := context.AfterFunc(ctx, func() { _ = c.Close() })
					hold(ctx, c)
					stop()
					_ = c.Close()
				}
				select {
				case <-pause.C:
				case <-ctx.Done():
				}
			}
		})
	}
}

// drip sends text slowly, one byte every 2 s.
func drip(text string) func(context.Context, net.Conn) {
	return func(ctx context.Context, c net.Conn) {
		tick := time.NewTicker(2 * time.Second)
		defer tick.Stop()
		for i := 0; ; i++ {
			if _, err := c.Write([]byte{text[i%len(text)]}); err != nil {
				return
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
		}
	}
}

// say sends text and waits until the server closes the connection.
func say(text string) func(context.Context, net.Conn) {
	return func(_ context.Context, c net.Conn) {
		if _, err := io.WriteString(c, text); err == nil {
			_, _ = io.Copy(io.Discard, c) // until either side closes the connection
		}
	}
}

// body sends a request with a chunked body of 100 MB, without a length.
func body(_ context.Context, c net.Conn) {
	if _, err := io.WriteString(c, "PUT /v1/kv/flood HTTP/1.1\r\nHost: 127.0.0.1\r\nTransfer-Encoding: chunked\r\n\r\n"); err != nil {
		return
	}
	piece := fmt.Sprintf("%x\r\n%s\r\n", 64<<10, strings.Repeat("b", 64<<10))
	for range 100 << 20 / (64 << 10) {
		if _, err := io.WriteString(c, piece); err != nil {
			return
		}
	}
}

// handshake makes a TLS handshake and sends nothing more.
func handshake(ctx context.Context, c net.Conn) {
	_ = tls.Client(c, &tls.Config{InsecureSkipVerify: true}).HandshakeContext(ctx) // the server's identity does not matter
}

// figures are the measurements of an agent under load.
type figures struct {
	served, failed int
	p99            time.Duration
	rss, files     int // highest values, in KiB and in open files
}

// measure sends normal requests for the given time, and records their results and the
// size of the agent process.
func (s *loadTest) measure(what string, length time.Duration) figures {
	s.t.Helper()
	var f figures
	var took []time.Duration
	client := &http.Client{Timeout: 10 * time.Second}
	defer client.CloseIdleConnections()
	fresh := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	ask := func(c *http.Client, method, path string) {
		start := time.Now()
		req, err := http.NewRequest(method, "http://"+s.p.Addr+":8500"+path, strings.NewReader("v"))
		if err != nil {
			s.t.Fatal(err)
		}
		r, err := c.Do(req)
		if err == nil {
			_, _ = io.Copy(io.Discard, r.Body)
			_ = r.Body.Close()
		}
		if err != nil || r.StatusCode != http.StatusOK {
			f.failed++
			s.t.Logf("%s: %s %s: %v %v", what, method, path, r, err)
		} else {
			f.served++
		}
		took = append(took, time.Since(start))
	}
	tick, end := time.NewTicker(20*time.Millisecond), time.After(length)
	defer tick.Stop()
	for i := 0; ; i++ {
		select {
		case <-end:
			slices.Sort(took)
			f.p99 = took[len(took)*99/100]
			s.t.Logf("%-22s %d served, %d failed, p99 %v, RSS %d MB, %d files", what, f.served, f.failed, f.p99.Round(100*time.Microsecond), f.rss>>10, f.files)
			return f
		case <-tick.C:
		}
		ask(client, "GET", "/v1/catalog/service/consul")
		ask(fresh, "GET", "/v1/kv/normal")
		if i%5 == 0 {
			ask(client, "PUT", "/v1/kv/normal")
		}
		f.rss = max(f.rss, lab.RSS(s.t, s.p.Cmd.Process.Pid))
		open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", s.p.Cmd.Process.Pid))
		if err != nil {
			s.t.Fatal(err)
		}
		f.files = max(f.files, len(open))
	}
}

// maxFiles returns the limit of a process for open files.
func maxFiles(t *testing.T, pid int) int {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/limits", pid))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, "Max open files"); ok {
			n, err := strconv.Atoi(strings.Fields(rest)[0])
			if err != nil {
				t.Fatal(err)
			}
			return n
		}
	}
	t.Fatal("no limit on open files")
	return 0
}

// attack describes one kind of load.
type attack struct {
	name string
	part int // divides the number of connections
	port string
	hold func(context.Context, net.Conn)
}

func attacks() []attack {
	header := "GET /v1/status/leader HTTP/1.1\r\nHost: 127.0.0.1\r\nX-A: "
	large := header + strings.Repeat("h", 64<<10)
	return []attack{
		{"idle on 8500", 1, ":8500", say("")},
		{"idle after a request", 1, ":8500", say("GET /v1/status/leader HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")},
		{"idle on 8300", 1, ":8300", say("")},
		{"slowloris on 8500", 1, ":8500", drip(header)},
		{"slowloris on 8300", 1, ":8300", drip("\x16\x03\x01\x02\x00\x01")},
		{"slow bodies", 10, ":8500", say("PUT /v1/kv/slow HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 500000\r\n\r\n" + strings.Repeat("s", 1000))},
		{"unfinished headers", 10, ":8500", say(large)},
		{"64 KiB headers", 100, ":8500", say(large + "\r\n\r\n")},
		{"100 MB bodies", 100, ":8500", body},
		{"handshakes on 8501", 100, ":8501", handshake},
		{"handshakes on 8300", 100, ":8300", handshake},
	}
}

// TestHostile opens thousands of connections from many addresses to an agent process,
// one kind of load at a time. Normal requests must succeed, memory must stay below 200
// MB, and the open files below the limit of the process.
func TestHostile(t *testing.T) {
	harness.Long(t, "thousands of connections in real time")
	bin, dir, addr := harness.Binary(t), t.TempDir(), harness.Loopback(t)
	ca, caPEM := lab.LongAuthority(t)
	caFile := harness.Write(t, filepath.Join(dir, "ca.pem"), string(caPEM))
	lab.CertificateOf(t, dir, ca, tlsx.Server, "dc1", -time.Hour, time.Hour, addr)
	p := lab.Spawn(t, bin, addr, dir,
		"-hcl="+fmt.Sprintf(`log_level = "WARN" tls { defaults { ca_file = %q cert_file = %q key_file = %q } } ports { https = 8501 }`,
			caFile, filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")))
	s := &loadTest{t: t, p: p}
	n, length := 1500, time.Second
	if *hostileFull {
		n, length = 10_000, 20*time.Second
	}
	harness.Await(t, "a leader", func() bool {
		_, err := p.Register("web")
		return err == nil
	})
	limit := maxFiles(t, p.Cmd.Process.Pid)
	if _, err := p.Client.KV().Put(&api.KVPair{Key: "normal", Value: []byte("v")}, nil); err != nil {
		t.Fatal(err)
	}
	s.measure("without load", length)
	for kind, attack := range attacks() {
		end := s.attack(kind, n/attack.part)
		f := s.measure(attack.name, length)
		end()
		if f.failed > 0 || f.served == 0 {
			t.Errorf("%s: %d requests failed, %d were served", attack.name, f.failed, f.served)
		}
		if f.rss > 200<<10 {
			t.Errorf("%s: %d MB resident", attack.name, f.rss>>10)
		}
		if f.files > limit*3/4 {
			t.Errorf("%s: %d of %d files open", attack.name, f.files, limit)
		}
		if *hostileFull && f.p99 > 100*time.Millisecond {
			t.Errorf("%s: p99 latency = %v, want at most 100ms", attack.name, f.p99)
		}
	}
	if text, err := os.ReadFile(p.LogFile()); err != nil || strings.Contains(string(text), "too many open files") {
		t.Errorf("files ran out: %v", err)
	} else if lines := strings.Count(string(text), "\n"); lines > 500 {
		t.Errorf("%d lines of log", lines)
	}
	if _, err := p.Register("after"); err != nil {
		t.Errorf("after all attacks: %v", err)
	}
}
