package doctor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/commandtest"
)

func TestLastResortMeetsDeregistration(t *testing.T) {
	const policy = `{"Kind":"traffic-policy","Name":%q,"LastResort":%q}`
	const check = `{"ServiceName":%q,"Definition":{"DeregisterCriticalServiceAfter":"90s"}}`
	for policies, want := range map[string]string{
		"":                                                        "",
		fmt.Sprintf(policy, "Web", "critical"):                    "of web in",
		fmt.Sprintf(policy, "db", "critical"):                     "of db in",
		fmt.Sprintf(policy, "mail", "critical"):                   "",
		fmt.Sprintf(policy, "*", "unreachable"):                   "",
		fmt.Sprintf(policy, "*", "critical"):                      "of db and web in",
		fmt.Sprintf(policy+","+policy, "*", "critical", "db", ""): "of web in",
	} {
		commandtest.Answering(t, map[string]string{
			"/v1/config/traffic-policy":     "[" + policies + "]",
			"/v1/agent/check/deregistering": fmt.Sprintf(`{"a":`+check+`}`, "web"),
			"/v1/health/state/any":          fmt.Sprintf(`[{"ServiceName":"mail"},`+check+`]`, "db"),
		})
		client, err := api.NewClient(api.DefaultConfig())
		if err != nil {
			t.Fatal(err)
		}
		p := &checker{client: client, hasLeader: true}
		p.lastResorts(t.Context())
		if got := fmt.Sprint(findings(p.found)); (len(p.found) == 0) != (want == "") || !strings.Contains(got, want) {
			t.Errorf("with the policies %s, doctor finds %s, want %q", policies, got, want)
		}
	}
}

func TestLastResortReportsAFailedRead(t *testing.T) {
	asked := commandtest.Answering(t, map[string]string{
		"/v1/config/traffic-policy": `[{"Kind":"traffic-policy","Name":"*","LastResort":"critical"}]`,
		"/v1/health/state/any":      `[{"ServiceName":`,
	})
	client, err := api.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	p := &checker{client: client, hasLeader: true}
	p.lastResorts(t.Context())
	if got := fmt.Sprint(findings(p.found)); !strings.Contains(got, "could not check which checks") {
		t.Errorf("after a failed read, doctor finds %s, want a finding about it", got)
	}
	if got := fmt.Sprint(*asked); !strings.Contains(got, "/v1/health/state/any?filter=") {
		t.Errorf("doctor has asked for %s, want only some checks", got)
	}
}
