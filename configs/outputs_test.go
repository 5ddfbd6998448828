package configs

import (
	"fmt"
	"strings"
	"testing"
)

func TestOutputsAreChecked(t *testing.T) {
	for key, text := range map[string]string{
		"log_file": `log_file = "%s/"`, "pid_file": `pid_file = "%s/pid"`, "addresses.http": `addresses { http = "unix://%s/s" }`,
		"dns_config.query_log.path": `dns_config { query_log { path = "%s/q" } }`,
		"audit.sink.a.path": `audit { enabled = true sink "a" { type = "file" format = "json"
			delivery_guarantee = "best-effort" path = "%s/a" rotate_bytes = 1000 } }`,
	} {
		dir := t.TempDir()
		for dir, want := range map[string]string{dir: "<nil>", dir + "/none": key + ": cannot write to " + dir + "/none: no such"} {
			s, _ := mustLoad(t, "-data-dir=d", "-hcl="+fmt.Sprintf(text, dir))
			if all := s.Outputs(); len(all) != 1 || !strings.HasPrefix(fmt.Sprint(all[0].Check()), want) {
				t.Errorf("%s in %s has the outputs %v, want one with the result %q", key, dir, all, want)
			}
		}
	}
}
