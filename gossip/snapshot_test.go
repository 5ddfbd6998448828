package gossip

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestDeletedSnapshot lets serf compact its snapshot after the file was deleted.
func TestDeletedSnapshot(t *testing.T) {
	for name, deleted := range map[string]string{"file": "serf/local.snapshot", "directory": "serf"} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t)
				cfg := l.config(0)
				cfg.SnapshotPath = filepath.Join(dir, "serf", "local.snapshot")
				const compactedAt, line = 128 << 10, "clock: 1\n"
				if err := os.Mkdir(filepath.Dir(cfg.SnapshotPath), 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(cfg.SnapshotPath, []byte(strings.Repeat(line, (compactedAt-200)/len(line))), 0o600); err != nil {
					t.Fatal(err)
				}
				p := l.open(cfg)
				defer l.close(p)
				time.Sleep(time.Second)
				if err := os.RemoveAll(filepath.Join(dir, deleted)); err != nil {
					t.Fatal(err)
				}
				for range 30 { // each event adds a line
					if err := p.UserEvent("deploy", nil, false); err != nil {
						t.Fatal(err)
					}
					time.Sleep(time.Second)
				}
				if got, err := os.ReadFile(cfg.SnapshotPath); !strings.Contains(string(got), "alive: n0 ") {
					t.Errorf("the snapshot has %.100q: %v", got, err)
				}
				if !l.logged(p, "was deleted") {
					t.Error("the deletion was not logged")
				}
			})
		})
	}
}

// TestSnapshotFollowsMove moves a member before the pool has seen it fail.
func TestSnapshotFollowsMove(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		own, other := l.config(0), l.config(1)
		own.SnapshotPath = filepath.Join(dir, "local.snapshot")
		p := l.open(own)
		if err := p.SetTag("n", "1"); err != nil {
			t.Fatal(err)
		}
		if joins := l.logs[p].FilterMessageSnippet("EventMemberJoin").Len(); joins != 1 {
			t.Errorf("a member that has only changed a tag has joined %d times", joins)
		}
		for _, at := range []netip.AddrPort{other.Bind, netip.MustParseAddrPort("10.9.9.9:8301")} {
			other.Bind = at
			member := l.open(other)
			if _, err := member.Join(t.Context(), []string{own.Bind.String()}, true); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second)
			l.close(member)
		}
		l.close(p) // serf writes the last line now
		if known, err := prepareSnapshot(own.SnapshotPath, false); !slices.Contains(known, Remembered{other.Name, other.Bind}) {
			t.Errorf("the snapshot has %v (%v), want %v", known, err, other.Bind)
		}
	})
}
