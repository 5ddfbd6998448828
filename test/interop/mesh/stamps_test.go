package mesh

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// size returns full if MESH_FULL is set, and otherwise small.
func size(small, full int) int {
	if os.Getenv("MESH_FULL") != "" {
		return full
	}
	return small
}

// inbox counts the messages that a program on 127.0.0.1:5432 receives.
type inbox struct {
	mu    sync.Mutex
	count map[string]int
}

func newInbox(t *testing.T) *inbox {
	in := &inbox{count: map[string]int{}}
	listen(t, "127.0.0.1:5432", func(c net.Conn) {
		text, _ := io.ReadAll(c)
		in.mu.Lock()
		defer in.mu.Unlock()
		in.count[string(text)]++
	})
	return in
}

func (in *inbox) of(text string) int {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.count[text]
}

func (in *inbox) awaits(t *testing.T, text string, n int) {
	t.Helper()
	eventually(t, text, func() error { return expect(in.of(text) == n, "%d of %d have arrived", in.of(text), n) })
}

// drop sends a message and closes at once.
func drop(d *net.Dialer, addr, text string) error {
	c, err := d.Dial("tcp", addr)
	if err != nil {
		return err
	}
	_, err = c.Write([]byte(text))
	return errors.Join(err, c.Close())
}

// virtualHost waits until messages reach the inbox by name, and returns the virtual address of db.
func (in *inbox) virtualHost(t *testing.T) string {
	eventually(t, "the first message", func() error {
		return errors.Join(drop(new(net.Dialer), byName, "first"), expect(in.of("first") > 0, "it is missing"))
	})
	return must(net.ResolveTCPAddr("tcp4", byName)).IP.String()
}

// parallel calls do n times, in the given number of goroutines.
func parallel(n, workers int, do func(i int)) {
	var next atomic.Int64
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			for i := int(next.Add(1)); i <= n; i = int(next.Add(1)) {
				do(i)
			}
		})
	}
	wg.Wait()
}

func withOption(set func(fd int) error) *net.Dialer {
	return &net.Dialer{Timeout: time.Minute, Control: func(_, _ string, c syscall.RawConn) (err error) {
		return errors.Join(c.Control(func(fd uintptr) { err = set(int(fd)) }), err)
	}}
}

// onePort dials all connections from the same source port, at an address that no other dialer uses.
func onePort(port int) *net.Dialer {
	d := withOption(func(fd int) error { return syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) })
	d.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 9), Port: port}
	return d
}

// TestShortMessages sends and closes at once on a busy machine, as a user and as a unit.
func TestShortMessages(t *testing.T) {
	own := strings.TrimSpace(strings.SplitAfter(string(must(os.ReadFile("/proc/self/cgroup"))), "0::")[1])
	move := func(to string) { must(0, os.WriteFile("/sys/fs/cgroup/"+to+"/cgroup.procs", []byte("0"), 0)) }
	in := newInbox(t)
	newAgent(t, 1, service("db", 5432))
	newAgent(t, 2, caller("db"), `service { name = "job" connect { unit = "job.service" sidecar_service { proxy {
		upstreams { destination_name = "db" local_bind_port = 9100 } } } } }`)
	host := in.virtualHost(t)
	for range 2 {
		start(t, "sh", "-c", "while :; do :; done")
	}
	send := func(text, addr string) {
		n, began := size(300, 10000), time.Now()
		// The senders do not wait for the proxy, so pause before they would fill the kernel's queue of 4096.
		for sent, batch := 0, min(n, 1000); sent < n; sent += batch {
			parallel(batch, 4, func(int) { must(0, drop(new(net.Dialer), addr, text)) })
			in.awaits(t, text, sent+batch)
		}
		t.Logf("%s: %d of %d have arrived in %v", text, in.of(text), n, time.Since(began).Round(time.Millisecond))
	}
	send("a user, by name", host+":5432")
	send("a user, by port", byPort)
	must(0, os.MkdirAll("/sys/fs/cgroup/system.slice/job.service", 0o755))
	move("system.slice/job.service")
	defer move(own)
	send("a unit, by name", host+":5432")
	send("a unit, by port", "127.0.0.1:9100")
}

