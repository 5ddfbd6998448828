package idtoken

import (
	"testing"
	"time"

	"consul.internal/test/harness"
)

func TestMayMixUp(t *testing.T) {
	client := func(issuer, redirect string, sends bool) *Client {
		config := map[string]any{"OIDCDiscoveryURL": "https://" + issuer, "OIDCClientID": "c", "AllowedRedirectURIs": []string{"https://" + redirect}}
		c := harness.Good(NewClient(harness.Good(ReadOIDCConfig(config))(t), nil))(t)
		c.remote.keys.Store(&keySet{at: time.Now(), provider: metadata{SendsIssuer: sends}})
		return c
	}
	for other, want := range map[*Client]bool{
		client("b", "ui", false): true, client("b", "ui", true): false, client("a", "ui", false): false, client("b", "ui2", false): false,
	} {
		if got := client("a", "ui", true).MayMixUp(t.Context(), other); got != want {
			t.Errorf("MayMixUp(%+v) = %t, want %t", other.cfg, got, want)
		}
	}
}
