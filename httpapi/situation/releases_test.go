package situation

import (
	"strings"
	"testing"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/version"
	"consul.internal/model/catalog"
)

func TestUnsupportedAgentsAreNamed(t *testing.T) {
	var members []catalog.Member
	for name, build := range map[string]string{
		"two": "1.21.0-dev:a", "four": "1.21.0+0.4.0:a", "seven": "1.21.0+0.7.0:a", "eight": "1.21.0+0.8.0:a", "own": version.Build(),
	} {
		members = append(members, catalog.Member{Name: name, Status: memberAlive, Tags: map[string]string{"build": build}})
	}
	r := &reportBuilder{local: true, who: acl.Unguarded(), Reader: &Reader{
		Base: &edge.Base{Settings: func() edge.Settings { return edge.Settings{} }}, Members: func(bool) []catalog.Member { return members },
	}}
	r.noteUnsupported(t.Context())
	if got := r.report.Findings; len(got) != 1 || got[0].State != Note || !strings.HasSuffix(got[0].Text, ": four, seven and two") {
		t.Errorf("the findings are %+v, want one on four, seven and two", got)
	}
}
