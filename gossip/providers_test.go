package gossip

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestSlowProvider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := 0
		p := &providers{items: []string{"provider=x"}, done: make(chan struct{}, 1), ask: func(context.Context, string) ([]string, error) {
			asked++
			time.Sleep(20 * time.Second)
			return []string{"10.0.0.1"}, nil
		}}
		began := time.Now()
		for range 2 {
			if _, err := p.hosts(t.Context(), providerPause); err == nil || time.Since(began) != providerWait {
				t.Fatalf("%v after %v", err, time.Since(began))
			}
		}
		<-p.done
		if hosts, err := p.hosts(t.Context(), providerPause); err != nil || len(hosts) != 1 || asked != 1 {
			t.Errorf("%v, %v after %d requests", hosts, err, asked)
		}
	})
}

// A request over HTTP must not make the agent use its credentials, or read a kubeconfig.
func TestProviderOnlyFromConfiguration(t *testing.T) {
	_, err := Resolver{}.one(t.Context(), "provider=x token=s3cret")
	if err == nil || !strings.Contains(err.Error(), "retry_join") || strings.Contains(err.Error(), "s3cret") {
		t.Error(err)
	}
}
