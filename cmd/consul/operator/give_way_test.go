package operator

import (
	"strings"
	"testing"

	"consul.internal/cmd/consul/commandtest"
)

func TestGiveWayToHistoryWithoutQuorum(t *testing.T) {
	const sides = `"Node":"a","Dropped":{"Servers":["a"]},"Kept":{"Servers":["b"]}`
	for reply, want := range map[string]bool{`{` + sides + `}`: false, `{` + sides + `,"Needed":["c","d"]}`: true} {
		commandtest.Answering(t, map[string]string{"/v1/operator/raft/give-way": reply})
		for _, flag := range []string{"-dry-run", "-yes"} {
			code, out, errs := commandtest.RunWith(t, Commands(), "", "operator", "raft", "give-way", flag)
			says := strings.Contains(out, "its voters: c, d.") && strings.Contains(out, `"consul operator raft recover" on b.`)
			if code != 0 || says != want {
				t.Errorf("give-way %s with the reply %s: exit %d, %q, %q; want advice on the quorum: %t", flag, reply, code, out, errs, want)
			}
		}
	}
}
