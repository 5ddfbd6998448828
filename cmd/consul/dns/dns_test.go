package dns

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"consul.internal/cmd/consul/commandtest"
	"consul.internal/model/dnszone"
	"consul.internal/test/harness"
)

// session runs commands against a server in a process of its own.
type session struct {
	harness.Agent
	t     *testing.T
	stdin string
}

func startSession(t *testing.T) *session {
	s := &session{t: t}
	s.Start(t, "-server", "-bootstrap", "-data-dir=data")
	s.AwaitLeader(t)
	t.Setenv("CONSUL_HTTP_ADDR", net.JoinHostPort(s.Addr, "8500"))
	return s
}

// run runs "consul dns" with the words of a line, in which "~" is a space. It checks the exit code and the output, in which all runs
// of spaces count as one.
func (s *session) run(code int, line string, want ...string) string {
	s.t.Helper()
	args := []string{"dns"}
	for word := range strings.FieldsSeq(line) {
		args = append(args, strings.ReplaceAll(word, "~", " "))
	}
	got, out, errs := commandtest.RunWith(s.t, Commands(), s.stdin, args...)
	s.stdin = ""
	text := strings.Join(strings.Fields(out+errs), " ")
	if got != code || slices.ContainsFunc(want, func(w string) bool { return !strings.Contains(text, w) }) {
		s.t.Errorf("%.200s: exit code %d, want %d with %q\n%.2000s%s", line, got, code, want, out, errs)
	}
	return out
}

func (s *session) file(text string) string {
	path := filepath.Join(s.t.TempDir(), "z")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return path
}

func TestZoneCommands(t *testing.T) {
	s := startSession(t)
	s.run(0, "zone list", "No DNS zone was found.")
	s.run(0, "zone create -fall-through -allow-transfer=10.0.0.1,10.1.0.0/16 Corp.Example.", "DNS zone corp.example was created.")
	s.run(0, "zone create corp.example", "exists already")
	s.run(0, "zone create -fall-through -allow-transfer=10.0.0.1 -allow-transfer=10.1.0.0/16 corp.example", "exists already")
	s.run(1, "zone create -fall-through corp.example", "with other settings")
	s.run(0, "zone list", "true 10.0.0.1/32,10.1.0.0/16 -")
	s.run(0, "zone update -allow-transfer= corp.example", "was updated")
	s.run(0, "zone list", "true - -")
	s.run(1, "zone update corp.example", "no setting is given")
	s.run(1, "zone update -fall-through none.example", "DNS zone none.example does not exist")
	s.run(1, "zone create .", "the root cannot be a DNS zone")
	s.run(1, "zone create a.example -fall-through=maybe", "for -fall-through")

	const classless = "0/26.2.0.192.in-addr.arpa"
	s.run(0, "zone create "+classless)
	s.run(0, "record set 1."+classless+" PTR a.example", "written to DNS zone "+classless)
	s.run(1, "zone delete "+classless, "with its 1 record?", "Nothing was changed")
	s.run(0, "record list "+classless, "a.example.")
	s.stdin = "yes\n"
	s.run(0, "zone delete "+classless, "was deleted")
	s.run(1, "zone delete -yes "+classless, "does not exist")
	s.run(0, "zone delete corp.example", "was deleted")
}

