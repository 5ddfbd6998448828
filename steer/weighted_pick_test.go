package steer_test

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/steer"
)

// lotteryOf returns the lottery of a choice and the instance of each record.
func lotteryOf(c steer.Choice) (steer.WeightedPick, []*catalog.Instance) {
	var instances []*catalog.Instance
	mode := steer.AtRandom
	if c.Policy.Traffic.Sticky {
		mode = steer.ByClient
	}
	l := c.WeightedPick(mode, 0, func(_ *steer.Target, i *catalog.Instance) steer.Record {
		instances = append(instances, i)
		return steer.Record(len(instances) - 1)
	})
	return l, instances
}

// TestDrawsFollowShares checks for random names that the first record of the replies follows the shares, and that a reply
// has the right number of different records of one level.
func TestDrawsFollowShares(t *testing.T) {
	const draws = 10_000
	r := rand.New(rand.NewPCG(5, 6))
	var picker steer.Picker
	for range 200 {
		p, text := randomName(r)
		c := steer.Split(t.Context(), policyOf(p), legsOf(text))
		if len(c.Used) == 0 {
			continue
		}
		levels := slices.DeleteFunc(slices.Clone(c.Levels), func(l steer.Level) bool { return l.Share == 0 })
		l, instances := lotteryOf(c)
		firsts := map[*catalog.Instance]float64{}
		for range draws {
			records, level := picker.Pick(l, r.Uint64(), 100)
			firsts[instances[records[0]]] += 1.0 / draws
			want := len(slices.DeleteFunc(slices.Clone(levels[level].Instances), func(i *catalog.Instance) bool {
				return !slices.Contains(instances, i)
			}))
			if n := p.AnswerCount(); n > 0 {
				want = min(want, n)
			}
			for n, record := range records {
				if len(records) != want || slices.Index(records, record) != n || !slices.Contains(levels[level].Instances, instances[record]) {
					t.Fatalf("%s with %+v: records %v of level %d", text, p, records, level)
				}
			}
		}
		for _, s := range c.Shares(p.Weighted) {
			if math.Abs(firsts[s.Instance]-s.Share) > 0.02 {
				t.Fatalf("%s with %+v: %s is first in %.3f, and has the share %.3f", text, p, s.Instance.Node.Name, firsts[s.Instance], s.Share)
			}
		}
	}
}

func TestStickyMovesOnlyTheClientsOfALostInstance(t *testing.T) {
	for _, before := range []string{"1 dc1=a:++++++++++", "1 dc1=a:+234567891", "9 dc1=a:+++++ | 1 dc2=b:+++++"} {
		after := strings.Replace(before, "a:+", "a:-", 1)
		p := policyOf(catalog.Policy{Sticky: true, Weighted: true})
		l1, all := lotteryOf(steer.Split(t.Context(), p, legsOf(before)))
		l2, rest := lotteryOf(steer.Split(t.Context(), p, legsOf(after)))
		var picker steer.Picker
		moved := 0
		for client := range uint64(5000) {
			records, _ := picker.Pick(l1, steer.Mix(client), 1)
			was := all[records[0]].Node.Name
			records, _ = picker.Pick(l2, steer.Mix(client), 1)
			if now := rest[records[0]].Node.Name; was == "a0" {
				moved++
			} else if now != was {
				t.Fatalf("%s: client %d moves from %s to %s", before, client, was, now)
			}
		}
		if moved == 0 {
			t.Errorf("%s: no client had the lost instance", before)
		}
	}
}

// TestKeyIsStable guards the hash, because agents of different releases must give a client the same instance.
func TestKeyIsStable(t *testing.T) {
	if got := steer.Key("DC1", "node", "web"); got != 0xa6fd321cede909ca {
		t.Errorf("Key = %#x, want 0xa6fd321cede909ca", got)
	}
}

func TestNewInstanceIsInFewRepliesThatHaveAll(t *testing.T) {
	target := targetOf("dc1", "a:++++")
	target.Instances[3].HealthySince = noon().Add(-2 * time.Second).UnixMilli()
	l, _ := lotteryOf(steer.Choose(policyOf(catalog.Policy{Warmup: 30 * time.Second}), []steer.Target{target}))
	var picker steer.Picker
	with := 0
	for seed := range uint64(10_000) {
		records, _ := picker.Pick(l, steer.Mix(seed), 100)
		if with += len(records) - 3; len(records) < 3 {
			t.Fatalf("records %v", records)
		}
	}
	if with < 1000 || with > 1500 {
		t.Errorf("an instance with a tenth of its weight is in %d of 10,000 replies", with)
	}
}

func TestAloneAndRepeatedRecords(t *testing.T) {
	c := steer.Choose(policyOf(catalog.Policy{Answers: 3}), []steer.Target{targetOf("dc1", "a:+++++")})
	records := []steer.Record{0, 0, 0, 1, 2 | steer.Alone}
	l := c.WeightedPick(steer.AtRandom, 0, func(_ *steer.Target, i *catalog.Instance) steer.Record { return records[i.Node.Name[1]-'0'] })
	var picker steer.Picker
	for seed := range uint64(1000) {
		got, _ := picker.Pick(l, steer.Mix(seed), 100)
		if slices.Sort(got); !slices.Equal(got, records[2:4]) && !slices.Equal(got, records[4:]) {
			t.Fatalf("records %v", got)
		}
	}
	if n := testing.AllocsPerRun(100, func() { picker.Pick(l, 1, 100) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
