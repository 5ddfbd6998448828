package acl_test

import (
	"testing"
	"time"

	"consul.internal/model/query"
	"consul.internal/test/lab"
)

// TestLocalQueryBesideFarPrimary gives a secondary no copy of the tokens. Its client agent has read no query yet, and a question to the
// primary would take longer than G1 lets a local lookup wait.
func TestLocalQueryBesideFarPrimary(t *testing.T) {
	t.Parallel()
	withBlockLab(t, "1s1 2s1 2c1", "2c1", `enable_token_replication = false, down_policy = "deny"`, func(b blockLab) {
		b.Token = lab.RootToken
		b.Prepare("2s1", "q", query.Service{Service: "web"})
		b.Distance("1", "2", lab.Far().RoundTrip)
		b.Expect("the service", "2c1", "web.service", "NOERROR 10.2.0.1")
		time.Sleep(5 * time.Minute)
		b.Expect("the first lookup", "2c1", "q.query", "NOERROR 10.2.0.1")
	})
}
