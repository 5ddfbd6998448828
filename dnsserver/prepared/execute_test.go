package prepared

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/dnsserver/authdns"
)

// TestQueryWaitsOnlyOnce checks that the time which a DNS query has spent at the views counts against its wait for the servers (G1).
func TestQueryWaitsOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const waited = 30 * time.Millisecond
		c := New(DefaultConfig(), func(ctx context.Context, _ authdns.PreparedQuery, _ uint64) (Answer, error) {
			<-ctx.Done()
			return Answer{}, ctx.Err()
		})
		defer c.Close()
		began := time.Now()
		_, err := c.executeAfter(t.Context(), authdns.PreparedQuery{Name: "q"}, waited)
		if got, want := time.Since(began), c.cfg.FetchTimeout-waited; err == nil || got != want {
			t.Errorf("with silent servers, the query has waited %v more and got %v, want %v and an error", got, err, want)
		}
	})
}
