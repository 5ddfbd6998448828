package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/commandtest"
	"consul.internal/configs"
	"consul.internal/internal/tlsx"
	"consul.internal/test/harness"
)

// ward is a healthy machine with an agent. Each case of TestPlantedFaults adds one fault.
type ward struct {
	t      *testing.T
	m      machine
	dir    string // data directory
	config string // configuration in addition to basics
	args   []string
	agent  map[string]string // answers of the agent by path; nil if it does not run
}

var interfaces = []configs.Interface{
	{Name: "lo", Addrs: []netip.Addr{netip.MustParseAddr("127.0.0.1")}},
	{Name: "eth0", Addrs: []netip.Addr{netip.MustParseAddr("10.0.0.5")}},
}

// owned reports whether the machine has the address.
func owned(addr string) bool {
	a := netip.MustParseAddrPort(addr).Addr()
	return a.IsUnspecified() || slices.ContainsFunc(interfaces, func(i configs.Interface) bool { return slices.Contains(i.Addrs, a) })
}

func newWard(t *testing.T) *ward {
	w := &ward{t: t, dir: filepath.Join(t.TempDir(), "data")}
	root := t.TempDir()
	var slept time.Duration
	w.m = machine{
		access: func(string, uint32) error { return nil },
		host: configs.Host{
			Hostname:   func() (string, error) { return "n1", nil },
			Interfaces: func() ([]configs.Interface, error) { return interfaces, nil },
			Expand:     func(text string) (string, error) { return "", errors.New("no templates here: " + text) },
		},
		listen: func(_, addr string) error {
			if !owned(addr) {
				return syscall.EADDRNOTAVAIL
			}
			return nil
		},
		dial: func(context.Context, string) error { return nil },
		web:  &http.Transport{DialContext: dialLoopback, DisableKeepAlives: true},
		lookup: func(_ context.Context, name string) ([]netip.Addr, error) {
			if strings.HasPrefix(name, "absent.") {
				return nil, nil
			}
			return []netip.Addr{netip.MustParseAddr("10.0.0.9")}, nil
		},
		synced: func() (bool, error) { return true, nil },
		files:  func(int) (uint64, error) { return 65536, nil },
		room:   func(string) (room, error) { return room{bytes: 100 << 30, files: 1 << 20}, nil },
		root:   root, now: func() time.Time { return time.Now().Add(slept) },
		sleep: func(d time.Duration) { slept += d },

		systemctl: func(context.Context, string, string) string { return "" },
	}
	if err := errors.Join(os.Mkdir(w.dir, 0o700), os.Mkdir(w.dir+"-snapshots", 0o700)); err != nil {
		t.Fatal(err)
	}
	w.write(filepath.Join(root, "etc/resolv.conf"), "nameserver 192.0.2.53\n")
	w.write(filepath.Join(root, "etc/dnsmasq.d/consul"), "server=/consul/127.0.0.1#8600\n")
	return w
}

