package drainops

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"consul.internal/model/arrival"
	"consul.internal/model/inquiry"
	"consul.internal/rpc"
	"consul.internal/server/inquiryops"
)

// TestClientsConfirmAgainAfterTheServers follows a wait through its stages, with the members that each round asks.
func TestClientsConfirmAgainAfterTheServers(t *testing.T) {
	w := new(wait)
	for _, round := range []struct{ asks, silent string }{
		{"s", "s"}, {"s a b", "s b"}, {"s b", "s"}, {"s", ""}, {"s a b", "a"}, {"a", ""},
	} {
		to, needed := audienceOf([]*wait{w}, "dc1")
		asks := slices.DeleteFunc([]string{"s", "a", "b"}, func(node string) bool { return !needed || !to.Has(node, node == "s") })
		if strings.Join(asks, " ") != round.asks || w.isDone() {
			t.Fatalf("the round asks %v, want %s; the wait is done: %t", asks, round.asks, w.isDone())
		}
		reply := &rpc.InquiryReply{Members: len(asks), Servers: []string{"s"}, Tally: rpc.Tally{Arrival: make([]arrival.Tally, 1)}}
		reply.Exact, reply.Roster = true, []string{"s", "a", "b"}
		reply.Answered = slices.DeleteFunc(asks, func(node string) bool { return strings.Contains(round.silent, node) })
		for node := range strings.FieldsSeq(round.silent) {
			reply.Gaps.Add(node, inquiry.Late)
		}
		w.record([]string{"dc1"}, true, map[string]*inquiryops.Outcome{"dc1": {InquiryReply: reply}}, 0)
	}
	if r := w.report(func(string) func(string) bool { return nil }); !w.isDone() || r.State != arrival.Arrived || r.Confirmed != 3 {
		t.Errorf("got %+v, want 3 confirmations", r)
	}
}

func TestReportCountsTheMembersThatItDoesNotName(t *testing.T) {
	s := site{gaps: inquiry.Gaps{"rare": inquiry.Failed}}
	for i := range arrival.MaxNamed + 7 {
		s.gaps.Add(strconv.Itoa(i), inquiry.Late)
	}
	var subjects []string
	for _, g := range s.describe(s.gaps, "fra", nil, func(string) bool { return true }) {
		subjects = append(subjects, g.Subject())
	}
	if len(subjects) != arrival.MaxNamed+2 || !slices.Contains(subjects, "rare (fra)") || !slices.Contains(subjects, "7 not listed (fra)") {
		t.Errorf("got %q", subjects)
	}
}
