package monitoring

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
)

// TestDashboardWhenAllIsWell checks that a healthy cluster gets words in place of "No data" or a bare 1.
func TestDashboardWhenAllIsWell(t *testing.T) {
	var d struct {
		Panels []struct {
			Title       string
			GridPos     struct{ Y int }
			Targets     []struct{ Expr string }
			FieldConfig struct {
				Defaults struct {
					NoValue  string
					Mappings []any
				}
			}
		}
	}
	text, err := os.ReadFile("dashboard.json")
	if err == nil {
		err = json.Unmarshal(text, &d)
	}
	if err != nil {
		t.Fatal(err)
	}
	dnsFirst := false
	for _, p := range d.Panels {
		for _, q := range p.Targets {
			dnsFirst = dnsFirst || (p.GridPos.Y == 1 && strings.Contains(q.Expr, "consul_dns_"))
			mayBeEmpty := strings.Contains(q.Expr, "> 0")
			for name := range absent {
				mayBeEmpty = mayBeEmpty || strings.Contains(q.Expr, name+"{")
			}
			if mayBeEmpty && p.FieldConfig.Defaults.NoValue == "" {
				t.Errorf("panel %s has no text for an empty result", p.Title)
			}
			if strings.Contains(q.Expr, "autopilot_healthy") && len(p.FieldConfig.Defaults.Mappings) == 0 {
				t.Errorf("panel %s shows a bare number", p.Title)
			}
		}
	}
	if !dnsFirst {
		t.Error("the first row has nothing about DNS")
	}
}
