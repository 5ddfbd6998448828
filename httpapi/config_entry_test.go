package httpapi

import (
	"context"
	"io"
	"strings"
	"testing"

	"consul.internal/internal/fault"
	"consul.internal/internal/warning"
	"consul.internal/rpc"
)

func TestPolicyAtOldServer(t *testing.T) {
	s := newTestServer(t, &fakeCaller{answer: func(context.Context, string, any, any) error {
		return fault.Newf(fault.Invalid, "invalid config entry kind: traffic-policy")
	}}, nil)
	for _, request := range []string{"PUT ", "GET /traffic-policy", "GET /traffic-policy/web", "DELETE /traffic-policy/web"} {
		method, path, _ := strings.Cut(request, " ")
		body, _ := io.ReadAll(do(s, method, "/v1/config"+path, `{"Kind":"traffic-policy","Name":"web"}`).Body)
		if !strings.Contains(string(body), "upgrade all servers first") {
			t.Errorf("reply to %s = %s, want advice to upgrade all servers first", request, body)
		}
	}
}

func TestDeletionOfEntryWarns(t *testing.T) {
	s := newTestServer(t, &fakeCaller{answer: func(_ context.Context, _ string, _, out any) error {
		if out, ok := out.(*rpc.ConfigApplyReply); ok {
			out.Warnings.Addf("careful")
		}
		return nil
	}}, nil)
	if got := warning.From(do(s, "DELETE", "/v1/config/service-resolver/web", "").Header); len(got) != 1 {
		t.Errorf("warnings: %q", got)
	}
}