// dialLoopback connects only to the test's own servers. The fixtures also list addresses of other machines, which refuse the connection.
func dialLoopback(ctx context.Context, network, addr string) (net.Conn, error) {
	if to, err := netip.ParseAddrPort(addr); err != nil || !to.Addr().IsLoopback() {
		return nil, syscall.ECONNREFUSED
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}

func (w *ward) write(path, text string) {
	w.t.Helper()
	err := os.MkdirAll(filepath.Dir(path), 0o700)
	if err == nil {
		err = os.WriteFile(path, []byte(text), 0o600)
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *ward) etc(path, text string) { w.write(filepath.Join(w.m.root, path), text) }

// basics is a configuration without faults, except for retry_join, because lists in
// several files add up. Settings in ward.config override it.
const basics = `
datacenter = "dc1"
node_name = "n1"
server = true
bind_addr = "10.0.0.5"
bootstrap_expect = 3
encrypt = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
acl { enabled = true default_policy = "deny" }
`

// run executes "consul doctor" for the machine.
func (w *ward) run() (int, []Finding) {
	w.t.Helper()
	first, second := filepath.Join(w.t.TempDir(), "a.hcl"), filepath.Join(w.t.TempDir(), "b.hcl")
	if !strings.Contains(w.config, "retry_join") {
		w.config += "\nretry_join = [\"10.0.0.6\", \"10.0.0.7\"]\n"
	}
	w.write(first, basics)
	w.write(second, w.config)
	w.t.Setenv("CONSUL_HTTP_ADDR", "127.0.0.1:1") // nothing listens there
	if w.agent != nil {
		commandtest.Answering(w.t, w.agent)
		w.m.listen = func(string, string) error { return syscall.EADDRINUSE }
	}
	set := command.Set{"doctor": func(a *command.App) *command.Command { return doctorCommand(a, w.m) }}
	args := append([]string{"doctor", "-format=json", "-config-file=" + first, "-config-file=" + second, "-data-dir=" + w.dir}, w.args...)
	code, out, errs := commandtest.Run(w.t, set, args...)
	var found []Finding
	if err := json.Unmarshal([]byte(out), &found); err != nil || errs != "" {
		w.t.Fatalf("exit %d, %v\n%s\n%s", code, err, out, errs)
	}
	return code, found
}

// certificate writes a certificate for dc that expires at end, and returns the tls block.
func (w *ward) certificate(dc string, end time.Time) string {
	w.t.Helper()
	begin := end.Add(-10000 * time.Hour)
	ca, err := tlsx.MintAuthority(tlsx.AuthorityRequest{Domain: "consul", NotBefore: begin, NotAfter: time.Now().Add(10000 * time.Hour)})
	if err != nil {
		w.t.Fatal(err)
	}
	authority, err := tlsx.ReadAuthority(ca)
	if err != nil {
		w.t.Fatal(err)
	}
	pair, err := authority.Mint(tlsx.Request{Role: tlsx.Server, Datacenter: dc, Domain: "consul", NotBefore: begin, NotAfter: end})
	if err != nil {
		w.t.Fatal(err)
	}
	dir := w.t.TempDir()
	for name, text := range map[string][]byte{"ca.pem": ca.Cert, "cert.pem": pair.Cert, "key.pem": pair.Key} {
		w.write(filepath.Join(dir, name), string(text))
	}
	return fmt.Sprintf("tls { internal_rpc { verify_incoming = true verify_server_hostname = true ca_file = %q cert_file = %q key_file = %q } }",
		dir+"/ca.pem", dir+"/cert.pem", dir+"/key.pem")
}

// goodBackups is the entry in the Stats of a server whose backups work.
const goodBackups = `"snapshots":{"interval":"1h0m0s","path":"/b","saved":"true","age":"5m0s"}`

// running starts a healthy agent with one other server in dc1 and one in dc2.
func (w *ward) running() {
	member := func(name, addr, dc string, port, status int) string {
		return fmt.Sprintf(`{"Name":%q,"Addr":%q,"Port":%d,"Status":%d,"Tags":{"role":"consul","dc":%q,"port":"8300"}}`, name, addr, port, status, dc)
	}
	at := func(node string, ms float64) string {
		return fmt.Sprintf(`{"Node":%q,"Coord":{"Vec":[%g,0,0,0,0,0,0,0],"Error":0.1,"Adjustment":0,"Height":0.00001}}`, node, ms/1000)
	}
	w.agent = map[string]string{
		"/v1/status/leader":      `"10.0.0.5:8300"`,
		"/v1/internal/acl/agent": `{"Node":"n1","Duties":[{"What":"DNS","Kind":"dns","Accessor":"a"}]}`,
		"/v1/agent/self":         `{"Config":{"NodeName":"n1","Datacenter":"dc1"},"Stats":{` + goodBackups + `}}`,
		"/v1/agent/members": "[" + strings.Join([]string{member("n1", "10.0.0.5", "dc1", 8301, 1), member("n2", "127.0.0.1", "dc1", 8301, 1),
			member("far.dc2", "192.0.2.1", "dc2", 8302, 1)}, ",") + "]",
		"/v1/coordinate/nodes":       "[" + at("n1", 0) + "," + at("n2", 3) + "]",
		"/v1/coordinate/datacenters": `[{"Datacenter":"dc1","AreaID":"wan","Coordinates":[` + at("n1", 0) + `]}]`,
	}
}

// TestHealthy checks that a healthy machine has no findings but OK.
func TestHealthy(t *testing.T) {
	for _, runs := range []bool{false, true} {
		t.Run(fmt.Sprintf("running=%v", runs), func(t *testing.T) {
			w := newWard(t)
			w.config = w.certificate("dc1", time.Now().Add(5000*time.Hour))
			if runs {
				w.running()
			}
			code, found := w.run()
			if code != 0 {
				t.Errorf("exit %d", code)
			}
			for _, f := range found {
				if f.Level != OK {
					t.Errorf("doctor found %+v, want only OK findings", f)
				}
			}
			if len(found) < 10 {
				t.Errorf("only %d findings: %+v", len(found), found)
			}
		})
	}
}

// TestPlantedFaults checks that each fault is found, with its level and its remedy.
func TestPlantedFaults(t *testing.T) {
	for name, tt := range map[string]struct {
		plant func(*ward)
		check string
		level Level
		text  string
		cure  string
	}{
		"a mistyped key": {func(w *ward) { w.config = `datacentre = "dc1"` }, "configuration", Fault, "datacenter", "consul validate"},
		"a port held by another program": {func(w *ward) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				w.t.Fatal(err)
			}
			w.t.Cleanup(func() { _ = l.Close() })
			at := l.Addr().String()
			w.m.listen = func(network, addr string) error {
				if addr == at {
					return listen(network, addr)
				}
				return nil
			}
			w.config = fmt.Sprintf("ports { http = %d }", l.Addr().(*net.TCPAddr).Port)
		}, "ports", Fault, "used by another program", "ports.http"},
		"a port below 1024": {func(w *ward) {
			w.config = "ports { dns = 53 }"
			w.m.listen = func(_, addr string) error {
				if strings.HasSuffix(addr, ":53") {
					return syscall.EACCES
				}
				return nil
			}
		}, "ports", Fault, "no permission to listen at udp 127.0.0.1:53 (DNS)", "CAP_NET_BIND_SERVICE"},
		"an address of another machine": {func(w *ward) { w.config = `bind_addr = "192.0.2.7"` }, "addresses", Fault, "192.0.2.7", "10.0.0.5"},
		"loopback advertised":           {func(w *ward) { w.config = `bind_addr = "127.0.0.1"` }, "addresses", Fault, "advertises 127.0.0.1", "advertise_addr"},
		"Docker's bridge advertised": {func(w *ward) {
			w.m.host.Interfaces = func() ([]configs.Interface, error) {
				return []configs.Interface{{Name: "docker0", Addrs: interfaces[1].Addrs}}, nil
			}
		}, "addresses", Advice, "advertises 10.0.0.5 on docker0", "set bind_addr"},
		"HTTP not on loopback": {
			func(w *ward) { w.config = `client_addr = "10.0.0.5"` }, "addresses", Advice, "HTTP listens at 10.0.0.5:", "addresses.dns",
		},
		"an unsynchronised clock": {func(w *ward) {
			w.m.synced = func() (bool, error) { return false, nil }
		}, "clock", Advice, "not synchronised", "timedatectl set-ntp true"},
		"a clock that differs": {func(w *ward) {
			w.running()
			s := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) {
				rw.Header().Set("Date", time.Now().Add(-time.Hour).UTC().Format(http.TimeFormat))
			}))
			w.t.Cleanup(s.Close)
			w.config = fmt.Sprintf("ports { http = %d }", s.Listener.Addr().(*net.TCPAddr).Port)
		}, "clock", Fault, "n2 differs from this one by -1h", "timedatectl"},
		"few files": {func(w *ward) { w.m.files = func(int) (uint64, error) { return 256, nil } }, "limits", Fault, "256 files", "LimitNOFILE=65536"},
		"joining itself": {func(w *ward) { w.config = `retry_join = ["10.0.0.5"]` },
			"joining", Fault, "only this agent's own address", "list the other servers"},
		"joining one": {func(w *ward) {
			w.config = `retry_join = ["10.0.0.6", "10.0.0.6:8301"]`
		}, "joining", Advice, "one other address", "add a second"},
		"joining nobody": {func(w *ward) {
			w.config = `retry_join = ["nowhere.invalid", "10.0.0.6"]`
			w.m.lookup = lost
		}, "joining", Fault, "nowhere.invalid does not resolve", "/etc/hosts"},
		"data for everyone": {func(w *ward) { w.must(os.Chmod(w.dir, 0o777)) }, "data", Fault, "changed by other users (mode 0777)", "chmod 700"},
		"data of root": {func(w *ward) {
			if os.Geteuid() != 0 {
				harness.Unavailable(w.t, "only root can give a file away")
			}
			w.write(w.dir+"/serf/local.snapshot", "x")
			w.must(os.Chown(w.dir, 4711, 4711))
		}, "data", Fault, "do not belong to the owner", "chown -R"},
		"a full disk": {func(w *ward) {
			w.m.room = func(string) (room, error) { return room{bytes: 5 << 20, files: 1 << 20}, nil }
		}, "data", Fault, "5 MiB of free space", "free space"},
		"no inodes": {func(w *ward) {
			w.m.room = func(string) (room, error) { return room{bytes: 5 << 40, files: 3}, nil }
		}, "data", Fault, "free inodes for 3 files", "df -i"},
		"an empty mark": {func(w *ward) { w.write(w.dir+"/raft/mark", "") },
			"data", Fault, "raft/mark is empty", "only if this is the only server, start it from a backup"},
		"a waiting recovery": {func(w *ward) { w.write(w.dir+"/raft/peers.json", "[]") }, "servers", Fault, "a recovery waits", "sudo rm"},
		"a refused recovery": {func(w *ward) { w.write(w.dir+"/raft/peers.json.refused", "[]") },
			"servers", Fault, "may be a copy", "let it rejoin: sudo rm"},
		"interrupted writes": {func(w *ward) { w.write(w.dir+"/.node-id.tmp-17", "") }, "data", Advice, "1 temporary files", "-delete"},
		"no data directory":  {func(w *ward) { w.dir += "/a/b" }, "data", Fault, "neither", "install -d"},
		"an old certificate": {func(w *ward) {
			w.config = w.certificate("dc1", time.Now().Add(-time.Hour))
		}, "certificates", Fault, "expired on", "consul tls cert create"},
		"an aging certificate": {func(w *ward) {
			w.config = w.certificate("dc1", time.Now().Add(100*time.Hour))
		}, "certificates", Advice, "in 4 days", "consul tls cert create"},
		"a foreign certificate": {func(w *ward) { w.config = w.certificate("dc9", time.Now().Add(5000*time.Hour)) },
			"certificates", Fault, "is not valid for the name server.dc1.consul", "-server -dc=dc1"},
		"a certificate that is gone": {func(w *ward) {
			w.config = `tls { internal_rpc { ca_file = "/nonexistent/ca.pem" } }`
		}, "certificates", Fault, "/nonexistent/ca.pem", "consul tls ca create"},
		"dnsmasq with a wrong port": {func(w *ward) {
			w.etc("etc/dnsmasq.d/consul", "server=/consul/127.0.0.1#8601\n")
		}, "dns", Fault, "127.0.0.1#8601", "server=/consul/127.0.0.1#8600"},
		"systemd-resolved without forwarding": {func(w *ward) { w.etc("etc/resolv.conf", "nameserver 127.0.0.53\n") },
			"dns", Advice, "systemd-resolved does not forward consul", "[Resolve]\nDNS=\nDNS=127.0.0.1:8600\nDNSSEC=false\nDomains=~consul\n"},
		"systemd-resolved with a server of its own": {func(w *ward) {
			w.etc("etc/resolv.conf", "nameserver 127.0.0.53\n")
			w.etc("etc/systemd/resolved.conf", "[Resolve]\nDNS=10.0.0.9\nDNS=\nDNS=10.0.0.53#name 10.0.0.2:8600\n")
			w.etc("etc/systemd/resolved.conf.d/consul.conf", "[Resolve]\nDNS=127.0.0.1:8600\nDomains=~consul\n")
		}, "dns", Fault, "also sends queries for consul to 10.0.0.53", `recursors = ["10.0.0.53"]`},
		"no resolver": {func(w *ward) {
			w.must(os.RemoveAll(w.m.root + "/etc/dnsmasq.d"))
		}, "dns", Advice, "dig @127.0.0.1 -p 8600", "server=/consul/127.0.0.1#8600"},
		"a resolver that ignores its configuration": {func(w *ward) { w.running(); w.m.lookup = lost },
			"dns", Fault, "names do not resolve", "systemctl restart dnsmasq"},
		"a wildcard of another name server": {func(w *ward) {
			w.running()
			w.m.lookup = func(context.Context, string) ([]netip.Addr, error) {
				return []netip.Addr{netip.MustParseAddr("192.0.2.7")}, nil
			}
		}, "dns", Fault, "names do not resolve", "systemctl restart dnsmasq"},
		"another agent": {func(w *ward) {
			w.running()
			w.agent["/v1/agent/self"] = `{"Config":{"NodeName":"other","Datacenter":"dc1"}}`
		},
			"agent", Fault, "the agent that answers is other in dc1", "-http-addr"},
		"a datacenter out of reach": {func(w *ward) {
			w.running()
			w.m.dial = func(_ context.Context, addr string) error {
				if addr == "192.0.2.1:8300" {
					return errors.New("no route")
				}
				return nil
			}
		}, "wan", Fault, "far.dc2 cannot be reached at 192.0.2.1:8300", "allow TCP"},
		"a datacenter that cannot reach this one": {func(w *ward) {
			w.running()
			w.agent["/v1/coordinate/datacenters"] = `[{"Datacenter":"dc2","Coordinates":[]}]`
		},
			"wan", Fault, "the servers of dc2 do not reach this server", "10.0.0.5 port 8302"},
		"servers far apart": {func(w *ward) {
			w.running()
			w.agent["/v1/coordinate/nodes"] = strings.Replace(w.agent["/v1/coordinate/nodes"], "0.003", "0.45", 1)
		}, "raft", Fault, "450ms between n1 and n2", "raft_multiplier = 3"},
		"no ACLs":       {func(w *ward) { w.config = `acl { enabled = false }` }, "acl", Advice, "off", "consul acl bootstrap"},
		"no gossip key": {func(w *ward) { w.config = `encrypt = ""` }, "gossip", Advice, "not encrypted", "consul keygen"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWard(t)
			tt.plant(w)
			code, found := w.run()
			if (code == 1) != slices.ContainsFunc(found, func(f Finding) bool { return f.Level == Fault }) {
				t.Errorf("exit %d", code)
			}
			if !slices.ContainsFunc(found, func(f Finding) bool {
				return f.Check == tt.check && f.Level == tt.level && strings.Contains(f.Text, tt.text) && strings.Contains(f.Remedy, tt.cure)
			}) {
				t.Errorf("not found among %d:", len(found))
				for _, f := range found {
					t.Errorf("doctor found %+v", f)
				}
			}
		})
	}
}

