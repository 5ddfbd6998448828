package watchrights

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/acl"
	"consul.internal/internal/client/watch"
)

// guarded is an agent that answers query i with bodies[i], after which the token has rules[i].
// Without rules it is an agent of an earlier release.
type guarded struct {
	bodies, rules []string
	asked         int
}

func (g *guarded) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if r.Method == http.MethodGet {
		if g.asked == len(g.bodies) {
			<-r.Context().Done()
			return nil, r.Context().Err()
		}
		w.Header().Set("X-Consul-Index", "5") // rights change without a new index
		w.Header().Set("X-Consul-LastContact", "0")
		_, err := w.WriteString(g.bodies[g.asked])
		g.asked++
		return w.Result(), err
	}
	if g.rules == nil {
		http.NotFound(w, r)
		return w.Result(), nil
	}
	var question acl.Question
	rules, err := acl.Parse(g.rules[g.asked-1])
	if err := errors.Join(err, json.NewDecoder(r.Body).Decode(&question)); err != nil {
		return nil, err
	}
	err = json.NewEncoder(w).Encode(acl.NewAuthorizer(rules, acl.Options{}).Lacks(question.Permissions...))
	return w.Result(), err
}

func TestCutAnswers(t *testing.T) {
	const (
		all      = `node_prefix "" { policy = "read" } service_prefix "" { policy = "read" } key_prefix "" { policy = "read" }`
		some     = `node "a" { policy = "read" } service "a" { policy = "read" } key "k/a" { policy = "read" }`
		one, two = `[{"Node":"a"}]`, `[{"Node":"a"},{"Node":"b"}]`
	)
	nodes := watch.Query{Type: "nodes"}
	for name, tt := range map[string]struct {
		q             watch.Query
		bodies, rules []string
		want          string // numbers of items that the handler gets
	}{
		"rights lost and back":       {nodes, []string{two, `[]`, one, one}, []string{all, "", all, all}, "2 cut 1"},
		"rights back after the read": {nodes, []string{two, `[]`, `[]`, two}, []string{all, "", all, all}, "2 cut"},
		"some rights lost":           {nodes, []string{two, one}, []string{all, some}, "2 cut"},
		"never any rights":           {nodes, []string{`[]`}, []string{""}, "cut"},
		"always a part":              {nodes, []string{`[]`, one, `[]`}, []string{some, some, some}, "0 1 0"},
		"an earlier release":         {nodes, []string{two, `[]`}, nil, "2 0"},
		"keys": {watch.Query{Type: "keyprefix", Prefix: "k/"},
			[]string{`[{"Key":"k/a"},{"Key":"k/b"}]`, `[{"Key":"k/a"}]`}, []string{all, some}, "2 cut"},
		"keys, rights for a part":     {watch.Query{Type: "keyprefix", Prefix: "k/"}, []string{`[]`}, []string{some}, "0"},
		"keys, rights for other ones": {watch.Query{Type: "keyprefix", Prefix: "x/"}, []string{`[]`}, []string{some}, "cut"},
		"services":                    {watch.Query{Type: "services"}, []string{`{"a":[],"b":[]}`, `{"a":[]}`}, []string{all, some}, "2 cut"},
		"service":                     {watch.Query{Type: "service", Service: "b"}, []string{`[{"Node":{"Node":"a"}}]`, `[]`}, []string{all, some}, "1 cut"},
		"checks": {watch.Query{Type: "checks"},
			[]string{`[{"Node":"a"},{"Node":"a","ServiceName":"b"}]`, one}, []string{all, some}, "2 cut"},
		"events": {watch.Query{Type: "event", Name: "deploy"}, []string{`[]`}, []string{all}, "cut"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := &guarded{bodies: tt.bodies, rules: tt.rules}
				client, err := api.NewClient(&api.Config{Address: "agent.test", HttpClient: &http.Client{Transport: g}})
				if err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				var got []string
				err = watch.Run(ctx, client, tt.q, watch.Calls{
					CheckRights: Check,
					Changed: func(_ context.Context, _ uint64, value any) error {
						got = append(got, fmt.Sprint(len(shown(value))))
						return nil
					},
					Failed: func(err error, _ time.Duration) error {
						if _, cut := errors.AsType[*watch.CutError](err); !cut {
							return err
						}
						got = append(got, "cut")
						return nil
					},
				})
				if err != nil || strings.Join(got, " ") != tt.want {
					t.Errorf("%v, %v; want %s", got, err, tt.want)
				}
			})
		})
	}
}
