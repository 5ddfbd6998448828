package trust

import "testing"

// rebuiltSite holds what three servers and, in the last place, their raft log know about a site's rebuild.
type rebuiltSite [4]Verdict

const inRaft = 3

func rebuildOf(v Verdict) Rebuild { return Rebuild{Epoch: v.Epoch, State: v.State} }

func merged(have Verdict, more Rebuild) Verdict {
	r := (&Ledger{Rebuild: rebuildOf(have)}).Merge(&Ledger{Rebuild: more}).Rebuild
	return Verdict{r.Epoch, r.State}
}

// successors returns the site after each possible exchange, commit, verdict and further rebuild.
func (s rebuiltSite) successors() (all []rebuiltSite) {
	const epochs = 3
	with := func(i int, v Verdict) {
		next := s
		next[i] = v
		all = append(all, next)
	}
	var latest Epoch
	for _, v := range s {
		latest = max(latest, v.Epoch)
	}
	for i := range s {
		for _, other := range s {
			with(i, merged(s[i], rebuildOf(other)))
			for _, state := range []RebuildState{Void, Final} { // server i leads, and the other one proposes
				known := merged(s[i], rebuildOf(s[inRaft]))
				with(inRaft, merged(known, rebuildOf(known).Conclude(Verdict{other.Epoch, state})))
			}
		}
		if i != inRaft && latest < epochs {
			with(i, Verdict{latest + 1, Pending})
			with(i, Verdict{latest + 1, Final})
		}
	}
	return all
}

func TestEveryCourseOfARebuild(t *testing.T) {
	seen := map[rebuiltSite]bool{{}: true}
	for queue := []rebuiltSite{{}}; len(queue) > 0; queue = queue[1:] {
		before := queue[0]
		for _, after := range before.successors() {
			for i, v := range after {
				if v.Epoch < before[i].Epoch {
					t.Fatalf("%v leads to %v, in which a lower epoch has won", before, after)
				}
				for _, o := range before {
					if o == (Verdict{v.Epoch, Void}) && v.State == Final {
						t.Fatalf("%v leads to %v, in which a void rebuild is final", before, after)
					}
					if merged(v, rebuildOf(o)) != merged(o, rebuildOf(v)) {
						t.Fatalf("two servers with %v and %v disagree after an exchange", v, o)
					}
				}
			}
			if !seen[after] {
				seen[after], queue = true, append(queue, after)
			}
		}
	}
	t.Logf("%d states", len(seen))
}
