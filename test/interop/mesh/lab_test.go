package mesh

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"consul.internal/test/harness"
)

// TestMain also makes this binary the small programs that tests start.
func TestMain(m *testing.M) {
	if os.Getenv("MESH_WORK") == "" {
		fmt.Println("run these tests by make interop-mesh")
		os.Exit(1)
	}
	switch args := os.Args[1:]; args[0] {
	case "echo": // ADDRESS GREETING
		serve(must(net.Listen("tcp", args[1])), echo(args[2][0]))
	case "call": // ADDRESS
		must(call(args[1], 100))
	case "drop": // ADDRESS TEXT: closes right after sending
		c := must(dial(args[1]))
		_, _ = c.Write([]byte(args[2]))
		_ = c.Close()
	default:
		os.Exit(m.Run())
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func serve(l net.Listener, handle func(net.Conn)) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			handle(c)
		}()
	}
}

func listen(t testing.TB, addr string, handle func(net.Conn)) {
	l := must(net.Listen("tcp", addr))
	t.Cleanup(func() { _ = l.Close() })
	go serve(l, handle)
}

// echo sends one byte that names the instance, and then all that it receives.
func echo(greeting byte) func(net.Conn) {
	return func(c net.Conn) {
		_, _ = c.Write([]byte{greeting})
		_, _ = io.CopyBuffer(struct{ io.Writer }{c}, struct{ io.Reader }{c}, make([]byte, 4096))
	}
}

func dial(addr string) (net.Conn, error) {
	network := "tcp4"
	if addr[0] == '/' {
		network = "unix"
	}
	c, err := net.DialTimeout(network, addr, time.Minute)
	if err == nil {
		_ = c.SetDeadline(time.Now().Add(3 * time.Minute))
	}
	return c, err
}

// greeted connects to an echo and returns its greeting.
func greeted(addr string) (net.Conn, byte, error) {
	c, err := dial(addr)
	if err != nil {
		return nil, 0, err
	}
	var b [1]byte
	if _, err = io.ReadFull(c, b[:]); err != nil {
		_ = c.Close()
	}
	return c, b[0], err
}

var errChanged = errors.New("bytes were changed")

// call sends random bytes to an echo and compares the answer. It returns the greeting.
func call(addr string, size int) (byte, error) {
	c, by, err := greeted(addr)
	if err != nil {
		return 0, err
	}
	return by, exchange(c, size)
}

func exchange(c net.Conn, size int) error {
	defer c.Close()
	sent := make([]byte, size)
	_, _ = rand.Read(sent)
	go func() {
		_, _ = c.Write(sent)
		_ = c.(interface{ CloseWrite() error }).CloseWrite()
	}()
	got, err := io.ReadAll(c)
	if !bytes.HasPrefix(sent, got) {
		return errChanged
	}
	if err == nil && len(got) < size {
		return io.ErrUnexpectedEOF
	}
	return err
}

func eventually(t testing.TB, what string, try func() error) {
	t.Helper()
	harness.Within(t, 90*time.Second, what, try)
}

// reaches waits until a connection to addr leads to the echo with a greeting.
func reaches(t testing.TB, addr string, greeting byte) {
	t.Helper()
	eventually(t, addr, func() error {
		if by, err := call(addr, 100); err != nil || by != greeting {
			return fmt.Errorf("greeting %q, want %q: %v", by, greeting, err)
		}
		return nil
	})
}

// dir returns a new directory that all users can enter.
func dir() string {
	d := must(os.MkdirTemp(os.Getenv("MESH_WORK"), ""))
	must(0, os.Chmod(d, 0o755))
	return d
}

func file(name, text string) string {
	path := filepath.Join(dir(), name)
	must(0, os.WriteFile(path, []byte(text), 0o644))
	return path
}

// as returns a command line that runs args as a user.
func as(uid any, args ...string) []string {
	return append([]string{"setpriv", fmt.Sprint("--reuid=", uid), fmt.Sprint("--regid=", uid), "--clear-groups"}, args...)
}

// within returns a command line that runs args in a cgroup.
func within(cgroup string, args ...string) []string {
	return append([]string{"sh", "-ec", `mkdir -p "$0"; echo $$ >"$0/cgroup.procs"; exec "$@"`, "/sys/fs/cgroup/" + cgroup}, args...)
}

func run(args ...string) (string, error) {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir = "/"
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%.300s: %w: %.300s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out)), err
}

// process is a program in a cgroup of its own, which has its children too.
type process struct {
	harness.Process
	t      testing.TB
	args   []string
	cgroup string
}

func start(t testing.TB, args ...string) *process {
	p := &process{t: t, args: args, cgroup: "system.slice/" + rand.Text() + ".service"}
	p.start()
	return p
}

func (p *process) start() {
	args := within(p.cgroup, p.args...)
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.SysProcAttr = "/", &syscall.SysProcAttr{Setsid: true}
	p.Start(p.t, cmd)
	p.t.Cleanup(p.kill)
}

