package httpapi

import (
	"context"
	"testing"

	"consul.internal/internal/warning"
	"consul.internal/rpc"
)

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
