package configs

import (
	"strings"
	"testing"
)

func TestMaxStaleWarning(t *testing.T) {
	for text, want := range map[string]bool{
		`dns_config { max_stale = "5s" }`:     true,
		`dns_config { max_stale = "24h" }`:    true,
		`dns_config { max_stale = "87600h" }`: false,
		`dns_config { max_stale = "0s" }`:     false,
		`dns_config { node_ttl = "5s" }`:      false,
	} {
		_, warnings := mustLoad(t, "-data-dir=x", "-hcl", text)
		if got := strings.Contains(strings.Join(warnings, "\n"), "does not limit names of this datacenter during an outage"); got != want {
			t.Errorf("%s: warnings %q", text, warnings)
		}
	}
}
