package configs

import (
	"fmt"
	"strings"
	"testing"
)

func TestSteeredPortIsNoMoreOpen(t *testing.T) {
	const on = "ports { http_steered = 8510 } "
	for _, tt := range []struct{ hcl, want, warning string }{
		{``, "{[] [] false}", ""},
		{on, "{[127.0.0.1:8510] [] false}", ""},
		{on + `client_addr = "0.0.0.0" addresses { http = "127.0.0.2 unix:///a" }`, "{[127.0.0.2:8510] [] false}", ""},
		{on + `ports { https = 8501 } addresses { https = "0.0.0.0" }`, "{[127.0.0.1:8510] [] false}", ""},
		{on + `ports { http = -1 https = 8501 } addresses { https = "127.0.0.3" }`, "{[127.0.0.3:8510] [] true}", ""},
		{on + `addresses { http = "unix:///a" http_steered = "unix:///b" }`, "{[] [{/b   }] false}", ""},
		{on + `addresses { http = "unix:///a" http_steered = "127.0.0.1" }`, "{[127.0.0.1:8510] [] false}", "reaches further"},
		{on + `addresses { http_steered = "0.0.0.0" }`, "{[0.0.0.0:8510] [] false}", "reaches further"},
		{`addresses { http_steered = "0.0.0.0" }`, "{[] [] false}", "has no effect"},
	} {
		s, warnings := mustLoad(t, "-data-dir=d", "-hcl="+tt.hcl)
		got, said := fmt.Sprint(s.HTTP.Steered), strings.Join(warnings, "\n")
		if got != tt.want || !strings.Contains(said, tt.warning) || strings.Contains(said, "http_steered") != (tt.warning != "") {
			t.Errorf("%s: got %s with warnings %q, want %s with %q", tt.hcl, got, said, tt.want, tt.warning)
		}
	}
	fails(t, on+`ports { http = -1 }`, "ports.http_steered", "which is off")
	fails(t, on+`addresses { http = "unix:///a" }`, "ports.http_steered", "an address of its own")
	fails(t, on+`addresses { http = "unix:///a" http_steered = "unix:///a" }`, "addresses.http_steered", "another path")
	fails(t, `ports { http_steered = 8500 }`, "HTTP steered", "already configured for HTTP")
}
