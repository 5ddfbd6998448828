package daemon_test

import (
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/agent"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
	"consul.internal/view"
)

// TestSavedNamesSurviveAReload checks that a client has the names of DNS and of the mesh after a
// reload, the loss of its server and a restart.
func TestSavedNamesSurviveAReload(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		s1, c1 := c.add(spec{key: "s1", server: true, expect: 1}), c.add(spec{key: "c1", join: []string{"s1"}})
		c.check(c.start(s1), c.start(c1))
		time.Sleep(5 * time.Second)
		c.check(c1.d.Local().RegisterService(t.Context(), &definition.Service{Name: "db", Connect: definition.Connect{Native: true}}, agent.RegisterOptions{}))
		knows := func(when string) {
			names := c1.d.AllViews()
			if svc, _, err := names.Service(t.Context(), "", "db"); svc == nil {
				t.Errorf("the service is missing %s: %v", when, err)
			}
			if svc, _, err := names.Endpoints(t.Context(), "", "db"); svc.Mesh() == nil {
				t.Errorf("the endpoints are missing %s: %v", when, err)
			}
			for _, s := range []view.Subject{
				view.PolicySubject("db"), view.PolicySubject(catalog.AllServices), {Kind: view.KindOwner, Name: "240.0.0.1"},
			} {
				if doc, _, err := names.Document(t.Context(), "", s); doc == nil {
					t.Errorf("%s is missing %s: %v", s, when, err)
				}
			}
		}
		knows("after the registration")
		c.check(c1.d.ReloadUnchanged(), c.kill(s1), c.stop(c1), c.start(c1))
		knows("after the restart")
	})
}
