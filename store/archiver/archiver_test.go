package archiver

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fxamacker/cbor/v2"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"consul.internal/internal/snapfile"
)

const day = 24 * time.Hour

// source is a Store whose state has one record.
type source struct {
	id                         string
	size                       int // of the record
	behind, awaiting, starting atomic.Bool
	spoil                      func(archive []byte) ([]byte, error)
}

func (s *source) ClusterID() string { return s.id }
func (s *source) CaughtUp() bool    { return !s.starting.Load() }
func (s *source) AwaitsData() bool  { return s.awaiting.Load() }

func (s *source) Age() time.Duration {
	if s.behind.Load() {
		return time.Minute
	}
	return 0
}

func (s *source) Save(_ context.Context, begin func(uint64) (io.Writer, error)) error {
	var state, archive bytes.Buffer
	value := make([]byte, s.size)
	rand.Read(value)
	raw, err := cbor.Marshal(value)
	chunks := snapfile.NewChunkWriter(&state)
	enc := cbor.NewEncoder(chunks)
	err = errors.Join(err,
		enc.Encode(snapfile.Header{Magic: snapfile.StateMagic, Format: snapfile.StateFormat, ClusterID: s.id}),
		enc.Encode(snapfile.Record{Table: "keys", Raw: raw}),
		enc.Encode(snapfile.Record{Counts: map[string]uint64{"keys": 1}}), chunks.Close())
	err = errors.Join(err, snapfile.Write(&archive, snapfile.Meta{Index: 7, Size: int64(state.Len())}, &state))
	data := archive.Bytes()
	if s.spoil != nil {
		data, err = s.spoil(data)
	}
	w, beginErr := begin(7)
	_, writeErr := w.Write(data)
	return errors.Join(err, beginErr, writeErr)
}

// server is an hourly Archiver that retains two archives and has plenty of space.
type server struct {
	*Archiver
	*source
	t    *testing.T
	logs *observer.ObservedLogs
}

func newServer(t *testing.T, dir, node, cluster string) *server {
	core, logs := observer.New(zap.WarnLevel)
	s := &server{source: &source{id: cluster + "-0000"}, t: t, logs: logs}
	s.Archiver = New(Config{Interval: time.Hour, Retain: 2, Path: dir},
		Deps{Store: s.source, Datacenter: "dc1", Node: node, DataDir: t.TempDir(), Log: zap.New(core)})
	s.free = func(string) (int64, error) { return 1 << 40, nil }
	return s
}

// runFor runs the server for d of fake time, which starts at midnight.
func (s *server) runFor(d time.Duration) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { s.Run(ctx) })
	time.Sleep(d)
	synctest.Wait()
	cancel()
	wg.Wait()
}

func names(t *testing.T, dir string) (out []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	for _, e := range entries {
		out = append(out, e.Name())
	}
	return out
}

func (s *server) wantFiles(want ...string) {
	s.t.Helper()
	slices.Sort(want)
	if got := names(s.t, s.cfg.Path); !slices.Equal(got, want) {
		s.t.Errorf("the directory has\n%q, want\n%q", got, want)
	}
}

func (s *server) wantProblem(text string) {
	s.t.Helper()
	if got := s.Status().Problem; !strings.Contains(got, text) || (text == "" && got != "") {
		s.t.Errorf("the problem is %q, want %q", got, text)
	}
}

// at returns the name of an archive of n1 in the cluster aaaaaaaa, at a day and hour of January 2000.
func at(dayAndHour string) string { return "dc1.n1.aaaaaaaa.200001" + dayAndHour + "0000Z.snap" }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, filepath.Join(t.TempDir(), "new"), "n1", "aaaaaaaa")
		s.cfg.Interval = 6 * time.Hour
		s.runFor(9*day + 13*time.Hour)
		days := []string{at("04T18"), at("05T18"), at("06T18"), at("07T18"), at("08T18"), at("09T18")}
		s.wantFiles(append([]string{at("03T18"), at("10T06"), at("10T12")}, days...)...)
		if got := s.Status().Age; got != time.Hour {
			t.Errorf("the age is %s", got)
		}
		for path, want := range map[string]os.FileMode{"": 0o700, at("10T12"): 0o600} {
			if info, err := os.Stat(filepath.Join(s.cfg.Path, path)); err != nil || info.Mode().Perm() != want {
				t.Errorf("%q: %v, %v, want mode %o", path, info, err, want)
			}
		}
		time.Sleep(20*day - 13*time.Hour) // a downtime expires one day, not all
		s.runFor(time.Minute)
		s.wantFiles(append([]string{at("10T12"), at("30T00")}, days...)...)
	})
}

func TestRestartsKeepTheSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		var s *server
		for range 10 {
			s = newServer(t, dir, "n1", "aaaaaaaa")
			s.runFor(7 * time.Minute)
		}
		s.wantFiles(at("01T00"), at("01T01"))
	})
}

// TestOtherFilesStay checks that a server deletes nothing of a former cluster, of another server, or of a user.
func TestOtherFilesStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		newServer(t, dir, "n1", "bbbbbbbb").runFor(0)
		newServer(t, dir, "n1.a/b", "aaaaaaaa").runFor(0)
		must(t, os.WriteFile(filepath.Join(dir, "mine.snap"), nil, 0o600))
		must(t, os.Mkdir(filepath.Join(dir, "dc1.n1.aaaaaaaa.19990101T000000Z.snap"), 0o700))
		must(t, syscall.Mkfifo(filepath.Join(dir, "dc1.n1.aaaaaaaa.19990101T010000Z.snap"), 0o600))
		others := names(t, dir)
		must(t, os.WriteFile(filepath.Join(dir, ".dc1.n1.aaaaaaaa.unverified"), []byte("left by a crash"), 0o600))
		s := newServer(t, dir, "n1", "aaaaaaaa")
		s.runFor(5 * time.Hour)
		s.wantFiles(append(others, at("01T04"), at("01T05"))...)
		list, err := s.List(t.Context())
		must(t, err)
		var got []string
		for _, f := range list.Archives {
			got = append(got, f.Node+" "+f.Cluster+f.Damage)
		}
		if want := []string{"n1 aaaaaaaa", "n1 aaaaaaaa", "n1.a/b aaaaaaaa", "n1 bbbbbbbb"}; !slices.Equal(got, want) {
			t.Errorf("listed %q, want %q", got, want)
		}
	})
}

func TestDamagedArchiveDisplacesNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, t.TempDir(), "n1", "aaaaaaaa")
		s.runFor(time.Hour)
		must(t, os.Truncate(filepath.Join(s.cfg.Path, at("01T01")), 100))
		s.runFor(time.Hour)
		s.wantFiles(at("01T00"), at("01T01"), at("01T02"))
		list, err := s.List(t.Context())
		must(t, err)
		if a := list.Archives; a[0].Index != 7 || a[0].Damage != "" || a[1].Damage == "" || s.logs.Len() != 1 {
			t.Errorf("listed %+v, logged %v", a, s.logs.All())
		}
	})
}

func TestArchiveFromTheFuture(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(20 * day)
		newServer(t, dir, "n1", "aaaaaaaa").runFor(time.Hour)
	})
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, dir, "n1", "aaaaaaaa")
		s.runFor(2 * time.Hour)
		s.wantFiles(at("01T01"), at("01T02"), at("21T00"), at("21T01"))
	})
}

func TestOnlyCurrentStateIsSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for i := range 3 {
			s := newServer(t, t.TempDir(), "n1", "aaaaaaaa")
			reason := []*atomic.Bool{&s.behind, &s.awaiting, &s.starting}[i]
			reason.Store(true)
			var wg sync.WaitGroup
			wg.Go(func() { s.runFor(2 * time.Minute) })
			time.Sleep(time.Minute)
			s.wantFiles()
			s.wantProblem("no backup is saved while")
			if got := s.Status().Age; got != time.Minute {
				t.Errorf("without an archive the age is %s", got)
			}
			reason.Store(false)
			wg.Wait()
			if s.Status().Newest.IsZero() {
				t.Error("no archive was saved when the state became current")
			}
			s.wantProblem("")
		}
	})
}

func TestBackupAwaitsLedger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, stored := newServer(t, t.TempDir(), "n1", "aaaaaaaa"), make(chan struct{})
		s.deps.AwaitLedger = func(context.Context) { <-stored }
		var wg sync.WaitGroup
		wg.Go(func() { s.runFor(time.Minute) })
		synctest.Wait()
		s.wantFiles()
		close(stored)
		wg.Wait()
		s.wantFiles(at("01T00"))
	})
}

