package ui

import (
	"strings"
	"testing"

	"consul.internal/model/catalog"
	"consul.internal/model/history"
)

func TestPagesSayWhichZone(t *testing.T) {
	h := serve(t, withRevisions(
		history.Entry{Kind: history.Zone, Name: "corp.example"},
		history.Entry{Kind: history.Drain, Name: (&catalog.Drain{Zone: "a"}).Selection()},
		history.Entry{Kind: history.Drain, Name: (&catalog.Drain{Zone: "b", Service: "web"}).Selection()},
	), false, Config{})
	for _, tt := range []struct{ path, want string }{
		{"changes", "DNS zone corp.example"},
		{"changes", "drain of availability zone a"},
		{"changes", "drain of service web in availability zone b"},
		{"changes/7", "Change 7 DNS zone"},
	} {
		if page := wordsOf(get(h, "/ui/dc1/"+tt.path).Body.String()); !strings.Contains(page, tt.want) {
			t.Errorf("%s lacks %q: %s", tt.path, tt.want, page)
		}
	}
}

func TestCheckTitle(t *testing.T) {
	for check, want := range map[string]string{"Service 'web' check": "Check of web", "disk": "Check “disk” of web"} {
		if got := checkTitle(check, "web"); got != want {
			t.Errorf("checkTitle(%q, web) = %q, want %q", check, got, want)
		}
	}
}
