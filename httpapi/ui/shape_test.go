package ui

import (
	"net/http"
	"net/url"
	"testing"
)

func TestFormWithLimitThatWouldBeDropped(t *testing.T) {
	h := serve(t, &world{name: "leader"}, false, Config{})
	for _, tt := range []struct {
		query, field string
		status       int
	}{
		{"", "note", http.StatusSeeOther}, {"?dc=dc1", "note", http.StatusSeeOther},
		{"?datacenter=dc2", "note", http.StatusBadRequest}, {"", "dry-run", http.StatusBadRequest},
	} {
		if r := post(h, "/ui/dc1/kv/"+tt.query, url.Values{"action": {"delete-tree"}, "key": {"a/"}, tt.field: {"1"}}); r.Code != tt.status {
			t.Errorf("%+v: got %d %s", tt, r.Code, wordsOf(r.Body.String()))
		}
	}
}