func lost(_ context.Context, name string) ([]netip.Addr, error) {
	return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
}

func (w *ward) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// TestPretty checks the output for people and the validation of flags.
func TestPretty(t *testing.T) {
	w := newWard(t)
	file := filepath.Join(t.TempDir(), "a.hcl")
	w.write(file, basics+"data_dir = \""+w.dir+"\"\n")
	w.m.synced = func() (bool, error) { return false, nil }
	w.must(os.Chmod(w.dir, 0o777))
	t.Setenv("CONSUL_HTTP_ADDR", "127.0.0.1:1")
	set := command.Set{"doctor": func(a *command.App) *command.Command { return doctorCommand(a, w.m) }}
	code, out, errs := commandtest.Run(t, set, "doctor", "-config-file="+file)
	if code != 1 || errs != "" {
		t.Errorf("exit %d, %q", code, errs)
	}
	for _, want := range []string{
		"ok      ports: 8 of the agent's ports are free\n", "advice  joining: retry_join is empty",
		"advice  clock: the clock is not synchronised",
		"fault   data: " + w.dir + " can be changed by other users (mode 0777)\n        -> chmod 700 " + w.dir + "\n",
		" 1 fault\n",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is not in\n%s", want, out)
		}
	}
	for args, want := range map[string]string{"-format=xml": "-format must be pretty or json.", "extra": "Too many arguments"} {
		if code, _, errs := commandtest.Run(t, set, "doctor", args); code != 1 || !strings.Contains(errs, want) {
			t.Errorf("%s: exit %d, %q", args, code, errs)
		}
	}
}

