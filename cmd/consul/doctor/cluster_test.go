package doctor

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

func TestRelayedDatacenter(t *testing.T) {
	const (
		direct  = `"State":"ok","Path":"direct"`
		relayed = `"State":"ok","Path":"relayed"`
		lost    = `"State":"lost","Path":"none"`
		through = "with dc2 works in both directions, through a relay"
		oneWay  = "the servers of dc2 do not reach this server"
	)
	for name, tt := range map[string]struct {
		out, back string // how dc1 sees dc2, and dc2 sees dc1; "" refuses the status
		open      bool   // the ports of dc2 can be dialed
		measured  bool   // dc2 has a round-trip time for this server
		silent    bool   // dc2 answers no call
		level     Level
		text      string
	}{
		"hub and spoke":               {out: relayed, back: relayed, level: OK, text: through},
		"forwarded":                   {out: `"State":"ok","Path":"forwarded"`, back: relayed, level: OK, text: through},
		"relay in the own datacenter": {out: relayed, back: direct, level: OK, text: through},
		"one way, and a relay back":   {out: direct, back: relayed, open: true, level: OK, text: through},
		"one way":                     {out: direct, back: lost, open: true, level: Fault, text: oneWay},
		"one way, with probes":        {out: direct, back: lost, open: true, measured: true, level: Fault, text: "dc2 has no path to"},
		"both ways":                   {out: direct, back: direct, open: true, measured: true, level: OK, text: "both directions (1 servers)"},
		"one way through a relay":     {out: relayed, back: lost, level: Fault, text: oneWay},
		"a relay without names":       {out: direct, back: `"State":"lost","Path":"relayed"`, open: true, level: Fault, text: oneWay},
		"no probes":                   {out: direct, back: direct, open: true, level: Fault, text: oneWay},
		"a relay without calls":       {out: relayed, silent: true, level: Fault, text: "dc2 does not answer"},
		"no status there":             {out: relayed, level: Advice, text: "dc2 answers through a relay"},
		"no status":                   {level: Advice, text: "dc2 answers through a relay"},
		"no status, one way":          {open: true, level: Fault, text: oneWay},
		"no status, no path":          {silent: true, level: Fault, text: "far.dc2 cannot be reached"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWard(t)
			w.running()
			w.m.dial = func(_ context.Context, addr string) error {
				if !tt.open && (addr == "192.0.2.1:8300" || addr == "192.0.2.1:8302") {
					return errors.New("no route")
				}
				return nil
			}
			if !tt.measured {
				w.agent["/v1/coordinate/datacenters"] = `[{"Datacenter":"dc2","Coordinates":[]}]`
			}
			const status = "/v1/operator/federation/status"
			answers := map[string]string{} // by datacenter and path
			for path, body := range w.agent {
				answers["dc1"+path] = body
				if !tt.silent {
					answers["dc2"+path] = body
				}
			}
			if tt.out != "" {
				answers["dc1"+status] = `{"Datacenters":[{"Datacenter":"dc1","State":"ok"},{"Datacenter":"dc2",` + tt.out + `}]}`
			}
			if tt.back != "" {
				answers["dc2"+status] = `{"Datacenters":[{"Datacenter":"dc2","State":"ok"},{"Datacenter":"dc1",` + tt.back + `}]}`
			}
			agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				body, ok := answers[cmp.Or(r.URL.Query().Get("dc"), "dc1")+r.URL.Path]
				if !ok {
					w.WriteHeader(http.StatusNotFound)
				}
				_, _ = io.WriteString(w, body)
			}))
			defer agent.Close()
			w.args = []string{"-http-addr=" + agent.URL}
			_, found := w.run()
			wantFinding(t, found, "wan", tt.level, tt.text)
			mayBeForgotten := func(f Finding) bool { return strings.Contains(f.Remedy, "if dc2 has forgotten this datacenter") }
			if tt.text == oneWay && !slices.ContainsFunc(found, mayBeForgotten) {
				t.Errorf("no remedy considers that dc2 has forgotten dc1: %+v", found)
			}
			if tt.level != Fault && slices.ContainsFunc(found, func(f Finding) bool { return f.Check == "wan" && f.Level == Fault }) {
				t.Errorf("a fault in %+v", found)
			}
		})
	}
}
