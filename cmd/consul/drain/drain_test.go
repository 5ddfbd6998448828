package drain

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"consul.internal/cmd/consul/commandtest"
	"consul.internal/internal/warning"
	"consul.internal/model/preview"
)

const previewed = `{"Datacenter":"dc1","Affected":5,"Nowhere":1,"Services":[{"Service":"db","Loses":1,"Outcome":"nowhere"},
	{"Service":"api","Loses":2,"Outcome":"moves","MovesTo":["api in dc2"]},{"Service":"w\u001beb","Keeps":2,"Loses":1,"Outcome":"stays"},
	{"Service":"app","Keeps":1,"Loses":1,"Outcome":"partly","MovesTo":["app in dc2"]}]}`

// agent starts a fake agent of dc1 and dc2, of "old" without drains, and of the unreachable "far". The result returns the
// writes since its last call.
func agent(t *testing.T) (written func() string) {
	var mu sync.Mutex
	var writes []string
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		dc := r.URL.Query().Get("dc")
		var body order
		_ = json.NewDecoder(r.Body).Decode(&body)
		if r.Method != http.MethodGet && !body.DryRun && r.URL.Path != preview.Path {
			mu.Lock()
			defer mu.Unlock()
			writes = append(writes, fmt.Sprintf("%s %s %v %s", r.Method, r.URL.RequestURI(), body.DrainOrder, body.For))
		}
		if r.URL.Path == "/v1/drain" {
			w.Header().Set(warning.Header, "careful")
		}
		switch {
		case r.URL.Path == "/v1/catalog/datacenters":
			fmt.Fprint(w, `["dc2","dc1","old","far"]`)
		case dc == "old":
			http.Error(w, "upgrade all servers first", http.StatusConflict)
		case dc == "far":
			http.Error(w, "No path to datacenter", http.StatusInternalServerError)
		case r.URL.Path == "/v1/drains":
			fmt.Fprintf(w, `[{"ID":"ab%s","Zone":"b","Reason":"a\u001bb","Until":"2001-01-01T02:00:00+02:00"}]`, dc[2:]+"0")
		case body.DryRun:
			fmt.Fprint(w, previewed)
		default:
			fmt.Fprint(w, `{"ID":"ab10","Until":"2001-01-01T00:00:00Z"}`)
		}
	}))
	t.Cleanup(s.Close)
	t.Setenv("CONSUL_HTTP_ADDR", s.URL)
	return func() string {
		mu.Lock()
		defer mu.Unlock()
		text := strings.Join(writes, "\n")
		writes = nil
		return text
	}
}

func TestOutput(t *testing.T) {
	agent(t)
	for _, c := range []commandtest.Case{{
		Args: strings.Fields("drain -zone=b -for=2h"), Errs: "Warning: careful\n",
		Out: `Draining zone b (dc1) affects 5 services.
Service    Keeps  Loses  Traffic
db         0      1      has nowhere to go
api        0      2      moves to api in dc2
w\u001beb  2      1      stays
app        1      1      moves in part to app in dc2
Not shown: 1 service, because the list is limited or the token lacks service:read.
Nowhere to go: 1 service. The drained instances stay in those answers.
Programs that read port 8500 do not follow a drain: see docs/guides/proxies.md.
Drain ab10 has started, and ends at 2001-01-01T00:00:00Z.
`}, {
		Args: strings.Fields("drain list"), Code: 2, Errs: "Datacenter far did not answer, so its drains are unknown.", ErrsPrefix: true,
		Out: `ID    Datacenter  Drains  Ends                  Left  Reason
ab10  dc1         zone b  2001-01-01T00:00:00Z  0s    a\u001bb
ab20  dc2         zone b  2001-01-01T00:00:00Z  0s    a\u001bb
`},
		{
			Args: strings.Fields("drain list -datacenter=old -format=json"),
			Out:  "[]\n", Errs: "Datacenter old is left out: upgrade all servers first\n",
		},
	} {
		c.Check(t, Commands(), new([]string))
	}
}

func TestWhatIsWritten(t *testing.T) {
	written := agent(t)
	for _, tt := range []struct{ line, want, refusal string }{
		{"-datacenter=dc2 -for=1h", "PUT /v1/drain?dc=dc2 { map[]  true   0s} 1h0m0s", ""},
		{"-datacenter=dc2 -node-meta=a=1 -node-meta=b=2 -service=web -reason=r -for=1h",
			"PUT /v1/drain?dc=dc2 { map[a:1 b:2]  false web r 0s} 1h0m0s", ""},
		{"-zone=b -for=1h -dry-run", "", ""},
		{"-for=1h", "", "nothing is selected"},
		{"-service=web -for=1h", "", "nothing is selected"},
		{"-datacenter=dc2 -zone= -for=1h", "", "-zone"},
		{"-datacenter=dc2 -service= -for=1h", "", "-service"},
		{"-datacenter=dc2 -for=1h list", "", "Too many arguments"},
		{"-zone=b", "", "-for is missing"},
		{"-zone=b -for=0s", "", "give a positive duration"},
		{"-zone=b -for=1w", "", "such as 90m or 1d"},
		{"-zone=a -zone=b -for=1h", "", "-zone is given 2 times"},
		{"-zone=a -service=web -service=db -for=1h", "", "-service is given 2 times"},
		{"-datacenter=dc1 -datacenter=dc2 -for=1h", "", "-datacenter is given 2 times"},
		{"cancel -datacenter=DC1 a", "DELETE /v1/drain/ab10?dc=dc1 { map[]  false   0s} ", ""},
		{"-zone=b -for=73h", "", "the limit is 72h"},
		{"-datacenter=old -for=1h", "", "upgrade all servers first"},
		{"cancel AB2", "DELETE /v1/drain/ab20?dc=dc2 { map[]  false   0s} ", ""},
		{"cancel -datacenter=dc1 a", "DELETE /v1/drain/ab10?dc=dc1 { map[]  false   0s} ", ""},
		{"cancel ab", "", "several drains match"},
		{"cancel c", "", "no active drain"},
	} {
		code, _, errs := commandtest.Run(t, Commands(), strings.Fields("drain "+tt.line)...)
		if got := written(); got != tt.want || code != min(len(tt.refusal), 1) || !strings.Contains(errs, tt.refusal) {
			t.Errorf("%s: exit %d, wrote %q: %s", tt.line, code, got, errs)
		}
	}
}

func TestIncompleteEmptyList(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Query().Get("dc") {
		case "":
			fmt.Fprint(w, `["dc1","far"]`)
		case "dc1":
			fmt.Fprint(w, `[]`)
		default:
			http.Error(w, "connection refused", http.StatusInternalServerError)
		}
	}))
	defer s.Close()
	code, out, errs := commandtest.Run(t, Commands(), "drain", "list", "-http-addr="+s.URL)
	if code != 2 || !strings.Contains(out, "in the datacenters that answer") || !strings.Contains(errs, "far did not answer") {
		t.Errorf("exit %d: %s%s", code, out, errs)
	}
}

func TestAgentWithoutDrains(t *testing.T) {
	commandtest.Answering(t, nil)
	if code, _, errs := commandtest.Run(t, Commands(), "drain", "-zone=b", "-for=1h"); code != 1 || !strings.Contains(errs, "unsupported release") {
		t.Errorf("exit %d: %s", code, errs)
	}
}
