package daemon_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"consul.internal/gossip"
	"consul.internal/httpapi/situation"
	"consul.internal/model/trust"
)

func TestStatusOfRefusedService(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("app1", trust.Client, "fra")
		const allow = "consul allow -datacenter=fra -service=db app1"
		n := f.nodes["app1"]
		n.args = append(n.args, "-hcl", `service { name = "db" }`)
		mustSucceed(f.t, f.kill(n), f.start(n))
		f.wantWeb("app1", "app1", "fra")
		for _, path := range []string{situation.NamePath + "db", situation.NamePath + "DB.service.consul", "/v1/internal/dns/explain/db.service.consul"} {
			if body := f.must("app1", "GET "+path, ""); !strings.Contains(body, allow) || strings.Contains(body, "spelling") ||
				strings.Contains(body, "No such service") {
				t.Errorf("%s does not name the refusal as the cause: %s", path, body)
			}
		}
		for _, path := range []string{situation.NamePath + "typo", "/v1/internal/dns/explain/typo.service.consul"} {
			if body := f.must("app1", "GET "+path, ""); strings.Contains(body, "consul allow") {
				t.Errorf("%s names the refusal of another service: %s", path, body)
			}
		}
	})
}

// TestLeavingAgentSaysSo checks the field by which "consul doctor" knows of a leave.
func TestLeavingAgentSaysSo(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("app1", trust.Client, "fra")
		done := make(chan error)
		go func() { done <- f.nodes["app1"].d.Leave(f.t.Context()) }()
		f.wait(2 * time.Second)
		var self struct {
			Member struct{ Status gossip.Status }
		}
		mustSucceed(f.t, json.Unmarshal([]byte(f.must("app1", "GET /v1/agent/self", "")), &self))
		if s := self.Member.Status; s != gossip.StatusLeaving && s != gossip.StatusLeft {
			t.Errorf("the agent has the status %v during its leave", s)
		}
		mustSucceed(f.t, <-done)
	})
}
