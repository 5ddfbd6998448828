package dns

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"consul.internal/test/harness"
)

// command runs a command that must succeed against the agent, and returns what it prints.
func (a *agent) command(args ...string) string {
	a.t.Helper()
	cmd := exec.CommandContext(a.t.Context(), a.Binary, args...)
	cmd.Env = []string{"CONSUL_HTTP_ADDR=" + a.Addr + ":8500"}
	out, err := cmd.CombinedOutput()
	if err != nil {
		a.t.Fatalf("consul %q: %v: %s", args, err, out)
	}
	return string(out)
}

func (a *agent) set(args ...string) string {
	a.t.Helper()
	return a.command(append([]string{"dns", "record", "set"}, args...)...)
}

// createFor creates the zone of a secondary that has no key.
func (a *agent) createFor(s *secondary) {
	a.t.Helper()
	a.command("dns", "zone", "create", "-allow-transfer=127.0.0.0/8", "-notify="+s.Addr+":"+s.Port, s.Zone)
}

// TestZoneSecondary checks that other name servers copy a user's zone by its key, and get its changes by NOTIFY and IXFR. The zone's
// refresh interval is an hour.
func TestZoneSecondary(t *testing.T) {
	for _, program := range secondaryPrograms() {
		t.Run(program, func(t *testing.T) {
			s := newSecondary(t, program, "corp.example")
			a := newAgent(t, s.Primary, "")
			a.command("dns", "zone", "create", "-notify="+s.Addr+":"+s.Port, "-notify-key=second", s.Zone)
			s.Secret = regexp.MustCompile(`[A-Za-z0-9+/]{43}=`).FindString(a.command("dns", "key", "create", "-zone="+s.Zone, "-transfer", "second"))
			a.set("early.corp.example", "A", "10.1.1.1")
			a.set("*.apps.corp.example", "CNAME", "early.corp.example")
			s.start(t)
			poll(t, "a wildcard", s.ask(t, "x.apps.corp.example", "A"), "10.1.1.1, early.corp.example.")

			if out := a.set("db.corp.example", "ALIAS", "n1.node.consul"); !strings.Contains(out, "secondaries do not get this record") {
				t.Errorf("no warning: %s", out)
			}
			a.set("web.corp.example", "A", "10.1.1.2", "10.1.1.3")
			poll(t, "a new name", s.ask(t, "web.corp.example", "A"), "10.1.1.2, 10.1.1.3")
			poll(t, "an ALIAS", s.ask(t, "db.corp.example", "A"), "NXDOMAIN")
			a.set("-ttl=5m", "web.corp.example", "A", "10.1.1.3", "10.1.1.4")
			poll(t, "a changed name", s.ask(t, "web.corp.example", "A"), "10.1.1.3, 10.1.1.4")
			a.command("dns", "record", "delete", "early.corp.example", "A")
			poll(t, "a deleted name", s.ask(t, "early.corp.example", "A"), "NXDOMAIN")
			poll(t, "the SOA record", s.ask(t, s.Zone, "SOA"), a.dig(s.Zone, "SOA"))

			whole, changes := a.logged("transferred the whole DNS zone"), a.logged("sent the changes of the DNS zone")
			if warned := a.logged("secondaries do not get ALIAS records"); whole != 1 || changes < 3 || warned != 1 {
				t.Errorf("%d whole transfers, %d incremental ones, %d warnings", whole, changes, warned)
			}
			if got := a.dig(s.Zone, "AXFR"); got != "REFUSED" {
				t.Errorf("a transfer without the key got %s", got)
			}
		})
	}
}

// TestZoneCreatedAgain checks that a secondary leaves the copy of a deleted or replaced zone whose serial is ahead of the clock.
func TestZoneCreatedAgain(t *testing.T) {
	for _, program := range secondaryPrograms() {
		t.Run(program, func(t *testing.T) {
			s := newSecondary(t, program, "corp.example")
			a := newAgent(t, s.Primary, "")
			a.createFor(s)
			a.set(s.Zone, "SOA", fmt.Sprint("ns.consul. hostmaster.consul. ", uint32(time.Now().Unix()+200_000_000), " 3600 600 1209600 10"))
			a.set("web.corp.example", "A", "10.1.1.1")
			s.start(t)
			poll(t, "the first zone", s.ask(t, "web.corp.example", "A"), "10.1.1.1")
			archive := filepath.Join(t.TempDir(), "snap")
			a.command("snapshot", "save", archive)

			a.command("dns", "zone", "delete", "-yes", s.Zone)
			a.createFor(s)
			a.set("web.corp.example", "A", "10.1.1.2")
			poll(t, "the second zone", s.ask(t, "web.corp.example", "A"), "10.1.1.2")

			a.command("snapshot", "restore", "-no-backup", archive)
			poll(t, "the restored zone", s.ask(t, "web.corp.example", "A"), "10.1.1.1")
		})
	}
}

// TestSigningSecondary checks that Knot signs a user's zone and its changes with DNSSEC, and that BIND's delv accepts the signatures.
func TestSigningSecondary(t *testing.T) {
	s := newSecondary(t, "knotd", "corp.example")
	harness.Need(t, "delv")
	a := newAgent(t, s.Primary, "")
	a.createFor(s)
	a.set("web.corp.example", "A", "10.1.1.1")
	s.Signs = true
	s.start(t)
	poll(t, "the zone", s.ask(t, "web.corp.example", "A"), "10.1.1.1")
	a.set("web.corp.example", "A", "10.1.1.2")
	poll(t, "a change", s.ask(t, "web.corp.example", "A"), "10.1.1.2")
	key := regexp.MustCompile(`257 3 (\d+) ([^,]+)`).FindStringSubmatch(s.ask(t, s.Zone, "DNSKEY")())
	if key == nil {
		t.Fatal("the zone has no key-signing key")
	}
	write(t, s.Dir+"/anchor", fmt.Appendf(nil, `trust-anchors { %s. static-key 257 3 %s %q; };`, s.Zone, key[1], key[2]))
	for name, want := range map[string]string{"web": "; fully validated", "nothing": "; negative response, fully validated"} {
		out := output(t, "delv", "@"+s.Addr, "-a", s.Dir+"/anchor", "+root="+s.Zone, name+"."+s.Zone, "A")
		if !strings.Contains(out, want) {
			t.Errorf("delv for %s printed %s, want %q", name, out, want)
		}
	}
}
