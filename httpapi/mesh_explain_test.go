package httpapi

import (
	"encoding/json"
	"strings"
	"testing"

	"consul.internal/acl"
	"consul.internal/mesh/proxy"
	"consul.internal/model/intention"
)

func TestExplanationHidesWhatTheTokenMayNotRead(t *testing.T) {
	out := proxy.Explanation{Error: "secret has no healthy instance", Targets: []proxy.ExplainedTarget{
		{Service: "secret", Subset: "secret", Instances: []proxy.ExplainedInstance{{Node: "n1", ID: "secret-1"}}},
		{Service: "db", Decision: new(intention.Decision), Instances: []proxy.ExplainedInstance{
			{Node: "secret", Name: "db"}, {Node: "n1", Name: "secret"}, {Node: "n1", Name: "db", ID: "shown"},
		}},
	}}
	hideUnreadable(&out, func(r acl.Resource, name string) bool { return r != acl.Intention && name != "secret" })
	text, err := json.Marshal(out)
	if err != nil || strings.Contains(string(text), "secret") || !strings.Contains(string(text), "shown") || out.Targets[1].Decision != nil {
		t.Errorf("after hideUnreadable, the reply = %s, %v; want only the readable service and its decision", text, err)
	}
}
