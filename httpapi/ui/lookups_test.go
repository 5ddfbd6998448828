package ui

import (
	"strings"
	"testing"

	"consul.internal/model/lookups"
)

func TestLookupsPage(t *testing.T) {
	asked := 0
	site := serve(t, &world{edit: func(reply any) error {
		if out, ok := reply.(*lookups.Report); ok {
			asked++
			out.Names = []lookups.Use{{Name: evil, ReferredToBy: []string{evil}}}
			out.Users = []lookups.User{{Node: evil, Name: evil, Services: []string{evil}}}
			out.Unknown = []lookups.Gap{{Name: evil, Text: "has failed"}}
		}
		return nil
	}}, false, Config{})
	for i, parameters := range []string{"name=web", "brief&name=web", "unasked"} {
		body := get(site, "/ui/dc1/lookups?"+parameters).Body.String()
		if !strings.Contains(body, "has failed") || strings.Contains(body, evil) || asked != i+1 {
			t.Errorf("?%s: the pages have asked %d times, want %d and escaped names in %s", parameters, asked, i+1, body)
		}
	}
}