// TestFailedSave checks that a failure is reported, changes no file, and is retried.
func TestFailedSave(t *testing.T) {
	for want, plant := range map[string]func(*server){
		"has 100 MiB of free space, and backups leave 512 MiB to raft": func(s *server) {
			s.free = func(string) (int64, error) { return 100 << 20, nil }
		},
		"backups leave 513 MiB to raft": func(s *server) { // the room ends during the write
			must(s.t, os.WriteFile(filepath.Join(s.deps.DataDir, "log"), make([]byte, 1<<20), 0o600))
			s.size = 2 << 20
			s.free = func(string) (int64, error) { return 514 << 20, nil }
		},
		"raft may need 2 MiB for the snapshot": func(s *server) { // the archives have a disk of their own
			must(s.t, os.WriteFile(filepath.Join(s.deps.DataDir, "log"), make([]byte, 2<<20), 0o600))
			s.free = func(dir string) (int64, error) { return map[string]int64{s.cfg.Path: 1 << 40}[dir], nil }
		},
		"is full: free space": func(s *server) {
			s.spoil = func(b []byte) ([]byte, error) { return b[:10], syscall.ENOSPC }
		},
		"failed its verification": func(s *server) {
			s.spoil = func(b []byte) ([]byte, error) { return b[:len(b)-1], nil }
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newServer(t, t.TempDir(), "n1", "aaaaaaaa")
			s.runFor(119 * time.Minute)
			free := s.free
			plant(s)
			s.runFor(time.Minute + 10*time.Second)
			s.wantFiles(at("01T00"), at("01T01"))
			s.wantProblem(want)
			if n := s.logs.Len(); n < 2 || n > 5 {
				t.Errorf("%s: %d attempts in 10 s", want, n)
			}
			s.free, s.spoil = free, nil
			s.runFor(0)
			s.wantProblem("")
		})
	}
}

func TestSeparateDisks(t *testing.T) {
	s := newServer(t, t.TempDir(), "n1", "aaaaaaaa")
	for _, small := range []string{s.cfg.Path, s.deps.DataDir} {
		s.free = func(dir string) (int64, error) {
			if dir == small {
				return 1 << 20, nil
			}
			return 1 << 40, nil
		}
		_, err := s.save(t.Context())
		must(t, err)
	}
}

func TestCommand(t *testing.T) {
	copies := t.TempDir()
	for _, c := range []struct {
		args            []string
		problem, output string
	}{
		{[]string{"cp", "{}", filepath.Join(copies, "placed")}, "", ""},
		{[]string{"sh", "-c", `cp "$1" "$0"`, filepath.Join(copies, "appended")}, "", ""},
		{[]string{"sh", "-c", "seq 100000; echo secret >&2; exit 3"}, "exit status 3", "100000\nsecret"},
		{[]string{"/nonexistent/program"}, "no such file", ""},
	} {
		s := newServer(t, t.TempDir(), "n1", "aaaaaaaa")
		s.cfg.Args = c.args
		must(t, s.backUpIfDue(t.Context()))
		s.wantProblem(c.problem)
		if len(names(t, s.cfg.Path)) != 1 || strings.Contains(s.Status().Problem, "secret") {
			t.Errorf("with args %q, files = %q and Status() = %+v; want one file and no secret in the problem",
				c.args, names(t, s.cfg.Path), s.Status())
		}
		if c.problem == "" {
			continue
		}
		if got := s.logs.All()[0].ContextMap()["output"].(string); !strings.HasSuffix(got, c.output) || len(got) > maxOutput {
			t.Errorf("%q: logged %q", c.args, got)
		}
	}
	for _, name := range []string{"placed", "appended"} {
		_, err := verify(t.Context(), filepath.Join(copies, name), "aaaaaaaa")
		must(t, err)
	}
}

func TestHangingCommandIsKilled(t *testing.T) {
	s := newServer(t, t.TempDir(), "n1", "aaaaaaaa")
	s.cfg.Args, s.copyLimit = []string{"sh", "-c", "tail -f /dev/null & wait"}, 50*time.Millisecond
	must(t, s.backUpIfDue(t.Context()))
	s.wantProblem("it was killed after 50ms")
}
