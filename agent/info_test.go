package agent

import (
	"testing"

	"consul.internal/model/catalog"
)

// TestContentHash checks that the hash equals the one of Consul's agents, as the
// official client's tests state it.
func TestContentHash(t *testing.T) {
	got, err := contentHash(&ServiceInfo{
		ID: "foo", Service: "foo", Tags: []string{"bar", "baz"}, Meta: map[string]string{}, Port: 8000,
		Weights: catalog.DefaultWeights, Datacenter: "dc1",
	})
	if err != nil || got != "1d5d568c14309fa8" {
		t.Errorf("content hash = %s, %v; want 1d5d568c14309fa8", got, err)
	}
}
