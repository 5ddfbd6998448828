package doctor

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/commandtest"
	"consul.internal/httpapi/situation"
	"github.com/hashicorp/consul/api"
)

func TestMassFailure(t *testing.T) {
	for mass, want := range map[string]string{"true": "[{checks fault a mass failure affects web: refused LastResort many-checks-fail }]", "false": "[]"} {
		commandtest.Answering(t, map[string]string{
			situation.Path: `{"Findings": [{"Topic": "checks", "Subject": "web", "Text": "refused", "Next": "LastResort", "Mass": ` + mass + `}]}`,
		})
		client, err := api.NewClient(api.DefaultConfig())
		if err != nil {
			t.Fatal(err)
		}
		p := &checker{client: client, hasLeader: true}
		p.answers = true
		if p.situation(t.Context()); fmt.Sprint(findings(p.found)) != want {
			t.Errorf("got %v, want %s", findings(p.found), want)
		}
	}
}

func TestMissingLeaderNeedsNoToken(t *testing.T) {
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/v1/status/") {
			_, _ = w.Write([]byte("null"))
			return
		}
		http.Error(w, "ACL system must be bootstrapped before making any requests", http.StatusForbidden)
	}))
	defer agent.Close()
	m, now := systemMachine(), time.Unix(0, 0)
	m.root, m.now, m.sleep = t.TempDir(), func() time.Time { return now }, func(d time.Duration) { now = now.Add(d) }
	set := command.Set{"doctor": func(a *command.App) *command.Command { return doctorCommand(a, m) }}
	_, out, _ := commandtest.Run(t, set, "doctor", "-http-addr="+agent.URL)
	if !strings.HasPrefix(out, "fault   leader: none") || strings.Contains(out, "must be bootstrapped") {
		t.Error(out)
	}
}
