package lineage

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// history builds the log of one leader after another. Its clock advances by an hour with each entry.
type history struct {
	Lineage
	voters []string
	now    *int64
}

func founded(voters string) history {
	return history{now: new(int64)}.members(voters).elected()
}

func (h history) add(marked bool, voters uint64) history {
	*h.now += int64(time.Hour)
	h.Append(Mark{Index: h.Tip.Index + 1, Term: max(h.Term, 1), Time: *h.now, Voters: voters}, marked)
	h.Committed = h.Tip.Index
	return h
}

func (h history) elected() history {
	h.Term = max(h.Term, 1) + 1
	return h.add(true, 0)
}

func (h history) members(voters string) history {
	h.voters = strings.Split(voters, "")
	return h.add(true, uint64(crc32.ChecksumIEEE([]byte(voters))))
}

func (h history) writes(n int) history {
	for range n {
		h = h.add(false, 0)
	}
	return h
}

func (h history) recovered(voters string) history {
	*h.now++
	h.voters, h.Recovery = strings.Split(voters, ""), Recovery{Index: h.Tip.Index, Time: *h.now}
	h.Term += 1000
	return h.elected()
}

// knowing returns h as a server holds it that knows only the entries up to index to be committed.
func (h history) knowing(index uint64) history {
	h.Committed = index
	return h
}

// forgetting returns h without its marks, as after a compaction by release 0.5.0.
func (h history) forgetting() history {
	h.Start, h.Marks = h.Tip, nil
	return h
}

func (h history) heldBy(ids string) (servers []Server) {
	for id := range strings.SplitSeq(ids, "") {
		servers = append(servers, Server{ID: id, Lineage: h.Lineage, Voters: h.voters})
	}
	return servers
}

func TestFork(t *testing.T) {
	image := founded("abc").writes(3) // ends at 5
	later := image.writes(2).elected().writes(5)
	laterTerm := later.elected().knowing(image.Tip.Index)
	stillCatchingUp := image.writes(1)
	stillCatchingUp.Term = 9
	for name, tt := range map[string]struct {
		a, b history
		want uint64
	}{
		"empty":                          {history{}, later, 0},
		"shorter":                        {image, later, 0},
		"shorter than the marks reach":   {image, later.forgetting().writes(1), 0},
		"deposed leader's tail":          {image.writes(4).knowing(5), image.elected().writes(1), 0},
		"tail of a later, failed leader": {image.elected().knowing(5), stillCatchingUp, 0},
		"other term":                     {image.elected().elected(), later, 6},
		"same term, other time":          {image.elected().knowing(5), image.elected().knowing(5), 6},
		"uncommitted, but elected later": {image.writes(2), image.elected().knowing(5), 6},
		"both uncommitted":               {image.elected().knowing(5), laterTerm, 0},
		"written after the marks begin":  {image.writes(1), later.forgetting(), 6},
		"resumed before a later mark":    {image.writes(3).members("abcd"), image.writes(1), 6},
		"resumed, and at the same index": {image.writes(1), image.writes(1), 6},
	} {
		if ab, ba := Fork(tt.a.Lineage, tt.b.Lineage), Fork(tt.b.Lineage, tt.a.Lineage); ab != tt.want || ba != tt.want {
			t.Errorf("%s: Fork = %d, and %d in the other order; want %d", name, ab, ba, tt.want)
		}
	}
}

func TestMarksAreBounded(t *testing.T) {
	image := founded("a")
	long := image
	for range 2 * MaxMarks {
		long = long.elected()
	}
	if len(long.Marks) != MaxMarks || long.Start.Index != long.Marks[0].Index-1 {
		t.Errorf("%d marks after the start %d, want %d directly after it", len(long.Marks), long.Start.Index, MaxMarks)
	}
	if Fork(image.Lineage, long.Lineage) != 0 || Fork(image.elected().Lineage, long.Lineage) == 0 {
		t.Error("Fork does not tell an old image from one that has written since")
	}
}

// losers returns the IDs of the servers that give way, and of those that refuse writes without a verdict.
func losers(servers []Server) (yield, doomed string) {
	for i, self := range servers {
		switch v := Decide(self, slices.Delete(slices.Clone(servers), i, i+1)); {
		case v.Winner != nil:
			yield += self.ID
		case v.Doomed:
			doomed += self.ID
		}
	}
	return yield, doomed
}

