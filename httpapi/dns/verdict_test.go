package dns

import (
	"strings"
	"testing"
)

func TestNearestNames(t *testing.T) {
	names := []string{"api", "db", "payment-gateway", "payments", "paymentz", "web"}
	for word, want := range map[string]string{"paymnets": "payments paymentz", "gateway": "payment-gateway", "wob": "web", "wbe": "web", "x": ""} {
		if got := strings.Join(nearest(word, names), " "); got != want {
			t.Errorf("%s is near %q, want %q", word, got, want)
		}
	}
}
