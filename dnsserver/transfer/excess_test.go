package transfer

import (
	"fmt"
	"testing"

	"go.uber.org/zap/zaptest/observer"

	"consul.internal/model/catalog"
)

func TestServiceAboveTheLimitOfBINDIsLogged(t *testing.T) {
	var logs *observer.ObservedLogs
	st := newState(t, allowed(), withLog(&logs))
	for n := 1; n <= 102; n++ {
		name, addr := fmt.Sprint("n", n), fmt.Sprint("10.0.1.", n)
		st.apply(node(name, addr, nil), instance(name, addr, "web", "web", catalog.Passing, "v1"))
		if n < 100 {
			continue
		}
		st.full(t) // waits for the updater
		if got := logs.FilterMessageSnippet("max-records-per-type").Len(); got != min(n-100, 1) {
			t.Errorf("with %d instances: %v", n, logs.All())
		}
	}
}
