package ui

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestFormWithLimitThatWouldBeDropped(t *testing.T) {
	for _, tt := range []struct {
		query, form string
		refused     bool
	}{{"", "action=start", false}, {"?datacenter=ams", "action=start", true}, {"", "action=start&dry-run=1", true}} {
		r := httptest.NewRequest(http.MethodPost, "/ui/fra/drains"+tt.query, strings.NewReader(tt.form))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		if err := readForm(r); (err != nil) != tt.refused {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}
