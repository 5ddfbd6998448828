package watch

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

	"consul.internal/acl"

	"github.com/hashicorp/consul/api"
)

// guarded is a script whose token has rules[i] after step i. Without rules it is an agent of an
// earlier release.
type guarded struct {
	script
	rules []string
}

func (g *guarded) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodGet {
		return g.script.RoundTrip(r)
	}
	w := httptest.NewRecorder()
	if g.rules == nil {
		http.NotFound(w, r)
		return w.Result(), nil
	}
	var question acl.Question
	rules, err := acl.Parse(g.rules[len(g.asked)-1])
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
	nodes := Query{Type: "nodes"}
	for name, tt := range map[string]struct {
		q             Query
		bodies, rules []string
		want          string // numbers of items that the handler gets
	}{
		"rights lost and back":       {nodes, []string{two, `[]`, one, one}, []string{all, "", all, all}, "2 cut 1"},
		"rights back after the read": {nodes, []string{two, `[]`, `[]`, two}, []string{all, "", all, all}, "2 cut"},
		"some rights lost":           {nodes, []string{two, one}, []string{all, some}, "2 cut"},
		"never any rights":           {nodes, []string{`[]`}, []string{""}, "cut"},
		"always a part":              {nodes, []string{`[]`, one, `[]`}, []string{some, some, some}, "0 1 0"},
		"an earlier release":         {nodes, []string{two, `[]`}, nil, "2 0"},
		"keys": {Query{Type: "keyprefix", Prefix: "k/"},
			[]string{`[{"Key":"k/a"},{"Key":"k/b"}]`, `[{"Key":"k/a"}]`}, []string{all, some}, "2 cut"},
		"keys, rights for a part":     {Query{Type: "keyprefix", Prefix: "k/"}, []string{`[]`}, []string{some}, "0"},
		"keys, rights for other ones": {Query{Type: "keyprefix", Prefix: "x/"}, []string{`[]`}, []string{some}, "cut"},
		"services":                    {Query{Type: "services"}, []string{`{"a":[],"b":[]}`, `{"a":[]}`}, []string{all, some}, "2 cut"},
		"service":                     {Query{Type: "service", Service: "b"}, []string{`[{"Node":{"Node":"a"}}]`, `[]`}, []string{all, some}, "1 cut"},
		"checks":                      {Query{Type: "checks"}, []string{`[{"Node":"a"},{"Node":"a","ServiceName":"b"}]`, one}, []string{all, some}, "2 cut"},
		"events":                      {Query{Type: "event", Name: "deploy"}, []string{`[]`}, []string{all}, "cut"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := &guarded{rules: tt.rules}
				for _, body := range tt.bodies {
					g.steps = append(g.steps, step{index: 5, body: body}) // rights change without a new index
				}
				client, err := api.NewClient(&api.Config{Address: "agent.test", HttpClient: &http.Client{Transport: g}})
				if err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				var got []string
				err = Follow(ctx, client, tt.q, Calls{
					CheckRights: true,
					Changed: func(_ context.Context, _ uint64, value any) error {
						got = append(got, fmt.Sprint(len(shown(value))))
						return nil
					},
					Failed: func(err error, _ time.Duration) error {
						if _, cut := errors.AsType[*CutError](err); !cut {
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

// TestNewToken checks that a new token ends the blocked query, and that the next one does not block.
func TestNewToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &script{steps: []step{{index: 5, body: `[]`}}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		first, end := context.WithTimeout(t.Context(), time.Second)
		defer end()
		err := Follow(ctx, s.client(t), Query{Type: "nodes"}, Calls{
			Changed: func(context.Context, uint64, any) error { return nil },
			Token: func() context.Context {
				if first.Err() == nil {
					return first
				}
				return t.Context()
			},
		})
		if got := fmt.Sprint(s.asked); err != nil || got != "[/v1/catalog/nodes /v1/catalog/nodes?index=5 /v1/catalog/nodes]" {
			t.Errorf("%s, %v", got, err)
		}
	})
}
