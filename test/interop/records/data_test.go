//go:build interop

package records

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
	"consul.internal/test/zones"
)

// TestDataAsBIND checks that named-checkzone parses all data that a zone accepts. The log has what only BIND accepts.
func TestDataAsBIND(t *testing.T) {
	harness.Need(t, "named-checkzone")
	const head = "$TTL 60\n@ SOA ns.other. h.other. 1 1 1 1 1\n@ NS ns.other.\n"
	all, text := zones.Doubtful(t), new(strings.Builder)
	for i, s := range all {
		fmt.Fprintf(text, "n%d TYPE%d \\# %d %x\n", i, s.Type, len(s.Data[0]), s.Data[0])
	}
	file := lab.File(t, "zone", head+text.String())
	out, _ := exec.CommandContext(t.Context(), "named-checkzone", "-i", "none", "-k", "ignore", "example", file).CombinedOutput() // it fails
	refused := map[int]string{}
	for _, m := range regexp.MustCompile(`(?m)^(?:dns_rdata_fromtext: )?/\S+:(\d+): (.*)$`).FindAllStringSubmatch(string(out), -1) {
		if line, _ := strconv.Atoi(m[1]); !strings.Contains(m[2], "old style DNSSEC") { // only a warning
			refused[line-1-strings.Count(head, "\n")] = m[2]
		}
	}
	if len(refused) == 0 {
		t.Fatalf("named-checkzone has refused nothing: %.1000s", out)
	}
	lenient, strict, accepted := map[dnszone.Type]int{}, map[string]int{}, 0
	for i, s := range all {
		switch err := s.Type.CheckData(s.Data[0]); {
		case err == nil && refused[i] == "":
			accepted++
		case err == nil:
			if lenient[s.Type]++; lenient[s.Type] <= 8 {
				t.Errorf("%s %x %[2]q is accepted, and BIND says: %s", s.Type, s.Data[0], refused[i])
			}
		case refused[i] == "":
			key := fmt.Sprintf("%s: %.50s", s.Type, err)
			if strict[key]++; strict[key] <= 3 {
				t.Logf("only BIND accepts %s %q: %v", s.Type, s.Data[0], err)
			}
		}
	}
	t.Logf("of %d records, both accept %d, and BIND refuses %d", len(all), accepted, len(refused))
}

// TestSecondariesTakeAllData checks that no record which a zone accepts stops a transfer to BIND or Knot.
func TestSecondariesTakeAllData(t *testing.T) {
	const apex = "corp.example"
	harness.Need(t, "named", "knotd")
	server := new(harness.Agent)
	server.Start(t, "-server", "-bootstrap", "-node=server", "-data-dir=data")
	server.AwaitLeader(t)
	lab.Consul(t, server, "dns", "zone", "create", "-allow-transfer=127.0.0.0/8", apex)
	text := new(strings.Builder)
	fmt.Fprintln(text, "$TTL 60\n@ NS ns.other.\n@ DNSKEY 257 3 13 AQID\nweb A 10.0.0.1")
	for i, s := range zones.Doubtful(t) {
		if _, known := dns.TypeToString[uint16(s.Type)]; (known || s.Type < 300 || s.Type > 65530) && s.Type.CheckData(s.Data[0]) == nil {
			fmt.Fprintf(text, "n%d TYPE%d \\# %d %x\n", i, s.Type, len(s.Data[0]), s.Data[0])
		}
	}
	cli := lab.CLI(server)
	if out, err := cli.Try(t.Context(), "dns", "zone", "import", "-yes", apex, lab.File(t, "zone", text.String())); err != nil {
		t.Fatalf("consul dns zone import failed: %.2000v: %.2000s", err, out)
	}
	lab.Program{Path: "named"}.Serve(t, "-g", "-c", lab.File(t, "named.conf", fmt.Sprintf(`options { directory %q; pid-file none;
		session-keyfile none; listen-on port 5301 { 127.0.0.1; }; listen-on-v6 { none; }; recursion no; notify no; dnssec-validation no; };
		controls { }; zone %q { type secondary; check-names ignore; primaries { %s port 8600; }; };`, t.TempDir(), apex, server.Addr)))
	lab.Program{Path: "knotd"}.Serve(t, "-c", lab.File(t, "knot.conf", fmt.Sprintf(
		"server:\n listen: 127.0.0.1@5302\n rundir: %q\ndatabase:\n storage: %[1]q\nlog:\n - target: stderr\n   any: info\n"+
			"remote:\n - id: a\n   address: %s@8600\nzone:\n - domain: %s\n   master: a\n   storage: %[1]q\n", t.TempDir(), server.Addr, apex)))
	for _, secondary := range []string{"127.0.0.1:5301", "127.0.0.1:5302"} {
		harness.Eventually(t, "the transfer to "+secondary, func(ctx context.Context) error {
			r, err := dns.ExchangeContext(ctx, new(dns.Msg).SetQuestion("web."+apex+".", dns.TypeA), secondary)
			if err == nil && len(r.Answer) != 1 {
				err = fmt.Errorf("the reply is %s", dns.RcodeToString[r.Rcode])
			}
			return err
		})
	}
}

// TestSpellingsAsBIND checks that named-checkzone reads both forms of each spelling as the same record, and refuses the bad escapes.
func TestSpellingsAsBIND(t *testing.T) {
	harness.Need(t, "named-checkzone")
	load := func(line string) (string, error) {
		file := lab.File(t, "zone", "$TTL 60\n@ SOA ns.other. h.other. 1 1 1 1 1\n@ NS ns.other.\n"+line+"\n")
		out, err := exec.CommandContext(t.Context(), "named-checkzone", "-i", "none", "-k", "ignore", "-D", "example", file).Output()
		return string(out), err
	}
	for _, c := range zones.Spellings() {
		written, err := load("a " + c.Written)
		if usual, _ := load("a " + c.Usual); err != nil || written != usual {
			t.Errorf("loading %s gave %v and\n%s\nwant\n%s", c.Written, err, written, usual)
		}
	}
	for record := range zones.BadFields() {
		if _, err := load("a " + record); err == nil {
			t.Errorf("BIND takes %s", record)
		}
	}
	for _, line := range zones.BadEscapes() {
		if _, err := load(line); err == nil {
			t.Errorf("BIND takes %s", line)
		}
	}
}
