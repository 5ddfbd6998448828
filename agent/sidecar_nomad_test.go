package agent

import (
	"strings"
	"testing"
	"testing/synctest"

	"consul.internal/model/definition"
)

func TestSidecarsOfNomadRunOnce(t *testing.T) {
	for _, on := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			ok := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			cfg, running := DefaultConfig(), runningSidecars{}
			cfg.NodeName, cfg.Address, cfg.NomadSidecars = "n", "192.0.2.1", on
			l, err := New(cfg, withStubs(Deps{Caller: running}))
			ok(err)
			l.UseProxy(running)
			ok(l.Open(t.Context()))
			defer l.Close()
			for id, byNomad := range map[string]bool{"web": false, "_nomad-task-1-group-web-web-": on} {
				def, err := definition.DecodeService(strings.NewReader(
					`{"ID":"` + id + `","Name":"web","Connect":{"SidecarService":{"Port":1,"Check":{"TTL":"1h"}}}}`))
				ok(err)
				ok(l.RegisterService(t.Context(), def, RegisterOptions{}))
				info, err := l.Service(id + definition.SidecarSuffix)
				ok(err)
				if _, builtin := running[info.ID]; builtin == byNomad || info.RunByNomad != byNomad {
					t.Errorf("nomad_sidecars = %v: %s is run by the agent: %v, by Nomad: %v", on, id, builtin, info.RunByNomad)
				}
			}
		})
	}
}
