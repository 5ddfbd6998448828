package store

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// TestOldDataOpen checks that old data are refused only if that was asked for and there are other
// voters, and that a refusal loses nothing.
func TestOldDataOpen(t *testing.T) {
	const day = 24 * time.Hour
	for _, tt := range []struct {
		name            string
		voters          int
		down            time.Duration
		file            string // replaces the record of the downtime
		refuse          bool
		warning, reason string
	}{
		{name: "single server", voters: 1, down: 3650 * day, warning: "it is the only voter"},
		{name: "single server with the key", voters: 1, down: 8 * day, refuse: true, warning: "it is the only voter"},
		{name: "cluster", voters: 3, down: 8 * day, warning: "only if no other servers have replaced it"},
		{name: "cluster with the key", voters: 3, down: 8 * day, refuse: true, reason: "raise or remove server_rejoin_age_max"},
		{name: "short downtime", voters: 3, down: 6 * day, refuse: true},
		{name: "clock set back", voters: 3, down: -8 * day, refuse: true},
		{name: "damaged record", voters: 3, file: "{", refuse: true, warning: "could not read when this server last ran"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, dir)
				l.stay = true
				core, logs := observer.New(zap.WarnLevel)
				l.log = zap.New(core)
				for _, id := range []string{"a", "b", "c"}[:tt.voters] {
					if tt.voters == 1 {
						l.add(id, 0, true)
					} else {
						l.add(id, tt.voters, false)
					}
					l.start(id)
				}
				l.settled(tt.voters, 15*time.Second)
				if err := l.write(1); err != nil {
					t.Fatal(err)
				}
				path := l.get("a").lastSeenPath()
				l.stop("a")
				if tt.file == "" {
					tt.file = fmt.Sprintf(`{"last_seen_unix":%d}`, time.Now().Add(-tt.down).Unix())
				}
				if err := os.WriteFile(path, []byte(tt.file), 0o600); err != nil {
					t.Fatal(err)
				}
				l.nodes["a"].cfg.RefuseOldData = tt.refuse
				if tt.reason != "" {
					for range 2 { // a refused start must not count as a use of the data
						if _, err := l.tryStart("a"); err == nil || !strings.Contains(err.Error(), tt.reason) {
							t.Fatalf("start: %v, want %q", err, tt.reason)
						}
					}
					l.nodes["a"].cfg.RefuseOldData = false
					tt.warning = "last used longer ago"
				}
				l.start("a")
				l.has("a", 1)
				l.settled(tt.voters, 15*time.Second)
				if tt.warning == "" && logs.FilterMessageSnippet("server_rejoin_age_max").Len() > 0 {
					t.Error("the data count as old")
				}
				if tt.warning != "" && logs.FilterMessageSnippet(tt.warning).Len() != 1 {
					t.Errorf("want one warning with %q in %v", tt.warning, logs.All())
				}
			})
		})
	}
}

// TestRejoinVerdict checks what keeps server a, whose log ends in term 5, from campaigning.
func TestRejoinVerdict(t *testing.T) {
	config := raft.Configuration{Servers: []raft.Server{{ID: "a"}, {ID: "b"}, {ID: "c"}, {ID: "replica", Suffrage: raft.Nonvoter}}}
	peer := func(id, cluster string, term uint64, hasLeader bool) rejoinPeer {
		return rejoinPeer{Candidate: Candidate{ID: id, Name: id, ClusterID: cluster}, lastTerm: term, hasLeader: hasLeader}
	}
	for _, tt := range []struct {
		name string
		peer rejoinPeer // beside b, which is as old as a
		want string
	}{
		{"as old as this one", peer("c", "x", 5, false), ""},
		{"older", peer("c", "x", 4, false), ""},
		{"silent member", peer("c", "x", 0, false), ""},
		{"empty new server", peer("d", "", 0, false), ""},
		{"removed long ago", peer("d", "x", 2, false), ""},
		{"newer non-voter", peer("replica", "x", 6, false), ""},
		{"outdated leader", peer("c", "x", 4, true), ""},
		{"newer member", peer("c", "x", 1006, false), "server c has newer data"},
		{"newer replacement", peer("d", "x", 1006, false), "server d has newer data"},
		{"member with a leader", peer("c", "x", 5, true), "server c has a leader"},
		{"replacement with a leader", peer("d", "x", 1006, true), "server d has a leader"},
		{"silent replacement", peer("d", "x", 0, false), "server d has joined the cluster since"},
		{"emptied by giving way", rejoinPeer{Candidate: Candidate{ID: "d", ClusterID: "x"}, gaveWay: true}, ""},
		{"another cluster", peer("c", "y", 0, false), "server c belongs to another cluster"},
	} {
		v := rejoinVerdict{}.next("x", config, 5, []rejoinPeer{peer("b", "x", 5, false), tt.peer})
		if err := v.check(5); (err == nil) != (tt.want == "") || (err != nil && !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%s: %v, want %q", tt.name, err, tt.want)
		}
	}
	if v := (rejoinVerdict{}).next("x", config, 5, []rejoinPeer{peer("b", "x", 0, false)}); v.check(5) != errRejoinAlone {
		t.Errorf("without an answer: %v", v.check(5))
	}
	if v := (rejoinVerdict{}).next("x", config, 5, []rejoinPeer{peer("b", "x", 6, false)}); v.check(6) != nil {
		t.Errorf("no vote for the server with the newest data: %v", v.check(6))
	}
}
