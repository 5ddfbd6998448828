package upgrade_test

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"

	"consul.internal/test/harness"
)

// checkZones checks that a new record and a deleted TSIG key reach the agents of both releases, and the second datacenter.
func (m *upgradeMesh) checkZones(when string) {
	t, primary := m.u.t, m.u.servers[0].Agent
	t.Helper()
	name := fmt.Sprintf("step-%d.corp.example", m.steps)
	m.put(primary, "/v1/dns/zones/corp.example", "")
	m.put(&m.far.Agent, "/v1/dns/records", fmt.Sprintf(`{"Changes":[{"Verb":"set","Name":%q,"Type":"A","Data":["10.0.0.1"]}]}`, name))
	for _, a := range m.agents() {
		a.awaitName(t, name+".", when)
	}
	bodies := map[string]string{http.MethodPut: `{"Zone":"corp.example"}`}
	for _, method := range []string{http.MethodPut, http.MethodDelete} {
		harness.Eventually(t, method+" of a TSIG key "+when, func(ctx context.Context) error {
			_, errWrite := primary.Call(ctx, method, "/v1/dns/keys/dhcp", bodies[method]) // fails when it is repeated
			keys, err := m.far.Call(ctx, http.MethodGet, "/v1/dns/keys", "")
			if err != nil || strings.Contains(keys, "dhcp") != (method == http.MethodPut) {
				return fmt.Errorf("dc2 has the keys %s (%v); the write returned %v", keys, err, errWrite)
			}
			return nil
		})
	}
}

// checkNothingSaved checks that the second datacenter has not taken the upgrade of the primary for a rebuild.
func (m *upgradeMesh) checkNothingSaved() {
	if files, _ := filepath.Glob(filepath.Join(m.far.Dir, "data", "uncopied-changes-*")); len(files) > 0 { // the pattern is valid
		m.u.t.Errorf("dc2 has saved %v", files)
	}
}