// TestPortsOfOneAddress dials three ports of one virtual address, which makes source ports collide.
func TestPortsOfOneAddress(t *testing.T) {
	listen(t, "127.0.0.1:5432", echo('d'))
	newAgent(t, 1, service("db", 5432))
	newAgent(t, 2, caller())
	reaches(t, byName, 'd')
	host := must(net.ResolveTCPAddr("tcp4", byName)).IP.String()
	for port := range 3 {
		c := must(onePort(20001).Dial("tcp4", fmt.Sprint(host, ":", 70+port)))
		defer c.Close()
		must(io.ReadFull(c, make([]byte, 1)))
	}
	var failed, slow atomic.Int64
	n, began := size(3000, 100000), time.Now()
	parallel(n, 8, func(i int) {
		began := time.Now()
		c, _, err := greeted(fmt.Sprint(host, ":", 80+i%3))
		if err == nil {
			_ = c.Close()
		} else if failed.Add(1) == 1 {
			t.Errorf("connection %d: %v", i, err)
		}
		if time.Since(began) > time.Second {
			slow.Add(1)
		}
	})
	t.Logf("%d of %d were refused, %d took over a second; %v in all", failed.Load(), n, slow.Load(), time.Since(began).Round(time.Second))
}

// TestCallersThatAreGone stops the agent, so that each caller has exited before the proxy accepts.
func TestCallersThatAreGone(t *testing.T) {
	const large = 4000000000
	in := newInbox(t)
	newAgent(t, 1, service("db", 5432))
	machine := newAgent(t, 2, caller("db"), fmt.Sprintf(`
		service { name = "job" connect { unit = "once.service" user = "%d" sidecar_service {} } }`, large),
		`service { name = "web" id = "six" connect { user = "root" sidecar_service { proxy {
			upstreams { destination_name = "db" local_bind_address = "::1" local_bind_port = 9006 }
			upstreams { destination_name = "db" datacenter = "dc1" local_bind_address = "0.0.0.0" local_bind_port = 9007 } } } } }`)
	virtual := in.virtualHost(t) + ":5432"
	must(run("ip", "link", "add", "out", "up", "type", "veth", "peer", "name", "far"))
	defer run("ip", "link", "del", "out")
	must(run("sh", "-ec", "ip link set far up; ip address add 192.0.2.1/24 dev out; ip route add default dev out"))
	// Another program's mark must pass the rules unchanged.
	must(run("nft", "add table ip other { chain in { type filter hook input priority 300; tcp dport 21999 tcp flags syn meta mark 77 counter; }; }"))
	defer run("nft", "delete table ip other")

	const unit = "/sys/fs/cgroup/system.slice/once.service"
	must(0, os.MkdirAll(unit, 0o755))
	eventually(t, "the watch on the new cgroup", func() error {
		var st syscall.Stat_t
		must(0, syscall.Stat(unit, &st))
		_, err := run("grep", "-rqs", fmt.Sprintf("^inotify.* ino:%x ", st.Ino), fmt.Sprintf("/proc/%d/fdinfo", machine.Cmd.Process.Pid))
		return err
	})
	must(0, machine.Cmd.Process.Signal(syscall.SIGSTOP))
	message := func(text string) []string { return []string{"mesh.test", "drop", virtual, text} }
	for _, args := range [][]string{
		as(large, message("a large UID")...),
		within("system.slice/once.service", as(large+1, message("an ended unit")...)...),
		as(61001, message("a stranger")...),
		as(large+1, message("a stranger")...),
		as(61001, append([]string{"unshare", "--map-root-user"}, message("a stranger")...)...),
		within("system.slice/docker-0123.scope", message("a stranger")...),
		within("system.slice"+strings.Repeat("/deep", 15)+"/docker-0123.scope", message("a stranger")...),
	} {
		must(run(args...))
	}
	must(0, os.Remove(unit))
	boundTo := func(device string) *net.Dialer {
		return withOption(func(fd int) error { return syscall.BindToDevice(fd, device) })
	}
	must(0, drop(boundTo("lo"), virtual, "bound to lo, by name"))
	must(0, drop(boundTo("lo"), byPort, "bound to lo, by port"))
	must(0, drop(&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)}}, virtual, "from another address"))
	must(0, drop(new(net.Dialer), "[::1]:9006", "IPv6"))
	must(0, drop(withOption(func(fd int) error { return syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_MARK, 77) }), virtual, "marked"))
	must(0, machine.Cmd.Process.Signal(syscall.SIGCONT))
	open := must(boundTo("out").Dial("tcp", "192.0.2.1:9007")) // without a stamp, so it must stay open
	defer open.Close()
	must(open.Write([]byte("bound to another device")))
	must(0, open.(*net.TCPConn).CloseWrite())

	for _, text := range []string{"bound to another device", "a large UID",
		"an ended unit", "bound to lo, by name", "bound to lo, by port", "from another address", "IPv6", "marked"} {
		in.awaits(t, text, 1)
	}
	eventually(t, "five refusals", func() error {
		type pair struct {
			Source string
			Errors int
		}
		traffic := decode[struct{ Traffic []pair }](machine.get("/v1/internal/connect/proxy")).Traffic
		return expect(slices.Contains(traffic, pair{"(unknown)", 5}), "%+v", traffic)
	})
	if in.of("a stranger") > 0 {
		t.Error("db has received a stranger's message")
	}
	if rules := must(run("nft", "list table ip other")); !strings.Contains(rules, "packets 1 ") {
		t.Errorf("the mark was lost: %s", rules)
	}
}

