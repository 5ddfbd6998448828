package doctor

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/configs"
)

func TestReplication(t *testing.T) {
	for _, stopped := range []bool{false, true} {
		agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"Datacenter":"dc1","ReplicationStopped":%v}`, stopped)
		}))
		defer agent.Close()
		client, err := api.NewClient(&api.Config{Address: agent.URL})
		if err != nil {
			t.Fatal(err)
		}
		p := &checker{Settings: &configs.Settings{}, client: client, hasLeader: true}
		p.replication(t.Context())
		reported := len(p.found) == 1 && findings(p.found)[0].Level == Fault && strings.HasSuffix(findings(p.found)[0].Remedy, "consul federation accept dc1")
		if reported != stopped || (!stopped && len(p.found) > 0) {
			t.Errorf("stopped %v: %v", stopped, findings(p.found))
		}
	}
}
