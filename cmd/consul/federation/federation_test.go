package federation

import (
	"strings"
	"testing"

	"consul.internal/cmd/consul/commandtest"
)

func TestForgetAdvisesRevokingAnEnrolledSite(t *testing.T) {
	commandtest.Answering(t, map[string]string{
		"/v1/operator/federation/forget/ams": "true",
		"/v1/operator/federation/forget/old": "true",
		"/v1/machines":                       `[{"Value": {"Name": "ams1", "Site": {"Datacenter": "ams"}}}]`,
	})
	for dc, want := range map[string]bool{"ams": true, "old": false} {
		code, out, errs := commandtest.Run(t, Commands(), "federation", "forget", dc)
		if code != 0 || out != "Datacenter "+dc+" is removed.\n" || strings.Contains(errs, "consul revoke -site="+dc) != want {
			t.Errorf("forget %s: exit %d, %q, %q; want success, and advice to revoke: %t", dc, code, out, errs, want)
		}
	}
}
