package prepared

import (
	"context"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap/zaptest"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/steer"
)

func siteWith(datacenter string, drains ...*catalog.Drain) steer.Site {
	return steer.Site{Datacenter: datacenter, Drains: drains, Instances: []*catalog.Instance{{Node: new(catalog.Node), Service: new(catalog.Service)}}}
}

// answerFrom returns an answer whose instances are those of the last site.
func answerFrom(sites ...steer.Site) Answer {
	last := sites[len(sites)-1]
	return Answer{Index: 7, Result: authdns.Result{Datacenter: last.Datacenter, Instances: last.Instances, Candidates: &steer.Candidates{Sites: sites}}}
}

func TestSavedDrainEndsWithoutServers(t *testing.T) {
	path := filepath.Join(t.TempDir(), "queries")
	synctest.Test(t, func(t *testing.T) {
		answer := answerFrom(siteWith("dc1", &catalog.Drain{Until: time.Now().Add(time.Hour)}), siteWith("dc2"))
		var down error
		for _, want := range []string{"dc2", "dc2", "dc1"} {
			c := New(DefaultConfig(), func(context.Context, authdns.PreparedQuery, uint64) (Answer, error) { return answer, down })
			if err := c.Open(t.Context(), path, "", zaptest.NewLogger(t)); err != nil {
				t.Fatal(err)
			}
			res, err := c.Execute(t.Context(), authdns.PreparedQuery{Name: "q"})
			_ = c.Close()
			if err != nil || res.Candidates == nil {
				t.Fatalf("Execute = %+v, %v; want candidates", res, err)
			}
			if got, _ := res.Candidates.Draw(steer.Client{}, time.Now(), nil); got != want {
				t.Errorf("%s answers, want %s", got, want)
			}
			answer, down = Answer{}, fault.Unavailable
			time.Sleep(40 * time.Minute)
		}
	})
}

func TestDrainedInstancesAnswerWhileTheFailoverIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		home := siteWith("dc1", &catalog.Drain{Until: time.Now().Add(time.Hour)})
		c := New(DefaultConfig(), func(_ context.Context, ask authdns.PreparedQuery, _ uint64) (Answer, error) {
			if ask.NoFailover {
				a := answerFrom(home)
				a.NeedsFailover = true
				return a, nil
			}
			time.Sleep(time.Second)
			return answerFrom(home, siteWith("dc2")), nil
		})
		defer c.Close()
		for _, want := range []string{"dc1", "dc2"} {
			if res, err := c.Execute(t.Context(), authdns.PreparedQuery{Name: "q"}); err != nil || res.Datacenter != want {
				t.Errorf("%q answers, want %s: %v", res.Datacenter, want, err)
			}
			time.Sleep(time.Second)
		}
	})
}