func TestDecide(t *testing.T) {
	one := founded("a").writes(1)
	two := one.members("ab").writes(1)
	three := two.members("abc").writes(1)
	five := three.members("abcde").writes(1)
	shrunk := three.members("bc").writes(1)
	replaced := three.members("ade").writes(1)
	moved := one.members("b").writes(1)
	recovered := three.recovered("a")
	for name, tt := range map[string]struct {
		servers       [][]Server
		yield, doomed string
	}{
		"no fork":                {[][]Server{one.heldBy("a"), three.heldBy("bc")}, "", ""},
		"minority":               {[][]Server{one.elected().heldBy("a"), three.heldBy("bc")}, "a", ""},
		"one silent":             {[][]Server{one.elected().heldBy("a"), three.heldBy("b")}, "", "a"},
		"one holds neither":      {[][]Server{one.elected().heldBy("a"), one.heldBy("b"), three.heldBy("c")}, "", "a"},
		"majority":               {[][]Server{three.elected().heldBy("ab"), three.writes(1).heldBy("c")}, "c", ""},
		"majority that grew":     {[][]Server{one.elected().members("ab").heldBy("ab"), three.heldBy("c")}, "c", ""},
		"minority that grew":     {[][]Server{one.elected().members("ab").heldBy("ab"), five.heldBy("cde")}, "ab", ""},
		"lagging holder":         {[][]Server{one.elected().heldBy("a"), two.heldBy("b"), five.heldBy("c")}, "", "a"},
		"half":                   {[][]Server{one.elected().heldBy("a"), two.heldBy("b")}, "a", ""},
		"half after shrinking":   {[][]Server{three.elected().heldBy("ab"), shrunk.heldBy("c")}, "ab", ""},
		"former voters":          {[][]Server{three.elected().heldBy("abc"), replaced.heldBy("de")}, "abc", ""},
		"own electorate":         {[][]Server{one.elected().members("ad").heldBy("ad"), moved.heldBy("b")}, "ad", ""},
		"recovery":               {[][]Server{recovered.heldBy("a"), three.elected().heldBy("bc")}, "bc", ""},
		"recovery, then ignored": {[][]Server{recovered.heldBy("a"), three.elected().members("abcd").heldBy("bcd")}, "a", ""},
		"image after a recovery": {[][]Server{recovered.elected().heldBy("a"), recovered.members("ade").heldBy("de")}, "a", ""},
	} {
		if yield, doomed := losers(slices.Concat(tt.servers...)); yield != tt.yield || doomed != tt.doomed {
			t.Errorf("%s: %q give way and %q refuse writes, want %q and %q", name, yield, doomed, tt.yield, tt.doomed)
		}
	}
}

// TestNeverBothGiveWay draws two histories, and lets each server hear from any subset of the others.
func TestNeverBothGiveWay(t *testing.T) {
	const ids = "abcde"
	for seed := range uint64(3000) {
		r := rand.New(rand.NewPCG(seed, 0))
		some := func() (s string) {
			for _, i := range slices.Sorted(slices.Values(r.Perm(len(ids))[:1+r.IntN(len(ids))])) {
				s += ids[i : i+1]
			}
			return s
		}
		image := founded(some())
		branch := func() history {
			h := image.elected()
			for range r.IntN(3) {
				h = []func(string) history{h.members, h.members, h.recovered}[r.IntN(3)](some())
			}
			return h
		}
		histories, side := []history{branch(), branch(), image}, map[string]int{}
		var servers []Server
		for id := range strings.SplitSeq(ids, "") {
			side[id] = r.IntN(len(histories))
			servers = append(servers, histories[side[id]].heldBy(id)...)
		}
		yielded := map[int]bool{}
		for _, self := range servers {
			heard := slices.DeleteFunc(slices.Clone(servers), func(s Server) bool { return s.ID == self.ID || r.IntN(5) == 0 })
			if Decide(self, heard).Winner != nil {
				yielded[side[self.ID]] = true
			}
		}
		if len(yielded) > 1 || yielded[2] {
			t.Fatalf("seed %d: the histories %v give way, want at most one of 0 and 1\n%s", seed, yielded, fmt.Sprint(servers))
		}
	}
}
