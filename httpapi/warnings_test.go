package httpapi

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"consul.internal/internal/warning"
	"consul.internal/rpc"
)

// warningServers accepts every call, and warns of each config entry.
type warningServers struct{}

func (warningServers) Call(_ context.Context, _ string, _, out any) error {
	if o, ok := out.(*rpc.ConfigApplyReply); ok {
		o.Done, o.Warnings = true, warning.List{"from the server"}
	}
	return nil
}

func TestWarningsAndInvalidGateways(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	s, err := New(DefaultConfig(), withStubs(Deps{Caller: warningServers{}, Process: fakeProcess{}, Log: zap.New(core)}))
	if err != nil {
		t.Fatal(err)
	}
	const node = `{"Node":"n","Address":"10.0.0.1","Service":`
	for _, c := range []struct {
		path, body string
		status     int
		warning    string
	}{
		{"/v1/config", `{"Kind":"mesh"}`, 200, "from the server"},
		{"/v1/catalog/register", node + `{"Service":"g","Kind":"mesh-gateway","Port":1}}`, 200, "no mesh-gateway runs here"},
		{"/v1/catalog/register", node + `{"Service":"web"}}`, 200, ""},
		{"/v1/catalog/register", node + `{"Service":"g","Kind":"mesh-gateway"}}`, 400, ""},
		{"/v1/txn", `[{"Service":{"Verb":"set","Node":"n","Service":{"Service":"g","Kind":"mesh-gateway"}}}]`, 400, ""},
	} {
		r := do(s, http.MethodPut, c.path, c.body)
		got, logged := r.Header.Get(warning.Header), ""
		for _, line := range logs.TakeAll() {
			text, _ := line.ContextMap()["warning"].(string)
			logged += text
		}
		if r.StatusCode != c.status || !strings.Contains(got, c.warning) || (c.warning == "" && got != "") || logged != got {
			t.Errorf("%s: status %d, header %q, log %q", c.body, r.StatusCode, got, logged)
		}
	}
}