// doctor returns the output of consul doctor for a running agent, without line breaks.
func (a *agent) doctor() string {
	data := a.args[slices.Index(a.args, "-data-dir")+1]
	config := fmt.Sprintf("data_dir = %q bind_addr = %q connect { builtin_proxy = true }", data, a.ip)
	out, _ := run("consul", "doctor", "-http-addr", a.url, "-config-file", file("a.hcl", config)) // faults are its exit code
	return strings.Join(strings.Fields(out), " ")
}

// TestWithoutStamps checks the proxy with the rules of release 0.2.0, and with SYN cookies.
// It must then refuse a connection with a changed source port, which leads to another socket.
func TestWithoutStamps(t *testing.T) {
	const finding = "do not tell the proxy who is calling"
	listen(t, "127.0.0.1:5432", echo('d'))
	rules := must(run("nft", "list ruleset"))
	load := func(rules string) { must(run("nft", "-f", file("rules", "flush ruleset\n"+rules+"\n"))) }
	defer load(rules)
	load(`table ip consul_mesh {
		chain output { type nat hook output priority -100; ip daddr 240.0.0.0/4 meta l4proto tcp redirect to :21999; }
		chain input { type filter hook input priority 200; ip daddr 127.0.0.1 tcp dport 21999 ct status snat reject with tcp reset; }
	}`)
	newAgent(t, 1, service("db", 5432))
	machine := newAgent(t, 2, caller("db"))
	reaches(t, byName, 'd')
	host, port := must(net.ResolveTCPAddr("tcp4", byName)).IP.String(), 20010
	check := func(state string, want error) {
		t.Helper()
		bound := withOption(func(fd int) error { return syscall.BindToDevice(fd, "lo") })
		port += 2
		bound.LocalAddr = onePort(port + 1).LocalAddr
		for _, d := range []*net.Dialer{bound, onePort(port)} {
			c, err := d.Dial("tcp4", host+":80")
			if err != nil {
				t.Fatalf("%s: Dial failed: %v", state, err)
			}
			defer c.Close()
			if _, err := io.ReadFull(c, make([]byte, 1)); err != nil {
				t.Errorf("%s: reading the first byte failed: %v", state, err)
			}
		}
		c, err := onePort(port).Dial("tcp4", host+":81")
		if err == nil {
			defer c.Close()
			_, err = io.ReadFull(c, make([]byte, 1))
		}
		if !errors.Is(err, want) {
			t.Errorf("%s, with a changed source port: %v, want %v", state, err, want)
		}
	}
	check("old rules", syscall.ECONNREFUSED)
	if out := machine.doctor(); !strings.Contains(out, finding) || !strings.Contains(out, "reload-or-restart consul-mesh") {
		t.Errorf("doctor with the old rules: %s", out)
	}
	load(rules)
	if out := machine.doctor(); strings.Contains(out, finding) || !strings.Contains(out, "virtual addresses reach the proxy") {
		t.Errorf("doctor with the new rules: %s", out)
	}
	check("new rules", nil)

	const cookies = "/proc/sys/net/ipv4/tcp_syncookies"
	must(0, os.WriteFile(cookies, []byte("2"), 0))
	check("SYN cookies", syscall.ECONNREFUSED)
	must(0, os.WriteFile(cookies, []byte("1"), 0))
	must(run("nft", "delete table inet consul_mesh_callers"))
	check("an nft that cannot stamp", syscall.ECONNREFUSED)
}

// TestHiddenCgroups checks that doctor and the log report a proxy that cannot see the cgroups.
func TestHiddenCgroups(t *testing.T) {
	for mount, want := range map[string][]string{
		"tmpfs":   {"connect.user also matches in containers", "systemd.unified_cgroup_hierarchy=1"},
		"cgroup2": {"a cgroup namespace of its own", "--cgroupns=host"},
	} {
		t.Run(mount, func(t *testing.T) {
			a := newAgent(t, 1, caller("db"))
			if out := a.doctor(); strings.Contains(out, want[0]) {
				t.Errorf("doctor on a host with all cgroups: %s", out)
			}
			a.kill()
			a.args = append([]string{"unshare", "--cgroup", "--mount", "sh", "-ec",
				`mount -t tmpfs none /sys/fs/cgroup; mount -t $0 none /sys/fs/cgroup; exec "$@"`, mount}, a.args...)
			a.start()
			a.logs(t, want[0])
			if out := a.doctor(); !strings.Contains(out, want[0]) || !strings.Contains(out, want[1]) {
				t.Errorf("doctor: %s", out)
			}
		})
	}
}