func TestRecordCommands(t *testing.T) {
	s := startSession(t)
	s.run(1, "record set a.corp.example A 10.0.0.1", "is in no DNS zone")
	s.run(0, "record list git.consul", "No record was found.")
	s.run(0, "record set git.consul A 10.0.0.1", "written to DNS zone consul")
	s.run(0, "zone create corp.example")
	s.run(0, "record set -ttl=5m a.corp.example a 10.0.0.2 10.0.0.1", "2 records written")
	s.run(0, "record add a.corp.example A 10.0.0.3")
	s.run(0, "record add a.corp.example A 10.0.0.3", "Nothing was changed")
	s.run(0, "record delete a.corp.example A 10.0.0.1", "deleted")
	s.run(0, "record set -only-in=DC1 -ttl=7 a.corp.example A 10.1.0.1")
	list := strings.Fields(s.run(0, "record list a.corp.example A", "A 300 -", "10.0.0.2", "10.0.0.3", "A 7 dc1"))
	if slices.Contains(list, "10.0.0.1") {
		t.Errorf("a deleted record is listed: %s", list)
	}
	s.run(1, "record set -cas=0 a.corp.example A 10.0.0.9", "read it again")
	s.run(0, "record set -cas="+list[slices.Index(list, "10.0.0.2")-1]+" a.corp.example A 10.0.0.9")
	s.run(0, "record delete a.corp.example")
	s.run(0, "record delete a.corp.example", "no such record")
	s.run(0, "record list", "git.consul", "10.1.0.1")

	long := strings.Repeat("x", 255)
	for data, want := range map[string]string{
		"MX 10 mail.example": "10 mail.example.", "MX 10~a.example 20~b.example": "20 b.example.", "TXT v=spf1~mx;~-all": `"v=spf1 mx; -all"`,
		`TXT "a"~"b"`: `"a" "b"`, `TXT a"\b`: `"a\"\\b"`, "TXT -Xy": `"-Xy"`, "TXT " + long + "y": `"` + long + `" "y"`,
		`TXT "` + long + `z"`: `"` + long + `" "z"`, "CAA 0 issue ca.example": `0 issue "ca.example"`,
	} {
		s.run(0, "record set t.corp.example "+data)
		s.run(0, "record list t.corp.example", want)
	}
	for line, want := range map[string]string{
		"t.corp.example A 10.0.0": `"10.0.0" is not the data`, "t.corp.example A ::1": "is not the data", "t.corp.example Q x": "not a record type",
		"-ttl=soon t.corp.example A 10.0.0.1": "is not a TTL", "-only-in= t.corp.example A 10.0.0.1": "-only-in is empty",
		"t.corp.example TXT x -ttl=soon": "is not a TTL", "t.corp.example TXT v=spf1 mx": "put the whole text into quotes",
		"t.corp.example CNAME a.example": "a CNAME cannot stand beside", "t.corp.example A": "Too few arguments",
	} {
		s.run(1, "record set "+line, want)
	}
	s.run(0, "record set -ttl=5 db.corp.example ALIAS none.service.consul", "Warning: db.corp.example ALIAS: the TTL has no effect",
		"Warning: db.corp.example ALIAS: none.service.consul does not exist yet")
}

func TestImportAndExport(t *testing.T) {
	s := startSession(t)
	const text = "$TTL 5m\r\na A 10.0.0.1\r\nb TXT x\r\n"
	path := s.file(text)
	s.run(0, "zone import -dry-run corp.example "+path, "+ a.corp.example A 10.0.0.1 (TTL 300)", "creates it with 2 records")
	s.run(1, "zone import corp.example "+path, "Nothing was changed")
	s.run(0, "zone list", "No DNS zone")
	s.stdin = "y\n"
	s.run(0, "zone import corp.example "+path, "now has 2 records")
	wide := "\xff\xfe"
	for _, unit := range utf16.Encode([]rune(text)) {
		wide += string([]byte{byte(unit), byte(unit >> 8)})
	}
	for _, same := range []string{wide, "\xef\xbb\xbf" + text, "; B\xfcro\n" + text, strings.ReplaceAll(text, "\n", ""), "$INCLUDE " + path} {
		s.run(0, "zone import corp.example "+s.file(same), "nothing to change")
	}

	s.run(0, "record set db.corp.example ALIAS consul.service.consul")
	s.run(0, "record set -only-in=dc1 a.corp.example A 10.1.0.1")
	exported := s.run(0, "zone export corp.example")
	s.run(0, "zone import corp.example "+s.file(exported), "nothing to change")
	s.stdin = "a 300 A 10.0.0.2"
	s.run(0, "zone import -yes corp.example -", `- b.corp.example TXT "x"`, "adds 1 record to DNS zone corp.example, and deletes 2", "It keeps 2 records")
	s.run(0, "zone delete -yes corp.example")
	s.run(0, "zone import -yes corp.example "+s.file(exported), "now has 4 records")

	s.run(0, "record set git.consul A 10.0.0.1")
	exported = s.run(0, "zone export consul")
	s.run(0, "zone delete -yes consul")
	s.run(0, "zone import -yes consul "+s.file(exported), "now has 1 record")

	s.stdin = "$TTL 1h\n@ SOA ns.example. admin.example. 1 2h 1h 2w 300\n@ NS ns.example.\n1 PTR a.example.\n2 PTR b.example."
	s.run(0, "zone import -yes 0.9.10.in-addr.arpa -", "creates it with 2 records", "SOA or NS", "now has 2 records")
	s.run(0, "record set 10.9.0.40 PTR printer.example", "40.0.9.10.in-addr.arpa PTR: 1 record written")
	s.run(0, "record list 10.9.0.40", "printer.example")
	s.run(0, "record delete 10.9.0.40 ptr", "deleted from DNS zone 0.9.10.in-addr.arpa")

	// Only a server knows the domain, and refuses the last part.
	n := harness.Size(5000, dnszone.MaxZoneRecords)
	large := fmt.Sprintf("$GENERATE 2-%d h$ A 10.0.0.1\n", n)
	s.run(1, "zone import -yes large.example "+s.file(large+"a ALIAS a.example."), "Sending part 1 of", "z, line 2: a.large.example ALIAS")
	s.run(1, "zone export large.example", "does not exist")
	s.run(0, "zone import -yes large.example "+s.file(large+"a TXT x"), fmt.Sprintf("now has %d records", n))
	s.run(0, "zone import large.example "+s.file(s.run(0, "zone export large.example")), "nothing to change")
}