// TestMachine calls the real operating system.
func TestMachine(t *testing.T) {
	m := systemMachine()
	l, err := net.Listen("tcp", "127.0.0.1:"+harness.Port(t))
	if err != nil {
		t.Fatal(err)
	}
	addr := l.Addr().String()
	if err := m.listen("tcp", addr); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("a port in use: %v", err)
	}
	if err := m.dial(t.Context(), addr); err != nil {
		t.Error(err)
	}
	_ = l.Close()
	if err := m.listen("tcp", addr); err != nil {
		t.Errorf("a port that is free again: %v", err)
	}
	if err := m.dial(t.Context(), addr); err == nil {
		t.Error("dial succeeded without a listener")
	}
	if err := m.listen("udp", "192.0.2.1:0"); !errors.Is(err, syscall.EADDRNOTAVAIL) {
		t.Errorf("an address of another machine: %v", err)
	}
	mine, err := m.files(0)
	if theirs, err2 := m.files(os.Getpid()); err != nil || err2 != nil || mine < theirs || theirs == 0 {
		t.Errorf("%d files (%v), by /proc %d (%v)", mine, err, theirs, err2)
	}
	if r, err := m.room(t.TempDir()); err != nil || r.bytes == 0 || r.files == 0 {
		t.Errorf("room = %+v, %v; want free bytes and files", r, err)
	}
	if _, err := m.synced(); err != nil {
		t.Errorf("the kernel's clock: %v", err)
	}
}