func (p *process) kill() {
	_ = os.WriteFile("/sys/fs/cgroup/"+p.cgroup+"/cgroup.kill", []byte("1"), 0)
	p.Stop(p.t, syscall.SIGKILL)
	for tick := time.Tick(time.Millisecond); ; <-tick {
		if events, _ := os.ReadFile("/sys/fs/cgroup/" + p.cgroup + "/cgroup.events"); !bytes.Contains(events, []byte("populated 1")) {
			return
		}
	}
}

func (p *process) logs(t *testing.T, text string) {
	t.Helper()
	eventually(t, "the log", func() error { return expect(strings.Contains(p.Output(t), text), "it lacks %q", text) })
}

func expect(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// memory returns the resident bytes.
func (p *process) memory() float64 {
	var size, resident int
	must(fmt.Sscan(string(must(os.ReadFile(fmt.Sprintf("/proc/%d/statm", p.Cmd.Process.Pid)))), &size, &resident))
	return float64(resident * os.Getpagesize())
}

// cpu returns the processor time so far.
func (p *process) cpu() time.Duration {
	var used time.Duration
	must(fmt.Sscanf(string(must(os.ReadFile("/sys/fs/cgroup/"+p.cgroup+"/cpu.stat"))), "usage_usec %d", &used))
	return used * time.Microsecond
}

// root is the management token, where ACLs are on.
const root = "aaaaaaaa-0000-0000-0000-00000000000a"

// agent is an agent at 127.0.0.N. Number 1 is the server. Number 2 is the machine of the callers:
// it has their DNS and their redirect.
type agent struct {
	*process
	ip, url string
}

func newAgent(t testing.TB, n int, config ...string) *agent {
	ip := fmt.Sprint("127.0.0.", n)
	args := []string{"-node", fmt.Sprint("n", n), "-data-dir", dir()}
	own := `connect { builtin_proxy = true redirect_port = -1 }`
	switch n {
	case 1:
		own += ` server = true bootstrap = true`
	case 2:
		own = `connect { builtin_proxy = true } ports { dns = 53 }`
	}
	if n > 1 && !strings.Contains(fmt.Sprint(config), "retry_join") {
		own += ` retry_join = ["127.0.0.1"]`
	}
	for _, text := range append([]string{own + " enable_debug = true"}, config...) {
		args = append(args, "-config-file", file("a.hcl", text))
	}
	cmd := (&harness.Agent{Binary: "consul", Addr: ip}).Command(t, args...)
	a := &agent{start(t, cmd.Args...), ip, "http://" + ip + ":8500"}
	eventually(t, "the start of "+ip, func() error { _, err := a.request(root, "GET", "/v1/catalog/nodes", ""); return err })
	return a
}

func (a *agent) request(token, method, path, body string) ([]byte, error) {
	out, err := (&harness.Agent{Addr: a.ip, Token: token}).Call(context.Background(), method, path, body)
	return []byte(out), err
}

func (a *agent) get(path string) []byte       { return must(a.request(root, "GET", path, "")) }
func (a *agent) put(path, body string) []byte { return must(a.request(root, "PUT", path, body)) }

func (a *agent) intend(source, destination, action string) {
	a.put("/v1/connect/intentions/exact?source="+source+"&destination="+destination, `{"Action":"`+action+`"}`)
}

func decode[T any](data []byte) (v T) {
	must(0, json.Unmarshal(data, &v))
	return v
}

// pem returns the options of HAProxy for mutual TLS as a service.
func (a *agent) pem(service string) string {
	leaf := decode[struct{ CertPEM, PrivateKeyPEM string }](a.get("/v1/agent/connect/ca/leaf/" + service))
	return fmt.Sprintf("ssl verify required crt %s ca-file %s", file("leaf.pem", leaf.CertPEM+leaf.PrivateKeyPEM),
		file("roots.pem", string(a.get("/v1/connect/ca/roots?pem=true"))))
}

func haproxy(t *testing.T, bind, server string) *process {
	return start(t, "haproxy", "-db", "-f", file("haproxy.cfg", fmt.Sprintf(`global
 maxconn 6000
 ssl-default-bind-ciphersuites TLS_AES_128_GCM_SHA256
 ssl-default-bind-options ssl-min-ver TLSv1.3
defaults
 timeout connect 10s
 timeout client 1h
 timeout server 1h
listen only
 bind %s
 server next %s
`, bind, server)))
}

// service returns the definition of a service with a sidecar.
func service(name string, port int) string {
	return fmt.Sprintf("service { name = %q port = %d connect { sidecar_service {} } }\n", name, port)
}

// caller returns the definition of web, which this process is, with an upstream at the ports 9000, 9001, ...
func caller(upstreams ...string) string {
	text := `service { name = "web" connect { user = "root" sidecar_service { proxy { upstreams = [`
	for i, name := range upstreams {
		text += fmt.Sprintf("{ destination_name = %q local_bind_port = %d },", name, 9000+i)
	}
	return text + "] } } } }"
}

const (
	byName = "db.virtual.consul:5432"
	byPort = "127.0.0.1:9000"
)
