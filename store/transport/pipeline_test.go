package transport

import (
	"testing"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/store/disklog"
)

type recordedPipeline struct {
	raft.AppendPipeline
	sent []raft.AppendEntriesRequest
}

func (r *recordedPipeline) AppendEntries(in *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	r.sent = append(r.sent, *in)
	return nil, nil
}

// TestAnnounceCommit begins with a follower that was sent the entries up to 7 of term 3, and the commit index 5.
func TestAnnounceCommit(t *testing.T) {
	for name, c := range map[string]struct {
		term, index     uint64
		outdated, sends bool
	}{
		"the last entry":          {3, 7, false, true},
		"an earlier entry":        {3, 6, false, true},
		"nothing new":             {3, 5, false, false},
		"an entry that is unsent": {3, 8, false, false},
		"another term":            {4, 7, false, false},
		"no leader":               {0, 0, false, false},
		"an unconfirmed leader":   {3, 7, true, false},
	} {
		outdated, wire := false, new(recordedPipeline)
		g := NewGuard(withStubs(Config{
			Gate: disklog.NewGate(zap.NewNop()), Outdated: func() bool { return outdated }, Run: func(f func()) bool { f(); return true },
		}))
		p := &pipeline{sending: make(chan struct{}, 1), AppendPipeline: wire, guard: g}
		g.pipelines[p] = struct{}{}
		entries := []*raft.Log{{Index: 6, Term: 2}, {Index: 7, Term: 3}}
		if _, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 5, PrevLogTerm: 2, Entries: entries, LeaderCommitIndex: 5}, nil); err != nil {
			t.Fatal(err)
		}
		outdated = c.outdated
		for range 2 {
			g.AnnounceCommit(func() (uint64, uint64) { return c.term, c.index })
		}
		got := wire.sent[1:]
		switch {
		case len(got) > 1 || (len(got) == 1) != c.sends:
			t.Errorf("%s: sent %+v, want a message: %v", name, got, c.sends)
		case c.sends && (got[0].PrevLogEntry != 7 || got[0].PrevLogTerm != 3 || got[0].LeaderCommitIndex != c.index || len(got[0].Entries) > 0):
			t.Errorf("%s: sent %+v, want no entries after 7 of term 3, and the commit index %d", name, got[0], c.index)
		}
	}
}
