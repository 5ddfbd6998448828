package dns

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"text/template"

	"consul.internal/test/harness"
)

const secret = "c2VjcmV0IG9mIHNpeHRlZW4gYnl0ZXM="

// secondary is a name server that copies one zone from an agent.
type secondary struct {
	Program, Zone string
	Secret        string // of the key "second"; "" for none
	Signs         bool   // with DNSSEC; only for knotd

	Primary, Addr, Port, Dir string
}

func secondaryPrograms() []string { return []string{"nsd", "knotd", "named"} }

const secondaryConfigs = `
{{define "nsd"}}
server:
  ip-address: {{.Addr}}@{{.Port}}
  server-count: 1
  username: ""
  zonesdir: "{{.Dir}}"
  pidfile: "{{.Dir}}/nsd.pid"
  xfrdfile: "{{.Dir}}/xfrd"
  xfrdir: "{{.Dir}}"
  zonelistfile: "{{.Dir}}/zonelist"
  database: ""
  verbosity: 2
remote-control:
  control-enable: no
{{if .Secret}}key:
  name: "second"
  algorithm: hmac-sha256
  secret: "{{.Secret}}"{{end}}
zone:
  name: {{.Zone}}.
  zonefile: zone
  request-xfr: {{.Primary}}@53 {{if .Secret}}second{{else}}NOKEY{{end}}
  allow-notify: {{.Primary}} {{if .Secret}}second{{else}}NOKEY{{end}}
{{end}}

{{define "knotd"}}
server:
  listen: {{.Addr}}@{{.Port}}
  rundir: "{{.Dir}}"
database:
  storage: "{{.Dir}}"
log:
  - target: stderr
    any: info
{{if .Secret}}key:
  - id: second
    algorithm: hmac-sha256
    secret: {{.Secret}}{{end}}
remote:
  - id: agent
    address: {{.Primary}}@53
    {{if .Secret}}key: second{{end}}
acl:
  - id: told
    address: {{.Primary}}
    {{if .Secret}}key: second{{end}}
    action: notify
template:
  - id: default
    storage: "{{.Dir}}"
zone:
  - domain: {{.Zone}}.
    master: agent
    acl: told
    {{if .Signs}}dnssec-signing: on{{end}}
{{end}}

{{define "named"}}
{{if .Secret}}key "second" { algorithm hmac-sha256; secret "{{.Secret}}"; };{{end}}
options {
  directory "{{.Dir}}";
  pid-file "{{.Dir}}/named.pid";
  session-keyfile "{{.Dir}}/session.key";
  listen-on port {{.Port}} { {{.Addr}}; };
  listen-on-v6 { none; };
  recursion no;
  notify no;
  dnssec-validation no;
  min-refresh-time 1;
  min-retry-time 1;
};
controls { };
zone "{{.Zone}}" {
  type secondary;
  file "zone";
  primaries { {{.Primary}} port 53 {{if .Secret}}key "second"{{end}}; };
  {{if .Secret}}allow-notify { key "second"; };{{end}}
};
{{end}}`

// newSecondary chooses the addresses of a secondary and of its agent.
func newSecondary(t *testing.T, program, zone string) *secondary {
	t.Helper()
	root(t)
	harness.Need(t, program, "dig")
	dir, err := os.MkdirTemp("", "secondary")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	s := &secondary{Program: program, Zone: zone, Primary: harness.Loopback(t), Dir: dir}
	s.Addr, s.Port = place(t, program)
	return s
}

func (s *secondary) start(t *testing.T) {
	t.Helper()
	var text bytes.Buffer
	if err := template.Must(template.New("").Parse(secondaryConfigs)).ExecuteTemplate(&text, s.Program, s); err != nil {
		t.Fatal(err)
	}
	conf := filepath.Join(s.Dir, "conf")
	write(t, conf, text.Bytes())
	foreground := map[string][]string{"nsd": {"-d"}, "named": {"-g"}}
	harness.Serve(t, exec.Command(s.Program, append(foreground[s.Program], "-c", conf)...))
}

func (s *secondary) ask(t *testing.T, args ...string) func() string {
	return func() string { return dig(t, append([]string{"@" + s.Addr, "-p", s.Port}, args...)...) }
}

// TestSecondary checks that other name servers can transfer the zone, are notified of
// changes, fetch only these, and give the same answers as the agent.
func TestSecondary(t *testing.T) {
	for _, program := range secondaryPrograms() {
		t.Run(program, func(t *testing.T) {
			s := newSecondary(t, program, "consul")
			s.Secret = secret
			a := newAgent(t, s.Primary, fmt.Sprintf(`
dns_config { transfer {
  notify = [%q]
  key "second" { algorithm = "hmac-sha256" secret = %q }
} }`, s.Addr+":"+s.Port, secret))
			a.register("early", "10.1.1.1")
			s.start(t)
			ask := func(args ...string) func() string { return s.ask(t, args...) }
			poll(t, "what was there before", ask("early.service.consul", "A"), "10.1.1.1")

			a.register("web", "10.1.1.2")
			poll(t, "a service registered", ask("web.service.consul", "A"), "10.1.1.2")
			poll(t, "its SRV record", ask("web.service.dc1.consul", "SRV"), "1 1 8080 0a010102.addr.dc1.consul.")
			poll(t, "that one's target", ask("0a010102.addr.dc1.consul", "A"), "10.1.1.2")
			poll(t, "its tag", ask("v1.web.service.consul", "A"), "10.1.1.2")
			poll(t, "its node", ask("n1.node.consul", "A"), s.Primary)
			a.command("dns", "record", "set", "git.consul", "A", "10.1.1.3")
			poll(t, "a free name", ask("git.consul", "A"), "10.1.1.3")
			a.fail("web")
			poll(t, "a service whose check is critical", ask("web.service.consul", "A"), "NXDOMAIN")
			poll(t, "another service", ask("early.service.consul", "A"), "10.1.1.1")
			poll(t, "the serial", ask("consul", "SOA"), a.dig("consul", "SOA"))

			// The changes came by notification: the zone's refresh interval is an hour.
			if n := a.logged("sent the changes of the DNS zone to a secondary"); n == 0 {
				t.Error("no transfer was incremental")
			}
			if n := a.logged("a zone transfer to a secondary DNS server failed before its end"); n > 0 {
				t.Errorf("%d transfers broke off", n)
			}
			if got := a.dig("consul", "AXFR"); got != "REFUSED" {
				t.Errorf("a transfer without the key got %s", got)
			}
		})
	}
}
