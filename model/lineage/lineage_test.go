package lineage

import (
	"strings"
	"testing"
	"time"
)

// history builds the log of one leader after another. Its clock advances by an hour with each entry.
type history struct {
	Lineage
	voters []string
	moved  string // the copies that are members, whether or not they answer
	now    *int64
}

func founded(voters string) history {
	return history{now: new(int64)}.members(voters).elected()
}

func (h history) add(marked bool, voters []string) history {
	*h.now += int64(time.Hour)
	entry := Mark{Index: h.Tip.Index + 1, Term: max(h.Term, 1), Time: *h.now}
	if voters != nil {
		entry.Voters, entry.Size = HashVoters(voters), len(voters)
	}
	h.Append(entry, marked)
	h.Committed = h.Tip.Index
	return h
}

func (h history) elected() history {
	h.Term = max(h.Term, 1) + 1
	return h.add(true, nil)
}

func (h history) members(voters string) history {
	h.voters = strings.Split(voters, "")
	return h.add(true, h.voters)
}

func (h history) writes(n int) history {
	for range n {
		h = h.add(false, nil)
	}
	return h
}

// applying returns h after peers.json was applied, and before the next election.
func (h history) applying(voters string) history {
	*h.now++
	h.voters = strings.Split(voters, "")
	h.Recovery = Recovery{Index: h.Tip.Index, Time: *h.now, Voters: HashVoters(h.voters), Size: len(voters)}
	h.Term += 1000
	return h
}

func (h history) recovered(voters string) history { return h.applying(voters).elected() }

// late sets the clock back, as when a clock that was fast is corrected.
func (h history) late() history {
	*h.now -= int64(1000 * time.Hour)
	return h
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

// heldBy returns a server for each letter. An upper-case letter is a copy of that server at another address.
func (h history) heldBy(machines string) (servers []Server) {
	addresses := map[string]string{}
	for _, id := range h.voters {
		if addresses[id] = id; strings.Contains(machines+h.moved, strings.ToUpper(id)) {
			addresses[id] = strings.ToUpper(id)
		}
	}
	for machine := range strings.SplitSeq(machines, "") {
		servers = append(servers, Server{ID: strings.ToLower(machine), Address: machine, Lineage: h.Lineage, Voters: h.voters, Addresses: addresses})
	}
	return servers
}

func TestFork(t *testing.T) {
	image := founded("abc").writes(3) // ends at 5
	later := image.writes(2).elected().writes(5)
	laterTerm := later.elected().knowing(image.Tip.Index)
	stillCatchingUp := image.writes(1)
	stillCatchingUp.Term = 9
	fast := image.writes(1)
	lostTail := image.writes(1).forgetting()
	lostTail.Lineage = lostTail.Through(image.Tip)
	lostTail.Start.Term = 0 // as Append leaves it when the first entry of such a log is replaced
	lostTail = lostTail.elected().writes(1)
	for name, tt := range map[string]struct {
		a, b history
		want uint64
	}{
		"empty":                             {history{}, later, 0},
		"shorter":                           {image, later, 0},
		"shorter than the marks reach":      {image, later.forgetting().writes(1), 0},
		"deposed leader's tail":             {image.writes(4).knowing(5), image.elected().writes(1), 0},
		"tail of a later, failed leader":    {image.elected().knowing(5), stillCatchingUp, 0},
		"other term":                        {image.elected().elected(), later, 6},
		"same term, other time":             {image.elected().knowing(5), image.elected().knowing(5), 6},
		"uncommitted, but elected later":    {image.writes(2), image.elected().knowing(5), 6},
		"both uncommitted":                  {image.elected().knowing(5), laterTerm, 0},
		"later term than the marks' start":  {later.elected().elected(), later.writes(20).forgetting(), later.Tip.Index + 2},
		"corrected clock":                   {fast, fast.late().writes(1).members("abcd"), 0},
		"corrected clock, no marks":         {fast, fast.late().writes(2).forgetting(), 0},
		"start without a term":              {image, lostTail, 0},
		"empty, and a start without a term": {founded("abc"), lostTail, 0},
		"resumed, and at the same index":    {image.writes(1), image.writes(1), 6},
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
	if index := Fork(image.Lineage, long.Lineage); index != 0 {
		t.Errorf("Fork = %d for an image from before the first kept mark, want 0", index)
	}
}

func TestContains(t *testing.T) {
	base := founded("abc").writes(3)
	for name, tt := range map[string]struct {
		kept, dropped history
		want          bool
	}{
		"the same log":               {base, base, true},
		"a longer log":               {base.recovered("ab").writes(2), base, true},
		"a shorter log":              {base, base.writes(1), false},
		"a longer log that differs":  {base.elected().writes(5), base.writes(1), false},
		"marks that do not reach it": {base.elected().writes(5).forgetting(), base.writes(1), false},
	} {
		if got := tt.kept.Contains(tt.dropped.Lineage); got != tt.want {
			t.Errorf("%s: Contains = %t, want %t", name, got, tt.want)
		}
	}
}
