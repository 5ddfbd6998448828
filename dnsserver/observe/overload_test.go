package observe

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"consul.internal/model/condition"
)

func TestOverloadConditions(t *testing.T) {
	repeat := func(o Overload, steps int) []Overload { return slices.Repeat([]Overload{o}, steps) }
	stall := []Overload{{Late: 500, SocketDropped: 2000}}
	for _, c := range []struct {
		name      string
		restarted bool
		steps     []Overload // each step also has 10,000 replies
		want      string
	}{
		{"no step yet", true, nil, ""},
		{"quiet", false, repeat(Overload{}, 50), ""},
		{"a few queries", false, []Overload{{3, 3, 3, 3}, {3, 3, 3, 3}}, ""},
		{"replies that cannot leave", false, []Overload{{Unsent: 50}}, "dns-send-fails:note "},
		{"one stall", false, stall, "dns-late:note dns-socket-full:note "},
		{"four minutes later", false, slices.Concat(stall, repeat(Overload{}, 24)), "dns-late:note dns-socket-full:note "},
		{"five minutes later", false, slices.Concat(stall, repeat(Overload{}, 30)), ""},
		{"a restart", true, slices.Concat(stall, repeat(Overload{}, 3)), ""},
		{"a stall after a restart", true, []Overload{{}, {Late: 500}}, "dns-late:note "},
		{"a lasting flood", false, repeat(Overload{QueueDropped: 500}, 3), "dns-queue-full:fault "},
		{"a minute after it", false, slices.Concat(repeat(Overload{Late: 500}, 9), repeat(Overload{}, 6)), "dns-late:note "},
		{"a small share", false, repeat(Overload{Late: 20}, 6), "dns-late:note "},
	} {
		s := Sample{At: time.Unix(0, 0), Restarted: c.restarted}
		traffic := Traffic{s}
		for _, o := range c.steps {
			s.At, s.Restarted = s.At.Add(Step), false
			s.Replies += 10_000
			s.Overload.Late += o.Late
			s.Overload.SocketDropped += o.SocketDropped
			s.Overload.Unsent += o.Unsent
			s.Overload.QueueDropped += o.QueueDropped
			traffic = append(traffic, s)
		}
		got := ""
		words := map[condition.Severity]string{condition.Advice: "note", condition.Degraded: "fault"}
		for _, found := range traffic.Conditions() {
			got += fmt.Sprintf("%s:%s ", found.Code, words[found.Severity])
		}
		if got != c.want {
			t.Errorf("%s: Conditions() = %q, want %q", c.name, got, c.want)
		}
	}
}
