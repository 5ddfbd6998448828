package enrolment_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/test/zones"
)

func TestMistakesWithoutFailingChecksAreNamed(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		want := func(line, body, text string, has bool) {
			f.T.Helper()
			if reply := f.Insist("fra1", line, body); strings.Contains(reply, text) != has {
				f.T.Errorf("%s must have %q: %t\n%s", line, text, has, reply)
			}
		}
		const note, policy = "last hour: corp.example", `{"Kind": "traffic-policy", "Name": "*", "Everywhere": %t, "Failover": [%s]}`
		for _, method := range []string{"PUT", "DELETE", "PUT"} {
			f.Insist("fra1", method+" /v1/dns/zones/corp.example", "{}")
			want("GET /v1/agent/status", "", note, method == "DELETE")
		}
		change := &rpc.ZoneApplyRequest{Target: rpc.Target{Token: f.Root}, Zone: "corp.example."}
		change.Changes = append(change.Changes, zones.Change(f.T, "set *.w.corp.example A 10.0.0.7"))
		_, err := rpc.Call(f.T.Context(), f.Nodes["fra1"].Caller, rpc.ZoneApply, change)
		harness.Must(f.T, err)
		want("PUT /v1/internal/preview", `{"Zone": {"Step": {"Verb": "set", "Name": "y.x.w.corp.example", "Type": "A", "Data": ["10.0.0.8"]}}}`,
			`"Emptied":1`, true)
		want("PUT /v1/internal/preview", `{"Zone": {"Name": "w.corp.example", "Create": true}}`, "belongs to DNS zone", false)
		id := regexp.MustCompile(`"ID":"?(\d+)`).FindStringSubmatch(f.Insist("fra1", "GET /v1/history?kind=record", ""))[1]
		want("PUT /v1/undo/"+id+"?dry-run", "", "lose their answer in fra (1): *.w.corp.example", true)
		want("GET /v1/history?kind=token", "", `"API"`, false)

		f.Insist("fra1", "PUT /v1/config", fmt.Sprintf(policy, true, `"ams"`))
		for next, risky := range map[string]bool{
			fmt.Sprintf(policy, false, `"ams"`): true, fmt.Sprintf(policy, true, `"ber"`): true, fmt.Sprintf(policy, true, `"ber", "ams"`): false,
		} {
			want("PUT /v1/internal/preview", `{"Entry": {"Put": `+next+`}}`, "no longer leads to ams", risky)
		}
	})
}
