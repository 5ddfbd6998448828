package query

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestListHasNoSecrets(t *testing.T) {
	hidden := Service{Service: "secret service"}
	list := ListOf(slices.Values([]*Query{
		{ID: "secret-1", Name: "open", Session: "secret session", Service: Service{Service: "web"}},
		{ID: "secret-2", Service: hidden},
		{ID: "secret-3", Name: "lent", Token: "secret token", Template: Template{Type: PrefixMatch, Regexp: "secret"}, Service: hidden},
	}))
	if text := fmt.Sprintf("%+v", list); strings.Contains(text, "secret") || !strings.Contains(text, "web") {
		t.Errorf("the list is %s", text)
	}
	for name, atServer := range map[string]bool{"open": false, "SECRET-1": false, "secret-2": true, "lent-x": true} {
		if found, _ := list.Find(name); found == nil || found.AtServer != atServer {
			t.Errorf("%s finds %+v, want AtServer %t", name, found, atServer)
		}
	}
}

func TestListIsBounded(t *testing.T) {
	small := &Query{Name: "postgres-primary", Service: Service{Service: "postgres", Tags: []string{"primary"}}}
	large := &Query{Name: "large", Service: Service{NodeMeta: map[string]string{"k": strings.Repeat("v", MaxListBytes)}}}
	for _, c := range []struct {
		q      *Query
		n      int
		pushed bool
	}{{small, 0, false}, {small, 1400, true}, {small, 2000, false}, {large, 1, false}} {
		list := ListOf(slices.Values(slices.Repeat([]*Query{c.q}, c.n)))
		if pushed := list != nil && !list.Withheld; pushed != c.pushed {
			t.Errorf("%d queries like %s are pushed: %t, want %t", c.n, c.q.Name, pushed, c.pushed)
		}
	}
}
