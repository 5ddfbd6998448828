package prepared_test

import (
	"testing"
	"time"

	"consul.internal/dnsserver/prepared"
	"consul.internal/internal/fault"
)

// TestResultGrowsTooLarge checks that a refusal for size does not count as an outage, in which removed instances would stay.
func TestResultGrowsTooLarge(t *testing.T) {
	for _, varies := range []bool{false, true} { // a watch or a DNS query gets the refusal
		bubble(t, prepared.DefaultConfig(), func(t *testing.T, s *servers, ask func(string) string) {
			s.nodes["web"], s.varies = "a", varies
			want(t, "first", ask("web"), "a")
			s.set(func() { s.nodes["web"], s.tooLarge = "b", true })
			time.Sleep(100 * time.Millisecond)
			want(t, "too large", ask("web"), string(fault.Invalid))
			calls := s.calls
			want(t, "again", ask("web"), string(fault.Invalid))
			if s.calls != calls {
				t.Error("the query was executed again at once")
			}
			s.set(func() { s.tooLarge = false })
			time.Sleep(time.Second)
			want(t, "smaller", ask("web"), "b")
		})
	}
}
