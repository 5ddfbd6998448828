package doctor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/commandtest"
)

func TestLongChains(t *testing.T) {
	var policies []string
	for i := range 5 {
		policies = append(policies, fmt.Sprintf(`{"Kind":"traffic-policy","Name":"s%d","Split":[{"Weight":1,"Service":"s%d"}]}`, i, i+1))
	}
	commandtest.Answering(t, map[string]string{
		"/v1/config/traffic-policy": "[" + strings.Join(policies, ",") + "]", "/v1/config/service-resolver": "[]",
	})
	client, err := api.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	p := &checker{client: client, hasLeader: true}
	p.longChains(t.Context())
	if len(p.found) != 1 || !strings.HasSuffix(findings(p.found)[0].Text, `through "s0", "s1", "s2", "s3", "s4"`) {
		t.Errorf("longChains found %v, want one chain through s0 to s4", findings(p.found))
	}
}
