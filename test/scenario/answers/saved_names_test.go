package answers_test

import (
	"testing"

	"consul.internal/agent"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
	"consul.internal/test/lab"
	"consul.internal/view"
)

// TestSavedNamesSurviveAReload checks that a client has the names of DNS and of the mesh after a
// reload, the loss of its server and a restart.
func TestSavedNamesSurviveAReload(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		c := lab.NewCluster(t)
		s1, c1 := c.Add(lab.Spec{Key: "s1", Server: true, Expect: 1}), c.Add(lab.Spec{Key: "c1", Join: []string{"s1"}})
		c.Must(c.Start(s1), c.Start(c1))
		c.Settle()
		db := &definition.Service{Name: "db", Connect: definition.Connect{Native: true}}
		c.Must(c1.Local.RegisterService(t.Context(), db, agent.RegisterOptions{}))
		knows := func(when string) {
			names := c1.Views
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
		c.Must(c1.Reload(c1.Settings), c.Kill(s1), c.Stop(c1), c.Start(c1))
		knows("after the restart")
	})
}
