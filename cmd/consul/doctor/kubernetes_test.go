package doctor

import (
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/commandtest"
)

func TestKubernetes(t *testing.T) {
	const ours = `"external-k8s-cluster":"u","consul-heartbeat":"10m"`
	commandtest.Answering(t, map[string]string{
		"/v1/catalog/nodes": `[{"Node":"a","Meta":{` + ours + `}}, {"Node":"b","Meta":{"external-k8s-cluster":"u"}},
			{"Node":"c","Meta":{` + ours + `,"consul-stale":"outdated"}}, {"Node":"d","Meta":{` + ours + `,"consul-stale":"silent"}},
			{"Node":"e","Meta":{` + ours + `,"consul-stale":"silent"}}]`,
		"/v1/health/node/d": `[]`,
		"/v1/health/node/e": `[{"CheckID":"_heartbeat"}]`,
	})
	client, err := api.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	p := &checker{client: client, hasLeader: true}
	p.kubernetes(t.Context())
	want := []string{"a is up to date", "b sends no heartbeats", "c are stale: consul-kubernetes runs", "d are stale", "e are critical"}
	if len(p.found) != len(want) {
		t.Fatalf("kubernetes found %v, want %q", findings(p.found), want)
	}
	for i, f := range findings(p.found) {
		if !strings.Contains(f.Text, "cluster "+want[i]) || (f.Remedy == "") != (i == 0) {
			t.Errorf("got %v, want %q", f, want[i])
		}
	}
}
