package steer_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/steer"
)

var errSilent = errors.New("silent")

// parse reads targets such as "+ -s +sl3 ?l". "+" has an instance, "-" has none and "?" is unknown; "s" is stale and
// "l" lost. A digit is the second at which the target was last current.
func parse(text string) (targets []steer.Target) {
	for i, word := range strings.Fields(text) {
		t := steer.Target{Datacenter: fmt.Sprint("dc", i+1), Lost: strings.Contains(word, "l")}
		if strings.Contains(word, "s") {
			t.State = steer.Stale
		}
		switch word[0] {
		case '+':
			t.Instances = []*catalog.Instance{{}}
		case '?':
			t.State, t.Err = steer.Unknown, errSilent
		}
		if last := word[len(word)-1]; last >= '0' && last <= '9' {
			t.LastCurrent = time.Unix(int64(last-'0'), 0)
		}
		targets = append(targets, t)
	}
	return targets
}

func outcome(c steer.Choice) string {
	if c.Err != nil {
		return "unknown"
	}
	var words []string
	for _, t := range c.Used {
		words = append(words, t.Datacenter)
	}
	if words == nil {
		words = []string{"none"}
	}
	if c.Stale {
		words = append(words, "stale")
	}
	return strings.Join(words, " ")
}

func TestChoose(t *testing.T) {
	for _, tt := range []struct{ targets, first, all string }{
		{"+ + +", "dc1", "dc1 dc2 dc3"},
		{"- - +", "dc3", "dc3"},
		{"- - -", "none", "none"},
		{"- +s +", "dc2 stale", "dc2 dc3 stale"},
		{"-s + +s", "dc2 stale", "dc2 dc3 stale"},
		{"- + ?", "dc2", "dc2 stale"},
		{"- ? +", "dc3 stale", "dc3 stale"},
		{"- ? -", "unknown", "unknown"},
		{"- +sl +", "dc3", "dc3 stale"},
		{"- ?l +", "dc3", "dc3 stale"},
		{"- +l +", "dc3", "dc3"},
		{"- +sl +s", "dc3 stale", "dc3 stale"},
		{"- +sl -", "dc2 stale", "dc2 stale"},
		{"- +l -", "dc2", "dc2"},
		{"- +l ?", "dc2 stale", "dc2 stale"},
		{"- +sl1 +sl2", "dc3 stale", "dc3 stale"},
		{"- +sl2 +sl1", "dc2 stale", "dc2 stale"},
		{"- +sl1 +l2", "dc3", "dc3 stale"},
		{"- +l1 +l2", "dc2", "dc2 dc3"},
		{"- -sl -", "none stale", "none stale"},
		{"- ?l -", "unknown", "unknown"},
	} {
		for p, want := range map[steer.Policy]string{{}: tt.first, {All: true}: tt.all} {
			if got := outcome(steer.Choose(p, parse(tt.targets))); got != want {
				t.Errorf("%q with %+v: %s, want %s", tt.targets, p, got, want)
			}
		}
	}
}

// TestProperties checks for random targets that a known instance is never withheld, that a lost target never answers
// beside or in place of another, and that Collect, which stops early, agrees with Choose.
func TestProperties(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	words := []string{"+", "-", "?", "+s", "-s", "+l", "+sl1", "+sl2", "-sl", "?l"}
	for range 5000 {
		text := ""
		for range 1 + r.IntN(5) {
			text += words[r.IntN(len(words))] + " "
		}
		targets, p := parse(text), steer.Policy{All: r.IntN(2) == 0}
		c := steer.Choose(p, targets)
		some := slices.ContainsFunc(targets, func(t steer.Target) bool { return len(t.Instances) > 0 })
		live := slices.ContainsFunc(targets, func(t steer.Target) bool { return len(t.Instances) > 0 && !t.Lost })
		if some != (len(c.Used) > 0) || (live && slices.ContainsFunc(c.Used, func(t steer.Target) bool { return t.Lost })) {
			t.Fatalf("%q with %+v: %s", text, p, outcome(c))
		}
		if got := steer.Collect(t.Context(), p, targets[0], lookups(targets[1:], nil)); outcome(got) != outcome(c) {
			t.Fatalf("%q with %+v: collected %s, chose %s", text, p, outcome(got), outcome(c))
		}
		for i, reason := range c.Reasons() {
			used := slices.ContainsFunc(c.Used, func(t steer.Target) bool { return t.Datacenter == targets[i].Datacenter })
			if reason.Used != used || reason.Why == "" {
				t.Fatalf("%q with %+v: %+v", text, p, reason)
			}
		}
	}
}

// lookups returns the targets after the given delays.
func lookups(targets []steer.Target, delays []time.Duration) (out []steer.Lookup) {
	for i, target := range targets {
		out = append(out, func(ctx context.Context) steer.Target {
			if delays != nil {
				select {
				case <-time.After(delays[i]):
				case <-ctx.Done():
				}
			}
			return target
		})
	}
	return out
}

func TestCollectWaitsOnlyForWhatMatters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const far = 280 * time.Millisecond
		targets, began := parse("- - - + +"), time.Now()
		c := steer.Collect(t.Context(), steer.Policy{}, targets[0], lookups(targets[1:], []time.Duration{far, far, far, time.Hour}))
		if got := outcome(c); got != "dc4" || time.Since(began) != far {
			t.Errorf("%s after %v", got, time.Since(began))
		}
	})
}

// TestVerdict plays a link by seconds: "+" confirms the datacenter, "-" is silence, and "b" is silence while the owner is
// blind. In the outcome "L" is lost.
func TestVerdict(t *testing.T) {
	for name, tt := range map[string]struct{ link, want string }{
		"lost after 2 + 5 s":     {"+--------", ".......LL"},
		"a short outage":         {"+------+------+", "..............."}, // ends just in time
		"back after 10 s":        {"+-------++++++++++++", ".......LLLLLLLLLLL.."},
		"a link that flaps":      {"+-------+++---+++---+++---+++", ".......LLLLLLLLLLLLLLLLLLLLLL"},
		"at once after a start":  {"---------+", ".......LL."},
		"blind keeps the living": {"+bbbbbbbbbbbb", "............."},
		"blind keeps the lost":   {"+-------bbbbbbbbbbbb", ".......LLLLLLLLLLLLL"},
	} {
		now := time.Unix(1000, 0)
		var v steer.Verdict
		v.Excuse(now)
		got := ""
		for _, step := range tt.link {
			if step == '+' {
				v.Advance(now.Add(-time.Millisecond), steer.DefaultLostAfter, false)
				v.Confirm(now, now)
			}
			v.Advance(now, steer.DefaultLostAfter, step == 'b')
			got += map[bool]string{true: "L", false: "."}[v.Lost]
			now = now.Add(time.Second)
		}
		if got != tt.want {
			t.Errorf("%s:\n link %s\n got  %s\n want %s", name, tt.link, got, tt.want)
		}
	}
}
