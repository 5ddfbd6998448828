package machine

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"consul.internal/httpapi/edge"
)

func TestCommandLineHidesValues(t *testing.T) {
	before := os.Args
	t.Cleanup(func() { os.Args = before })
	os.Args = []string{"consul", "agent", "-server", "-encrypt=s3cret=", "-hcl", `encrypt = "s3cret"`}
	w := httptest.NewRecorder()
	for _, route := range Profiles(func(h edge.Handler) edge.Handler { return h }) {
		if route.Path == "/debug/pprof/cmdline" {
			if _, err := route.Handle(w, httptest.NewRequest(http.MethodGet, route.Path, nil)); err != nil {
				t.Fatal(err)
			}
		}
	}
	const want = "consul agent -server -encrypt=hidden -hcl hidden"
	if got := strings.ReplaceAll(w.Body.String(), "\x00", " "); got != want {
		t.Errorf("GET /debug/pprof/cmdline = %q, want %q", got, want)
	}
}
