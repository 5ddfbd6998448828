package clustercopy

import (
	"strings"
	"testing"
)

func TestCheckWithHiddenSecretIsBlocked(t *testing.T) {
	from := scripted{
		"/v1/catalog/nodes": `200 [{"Node":"n"}]`, "/v1/health/state/any": "200 []", "/v1/catalog/node/n": `200 {"Node":{"Node":"n"}}`,
		"/v1/health/node/n": `200 [{"CheckID":"c","Definition":{"HTTP":"http://db/ok?<hidden>"}}]`,
	}
	const want = "blocked n the entry's secret is hidden"
	if got := planOf(t, Migration{}, externalNodes(), from, nil); !strings.HasPrefix(got, want) {
		t.Errorf("the plan is %q, want %q", got, want)
	}
}
