package history_test

import (
	"strings"
	"testing"
	"time"

	"consul.internal/model/dnszone"
	"consul.internal/model/history"
	"consul.internal/test/zones"
)

func TestRepairSince(t *testing.T) {
	author, other := history.Author{Via: history.ViaUpdate, Name: "dhcp"}, history.Author{Via: history.ViaToken, Accessor: "a"}
	// Each word of steps is a millisecond, counted from 1. "+a" adds the A record of a, and "-a" deletes it. A trailing "6" means the
	// AAAA record, and a trailing "!" another author. first and last are the times of the mass removal.
	for name, c := range map[string]struct {
		steps                 string
		first, last           int64
		wantSince, wantReturn int
	}{
		"only deletions":         {"-a -b -c", 1, 3, 1, 3},
		"additions in between":   {"-a +b +c +d -b -c -d", 1, 7, 5, 3},
		"fewer additions":        {"-a -b -c +d -d", 1, 5, 1, 3},
		"tie":                    {"-a +b -b", 1, 3, 1, 1},
		"tie after the start":    {"-a +b +c -b -c +d +e -d -e", 1, 9, 4, 2},
		"set by set":             {"+x -a6 -b6 -a -b", 4, 5, 2, 2},
		"whole names":            {"-a +b +c +b6 +c6 -b6 -c6 -b -c", 1, 9, 6, 2},
		"one millisecond":        {"-a -b +c +d +e,-c,-d,-e", 1, 5, 1, 2},
		"names that are back":    {"-a -b -c +d +e -d -e +b! +c!", 1, 7, 6, 2},
		"overwritten":            {"-a -b -c +d +e -d -e +b! +c! -b! -c!", 1, 11, 6, 2},
		"repaired once":          {"-a -b +a! +b! -a -b +c -c", 1, 8, 1, 2},
		"added by somebody else": {"-a +b! +c! -b -c", 1, 5, 1, 3},
		"a later mass removal":   {"-a +b +c -b -c", 1, 1, 1, 1},
	} {
		var j history.Journal
		present := map[string]bool{}
		for i, word := range strings.Fields(c.steps) {
			for step := range strings.SplitSeq(word, ",") {
				line := "set " + step[1:2] + ".z.example A 10.0.0.1"
				if strings.Contains(step, "6") {
					line = "set " + step[1:2] + ".z.example AAAA fd00::1"
				}
				sets := zoneWith(t, line).At(zones.Change(t, line).Set.Name)
				r := change(author, int64(i+1), nil, sets)
				if step[0] == '-' {
					r.Verb, r.Before, r.After = history.Deleted, r.After, r.Before
				}
				if strings.HasSuffix(step, "!") {
					r.Stamp.Author = other
				}
				present[line] = step[0] == '+'
				j.Add(r)
			}
		}
		var lines []string
		for line, is := range present {
			if is {
				lines = append(lines, line)
			}
		}
		z := zoneWith(t, lines...)
		since := history.RepairSince(j.All(), z, history.Remover{Author: author, Since: time.UnixMilli(c.first)}, time.UnixMilli(c.last))
		returned := map[string]*dnszone.Set{}
		for _, set := range j.Net(z, history.Selection{Author: author, Since: since}, time.UnixMilli(100)).Sets {
			if set.Before != nil && !set.Overwritten {
				returned[set.Key.Name] = set.Before
			}
		}
		if int(since.UnixMilli()) != c.wantSince || len(returned) != c.wantReturn {
			t.Errorf("%s: RepairSince returns %d, which brings back %d names; want %d and %d",
				name, since.UnixMilli(), len(returned), c.wantSince, c.wantReturn)
		}
	}
}
