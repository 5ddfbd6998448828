package lan

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/gossip"
	"go.uber.org/zap/zaptest"
)

// TestClusterChoice checks which cluster a client agent uses after a series of states of
// the pool. A server is written NAME=CLUSTER, with ":failed" or ":left" unless it is alive.
func TestClusterChoice(t *testing.T) {
	for name, tt := range map[string]struct{ steps, want string }{
		"the largest at first":        {"b=A a=X c=X", "X"},
		"members arrive one by one":   {"b=A | b=A a=X c=X", "X"},
		"stays beside a larger one":   {"a=X | wait | a=X b=B c=B | restart | a=X b=B c=B", "X"},
		"meets the other one first":   {"a=X | restart | b=B | a=X b=B", "X"},
		"stays during an outage":      {"a=X | wait | a=X b=B | a=X:failed b=B | restart | b=B | wait | b=B", "X"},
		"follows a successor":         {"a=X | wait | a=X:failed n= | a=X:failed n=N", "N"},
		"a lost server returns":       {"a=A | wait | a=A:failed n=N | wait | a=A n=N", "N"},
		"its server joined the other": {"a=X | wait | a=X b=B | a= b=B | a=B b=B", "B"},
		"its server left":             {"a=X | wait | a=X b=B | a=X:left b=B", "B"},
		"no cluster yet":              {"a= b=", ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir, log := t.TempDir(), zaptest.NewLogger(t)
				c, got := newClusterChooser(dir, log), ""
				for step := range strings.SplitSeq(tt.steps, " | ") {
					switch step {
					case "wait":
						time.Sleep(time.Minute)
					case "restart":
						c = newClusterChooser(dir, log)
					default:
						got = c.choose(parseServers(step))
					}
				}
				if got != tt.want {
					t.Errorf("uses cluster %q, want %q", got, tt.want)
				}
			})
		})
	}
}

func parseServers(text string) (out []Server) {
	states := map[string]gossip.Status{"": gossip.StatusAlive, "failed": gossip.StatusFailed, "left": gossip.StatusLeft}
	for word := range strings.FieldsSeq(text) {
		word, state, _ := strings.Cut(word, ":")
		name, cluster, _ := strings.Cut(word, "=")
		out = append(out, Server{Name: name, Cluster: cluster, Status: states[state]})
	}
	return out
}
