package configs

import (
	"strings"
	"testing"

	"consul.internal/view"
)

func TestFullCopyKeys(t *testing.T) {
	s, warnings := mustLoad(t, "-data-dir=d", "-server", "-hcl", "full_copy {\nmemory_mb = 2\nclient_names = 0\nclient_pushes = 7\n}")
	if want := (FullCopy{Bytes: 2 << 20, Given: true, Clients: view.FullLimits{Pushes: 7}}); s.FullCopy != want || len(warnings) != 0 {
		t.Errorf("%+v, warnings %q", s.FullCopy, warnings)
	}
	_, warnings = mustLoad(t, "-data-dir=d", "-hcl", "full_copy { client_names = 5 }")
	if len(warnings) != 1 || !strings.Contains(warnings[0], "full_copy.client_names has no effect on a client agent") {
		t.Errorf("warnings %q", warnings)
	}
}
