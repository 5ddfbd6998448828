package proxy

import (
	"strings"
	"testing"

	"consul.internal/model/catalog"
)

func TestLastResortIsCounted(t *testing.T) {
	f := newFixture(t, Config{})
	f.db(echo)
	for _, status := range []catalog.Status{catalog.Passing, catalog.Critical, catalog.Critical, catalog.Passing} {
		f.change(func() {
			i := *f.instances[0]
			i.Checks = []*catalog.Check{{CheckID: "c", Status: status}}
			f.instances[0], f.resolver = &i, &catalog.Resolver{Policy: &catalog.Policy{Own: true, LastResort: catalog.ResortCritical}}
		})
		must(0, transfer(f.dial(f.upstream), 100))
	}
	if text := string(f.deps.Metrics.PrometheusText()); !strings.Contains(text, `mesh_proxy_last_resort{service="db"} 2`+"\n") {
		t.Errorf("two connections are not counted in:\n%s", text)
	}
}
