package daemon_test

import (
	"slices"
	"testing"

	"consul.internal/test/lab"
)

// TestDNSOutlastsChecks checks that DNS answers for as long as anything runs that resolves host names, because the agent may be
// its machine's resolver.
func TestDNSOutlastsChecks(t *testing.T) {
	for name, args := range map[string][]string{"client": nil, "server": {"-server", "-bootstrap-expect=1"}} {
		t.Run(name, func(t *testing.T) {
			lab.Bubble(t, func(t *testing.T) {
				n := lab.NewCluster(t).Launch(name, "", append(args, "-hcl=external_checks { enabled = true }")...)
				order := n.OpenOrder()
				for _, user := range []string{"pools", "agent", "checker"} { // retry_join, checks and external checks
					if at := slices.Index(order, user); at < 0 || !slices.Contains(order[:at], "DNS server") {
						t.Errorf("DNS does not open before %q: %q", user, order)
					}
				}
				if slices.Contains(order[slices.Index(order, "agent"):], "DNS server") {
					t.Errorf("DNS closes while checks run: %q", order)
				}
			})
		})
	}
}
