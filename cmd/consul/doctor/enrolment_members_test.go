package doctor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/commandtest"
	"consul.internal/configs"
)

func checkerOf(t *testing.T, replies map[string]string) *checker {
	t.Helper()
	commandtest.Answering(t, replies)
	client, err := api.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	return &checker{Settings: new(configs.Settings), client: client}
}

func TestRevokedServersNeedNoRepair(t *testing.T) {
	p := checkerOf(t, map[string]string{"/v1/agent/enrolment": `{"RevokedServers": ["gone.ams", "stolen.fra"]}`})
	failed := func(name, dc string) *api.AgentMember {
		return &api.AgentMember{Name: name, Status: memberFailed, Tags: map[string]string{"role": "consul", "dc": dc}}
	}
	p.members = []*api.AgentMember{failed("Stolen", "fra"), failed("gone", "fra")}
	p.wan = []*api.AgentMember{failed("Stolen.fra", "fra"), failed("gone.ams", "ams"), failed("down.ams", "ams")}
	p.enrolmentStatus(t.Context())
	p.found = nil
	p.membership(t.Context())
	if got := fmt.Sprint(findings(p.found)); len(p.found) != 2 || !strings.Contains(got, "member gone at") || !strings.Contains(got, "member down.ams at") {
		t.Errorf("got %s, want findings about gone of fra and down of ams only", got)
	}
}

func TestTwinsAreNamed(t *testing.T) {
	p := checkerOf(t, map[string]string{
		"/v1/operator/disconnected-agents": `{"Twins": [{"Node": "web-1", "Addresses": ["10.0.0.1:8301", "10.0.0.2:8301"]}]}`,
	})
	p.hasLeader = true
	p.components(t.Context())
	if len(p.found) != 1 || findings(p.found)[0].Level != Fault ||
		!strings.Contains(fmt.Sprint(findings(p.found)), "web-1, at 10.0.0.1:8301 and at 10.0.0.2:8301") {
		t.Errorf("got %v, want a fault with the node and both addresses", findings(p.found))
	}
}

func TestAgentWithoutServersIsToldToJoin(t *testing.T) {
	p := checkerOf(t, nil)
	now := time.Unix(0, 0)
	p.answers, p.machine = true, systemMachine()
	p.now, p.sleep = func() time.Time { return now }, func(d time.Duration) { now = now.Add(d) }
	p.leader(t.Context())
	if !strings.Contains(fmt.Sprint(findings(p.found)), "sudo consul join ADDRESS") {
		t.Errorf("got %v, want the command that gives the agent an address", findings(p.found))
	}
}
