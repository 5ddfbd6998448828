package view_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/fxamacker/cbor/v2"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/view"
)

// TestLargeInstancesFitIntoMessages has one instance that exceeds a message, and several that do so together.
func TestLargeInstancesFitIntoMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const maxMessage = 8 << 20
		output := strings.Repeat("x", 4000)
		var changes []changefeed.Change
		for n, checks := range []int{2200, 250, 250, 250, 250, 250, 250, 250, 250, 250} {
			c := set(fmt.Sprint("n", n), "w", "web", "")
			for i := range checks {
				c.Instance.Checks = append(c.Instance.Checks, &catalog.Check{CheckID: fmt.Sprint(i), Status: catalog.Critical, Output: output})
			}
			changes = append(changes, c)
		}
		s := newServer()
		s.apply(5, changes...)
		net := newNetwork(s)
		web, _, err := newMirror(t, net).Service(t.Context(), "", "web")
		if err != nil || len(web.Instances) != len(changes) {
			t.Fatalf("Service = %v, want %d instances", err, len(changes))
		}
		if large, other := web.Instances[0], web.Instances[1]; len(large.Checks) != 2200 || other.Checks[0].Output != output {
			t.Errorf("got %d checks, and %d bytes of another's output; want both whole", len(large.Checks), len(other.Checks[0].Output))
		}
		for i, instance := range web.Instances {
			changes[i].Instance = instance
		}
		for _, part := range view.Split(view.Event{Changes: changes}) {
			if data, err := cbor.Marshal(part); err != nil || len(data) > maxMessage {
				t.Errorf("a part with %d changes has %d bytes (%v), want at most %d", len(part.Changes), len(data), err, maxMessage)
			}
		}
	})
}
