package store

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// archiveWith returns an archive of a cluster that has the record n of write, and its ID.
func archiveWith(t *testing.T, n int) (file, cluster string) {
	file = filepath.Join(t.TempDir(), "backup.snap")
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "")
		l.add("old", 0, true)
		l.start("old")
		s := l.settled(1, time.Minute)
		noError(t, l.write(n))
		var b bytes.Buffer
		save(t, s, &b)
		noError(t, os.WriteFile(file, b.Bytes(), 0o600))
		cluster = s.ClusterID()
	})
	return file, cluster
}

// observe records the log of servers that are started later.
func (l *lab) observe() *observer.ObservedLogs {
	core, logs := observer.New(zap.InfoLevel)
	l.log = zap.New(core)
	return logs
}

// TestSeed bootstraps from an archive on some or all servers, and restarts with the setting.
func TestSeed(t *testing.T) {
	file, old := archiveWith(t, 1)
	for _, tt := range []struct{ servers, with string }{{"a", "a"}, {"abc", "abc"}, {"abc", "c"}} {
		synctest.Test(t, func(t *testing.T) {
			l, size := newLab(t, t.TempDir()), len(tt.servers)
			for id := range strings.SplitSeq(tt.servers, "") {
				l.add(id, size*btoi(size > 1), size == 1)
				if strings.Contains(tt.with, id) {
					l.nodes[id].cfg.Restore = file
				}
				l.start(id)
			}
			for _, id := range l.ids() {
				noError(t, l.get(id).Ready(t.Context()))
				if _, ok := l.get(id).State().Node("n1"); !ok {
					t.Errorf("%v: %s is ready without the archive's data", tt, id)
				}
			}
			if c := l.settled(size, time.Minute).State().Cluster(); c.ID == old || c.Expect != size {
				t.Errorf("%v: cluster %+v", tt, c)
			}
			noError(t, l.write(2))
			for _, setting := range []string{file, file + ".deleted"} {
				for _, id := range l.ids() {
					l.stop(id)
					l.mu.Lock()
					l.nodes[id].cfg.Restore = setting
					l.mu.Unlock()
					noError(t, l.nodes[id].cfg.CheckRestore())
					l.start(id)
					l.has(id, 1)
					l.has(id, 2)
				}
			}
		})
	}
}

func TestSeedOfJoiningServerIsIgnored(t *testing.T) {
	file, _ := archiveWith(t, 1)
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "")
		logs := l.observe()
		l.add("z", 0, true)
		l.start("z")
		l.settled(1, time.Minute)
		noError(t, l.write(2))
		l.tune = func(c *Config) { c.Restore = file }
		for _, id := range []string{"a", "b", "c"} {
			l.add(id, 3, false)
			l.start(id)
		}
		l.settled(4, time.Minute)
		for _, id := range l.ids() {
			l.has(id, 2)
			if _, ok := l.get(id).State().Node("n1"); ok {
				t.Errorf("%s has the archive's data", id)
			}
		}
		if n := logs.FilterMessageSnippet("is not used").Len(); n != 3 {
			t.Errorf("%d warnings", n)
		}
	})
}

func TestSeedsDiffer(t *testing.T) {
	one, _ := archiveWith(t, 1)
	two, _ := archiveWith(t, 2)
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "")
		for id, file := range map[string]string{"a": "", "b": one, "c": two} {
			l.add(id, 3, false)
			l.nodes[id].cfg.Restore = file
			l.start(id)
		}
		time.Sleep(10 * time.Second)
		if l.leader() != nil {
			t.Fatal("one of two archives was chosen")
		}
		l.stop("b")
		l.add("b", 3, false)
		l.start("b")
		l.has("a", 2)
	})
}

func TestSeedDamaged(t *testing.T) {
	file, _ := archiveWith(t, 1)
	raw, err := os.ReadFile(file)
	noError(t, err)
	for _, content := range [][]byte{nil, raw[:len(raw)/2], raw[:len(raw)-1]} {
		noError(t, os.WriteFile(file, content, 0o600))
		l := newLab(t, "")
		l.tune = func(c *Config) { c.Restore = file }
		l.add("a", 0, true)
		_, started := l.tryStart("a")
		for _, err := range []error{started, Config{DataDir: t.TempDir(), Restore: file}.CheckRestore()} {
			if err == nil || !strings.Contains(err.Error(), file) {
				t.Errorf("%d bytes: %v", len(content), err)
			}
		}
	}
}

// TestSeedContinuesFarAhead checks the index, which is the serial of the catalog's DNS zone.
func TestSeedContinuesFarAhead(t *testing.T) {
	file, _ := archiveWith(t, 1)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Hour)
		l := newLab(t, t.TempDir())
		l.add("a", 0, true)
		l.nodes["a"].cfg.Restore = file
		l.start("a")
		if index := l.settled(1, time.Minute).Index(); index < 1_003_500 || index > 1_003_700 {
			t.Errorf("the index is %d", index)
		}
	})
}