func TestRequests(t *testing.T) {
	s := startSession(t)
	const zone, set = "/v1/dns/zones/corp.example", `{"Verb":"set","Name":"a.corp.example","Type":"A","Data":["10.0.0.1"]}`
	for _, c := range []struct {
		method, path, body string
		status             int
		want               string
	}{
		{"GET", "/v1/dns/zones", "", 200, "[]"},
		{"GET", zone, "", 404, "does not exist"},
		{"PUT", zone + "?cas=0", `{"FallThrough":true}`, 200, `"Changed":true`},
		{"PUT", zone + "?cas=0", "", 409, "instead of 0"},
		{"PUT", zone, "", 200, `"FallThrough":true`},
		{"PUT", zone, `{"FallTrough":true}`, 400, "FallTrough"},
		{"PUT", zone, `{"Name":"other.example"}`, 400, "the body names"},
		{"PUT", zone + "?cas=x", "", 400, "whole number"},
		{"PUT", zone + "/records", "", 400, "no changes"},
		{"PUT", zone + "/records", `{"Changes":[` + set + `,{"Verb":"set","Name":"b..example"}]}`, 400, "(change 2)"},
		{"PUT", zone + "/records", `{"Changes":[` + set + `,{"Verb":"put","Name":"corp.example","Type":"TXT","Data":["x"]}]}`, 400, "verbs"},
		{"PUT", zone + "/records", `{"Changes":[{"Verb":"delete","Name":"a.corp.example","Typ":"A"}]}`, 400, "Typ"},
		{"PUT", zone + "/records", `{"Changes":[{"Verb":"delete","Name":"a.corp.example","Data":["x"]}]}`, 400, "type of the record is missing"},
		{"PUT", zone + "/records", `{"Changes":[` + strings.Repeat("{},", 10_000) + `{}]}`, 400, "too many items"},
		{"PUT", zone + "/records?more", `{"Changes":[` + set + `]}`, 400, "needs ?upload"},
		{"PUT", zone + "/records?upload=u&part=1", `{"Changes":[` + set + `]}`, 409, "earlier parts"},
		{"GET", zone + "/records?type=A", "", 200, `"Records":[]`},
		{"PUT", zone + "/records", `{"Changes":[` + set + `]}`, 200, `"Records":1`},
		{"GET", zone + "/records?stale&type=a", "", 200, `"Records":[{"Name":"a.corp.example","Type":"A","TTL":60,"Data":["10.0.0.1"],`},
		{"GET", zone + "/records?dc=dc9", "", 500, "datacenter"},
		{"GET", "/v1/dns/records", "", 400, "?name"},
		{"GET", "/v1/dns/zones?filter=a==b", "", 400, "not supported"},
		{"DELETE", zone + "/records", "", 405, "not allowed"},
		{"DELETE", zone + "?cas=1", "", 409, "read it again"},
		{"DELETE", zone, "", 200, `"Changed":true`},
	} {
		url := "http://" + net.JoinHostPort(s.Addr, "8500") + c.path
		req, _ := http.NewRequestWithContext(t.Context(), c.method, url, strings.NewReader(c.body))
		req.Close = true
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if resp.StatusCode != c.status || !strings.Contains(string(body), c.want) {
			t.Errorf("%s %s %.100s: %d %s, want %d with %s", c.method, c.path, c.body, resp.StatusCode, body, c.status, c.want)
		}
	}
}

func TestAgentWithoutZones(t *testing.T) {
	commandtest.Answering(t, nil)
	(&session{t: t}).run(1, "record set a.corp.example A 10.0.0.1", "runs Consul or an unsupported release")
}
