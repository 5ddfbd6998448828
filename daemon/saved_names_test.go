package daemon_test

import (
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/agent"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// TestSavedNamesSurviveAReload checks that a client has the names of DNS and of the mesh after a
// reload, the loss of its server and a restart.
func TestSavedNamesSurviveAReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		s1, c1 := c.add(spec{key: "s1", server: true, expect: 1}), c.add(spec{key: "c1", join: []string{"s1"}})
		c.check(c.start(s1), c.start(c1))
		time.Sleep(5 * time.Second)
		c.check(c1.d.Local().RegisterService(t.Context(), &definition.Service{Name: "db", Connect: definition.Connect{Native: true}}, agent.RegisterOptions{}))
		knows := func(when string) {
			for _, name := range []string{"db", catalog.Endpoints.Of("db"), catalog.Policy.Of("db"),
				catalog.Policy.Of(catalog.AllServices), catalog.Owner.Of("240.0.0.1")} {
				if svc, _, err := c1.d.Names().Service(t.Context(), "", name); svc == nil {
					t.Errorf("%q is missing %s: %v", name, when, err)
				}
			}
		}
		knows("after the registration")
		c.check(c1.d.ReloadUnchanged(), c.kill(s1), c.stop(c1), c.start(c1))
		knows("after the restart")
	})
}
