package enrolment_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"consul.internal/gossip"
	"consul.internal/httpapi/situation"
	"consul.internal/model/trust"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

func TestStatusOfRefusedService(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("app1", trust.Client, "fra")
		const allow = "consul allow -datacenter=fra -service=db app1"
		n := f.Nodes["app1"]
		n.Args = append(n.Args, "-hcl", `service { name = "db" }`)
		harness.Must(f.T, f.Kill(n), f.Start(n))
		f.WantWeb("app1", "app1", "fra")
		for _, path := range []string{
			situation.NamePath + "db", situation.NamePath + "DB.service.consul", "/v1/internal/dns/explain/db.service.consul",
		} {
			if body := f.Insist("app1", "GET "+path, ""); !strings.Contains(body, allow) || strings.Contains(body, "spelling") ||
				strings.Contains(body, "No such service") {
				f.T.Errorf("%s does not name the refusal as the cause: %s", path, body)
			}
		}
		for _, path := range []string{situation.NamePath + "typo", "/v1/internal/dns/explain/typo.service.consul"} {
			if body := f.Insist("app1", "GET "+path, ""); strings.Contains(body, "consul allow") {
				f.T.Errorf("%s names the refusal of another service: %s", path, body)
			}
		}
	})
}

// TestLeavingAgentSaysSo checks the field by which "consul doctor" knows of a leave.
func TestLeavingAgentSaysSo(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("app1", trust.Client, "fra")
		done := make(chan error, 1)
		go func() { done <- f.Nodes["app1"].Leave(f.T.Context()) }()
		f.Eventually(2*time.Second, "the agent reports its leave", func() error {
			var self struct {
				Member struct{ Status gossip.Status }
			}
			harness.Must(f.T, json.Unmarshal([]byte(f.Insist("app1", "GET /v1/agent/self", "")), &self))
			if s := self.Member.Status; s != gossip.StatusLeaving && s != gossip.StatusLeft {
				return fmt.Errorf("its status is %v, want leaving or left", s)
			}
			return nil
		})
		harness.Must(f.T, <-done)
	})
}
