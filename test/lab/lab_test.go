package lab

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"consul.internal/test/harness"
	"consul.internal/test/memnet"
)

func TestWaitEndsAtItsDeadline(t *testing.T) {
	Bubble(t, func(t *testing.T) {
		for _, deadline := range []time.Duration{0, 70 * time.Millisecond, time.Hour} {
			for late, want := range map[time.Duration]bool{0: true, time.Nanosecond: false} {
				began := time.Now()
				got := await(deadline, func() bool { return time.Since(began) >= deadline+late })
				if took := time.Since(began); got != want || took != deadline {
					t.Errorf("a wait of %v for a state that is %v late returns %t after %v, want %t", deadline, late, got, took, want)
				}
			}
		}
	})
}

func TestKillLosesLaterWrites(t *testing.T) {
	WithSites(t, "1s1", nil, func(s *Sites) {
		n := s.Nodes["1s1"]
		file := harness.Write(s.T, filepath.Join(n.Dir(), "file"), "before the crash")
		s.Down("1s1")
		harness.Write(s.T, file, "while the agent closes") // closing takes fake time, so it has not ended
		s.Up("1s1")
		if got := string(harness.Good(os.ReadFile(file))(s.T)); got != "before the crash" {
			s.T.Errorf("the file has %q after the restart", got)
		}
	})
}

func TestFixedPoint(t *testing.T) {
	WithSites(t, "1s1 1s2 1s3 1c1 2s1", nil, func(s *Sites) {
		for _, key := range []string{"1s3", "1c1", "2s1"} {
			s.Sever(key, "")
			if !s.Await(5*time.Second, func() bool { _, err := fixedPoint(s.Running(false)); return err != nil }) {
				s.T.Errorf("the agents count as settled while %s is cut off", key)
			}
			s.Mend(key, "")
			s.Place("2s1", key, "10.2.0.1")
			s.Settle()
			s.Expect("settled", "1s1 1s2 1s3 1c1", key+".service.dc2", "NOERROR 10.2.0.1")
		}
	})
}

func TestCopyDiskKeepsContent(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	for name, parts := range map[string]map[int64]string{"empty": {}, "short": {0: "a"}, "holes": {5: "a", 1<<20 + 1: "b", 3 << 20: "\x00"}} {
		f := harness.Good(os.Create(filepath.Join(from, name)))(t)
		for at, text := range parts {
			harness.Good(f.WriteAt([]byte(text), at))(t)
		}
		harness.Must(t, f.Close(), CopyDisk(from, filepath.Join(to, name)))
		got, want := harness.Good(os.ReadFile(filepath.Join(to, name, name)))(t), harness.Good(os.ReadFile(f.Name()))(t)
		if !bytes.Equal(got, want) {
			t.Errorf("the copy of the file %s differs, with %d of %d bytes", name, len(got), len(want))
		}
	}
}

func TestPathKeepsCutsAndCoversLaterMachines(t *testing.T) {
	Bubble(t, func(t *testing.T) {
		s := NewSites(t, "1s1 2s1", nil)
		s.Sever("1", "2")
		s.Path("1", "2", Narrow())
		s.Add(Spec{Key: "2c1"})
		rule := func(from, to string) memnet.Rule { return s.Net.Rule(s.Nodes[from].IP, s.Nodes[to].IP) }
		for _, n := range s.Nodes {
			s.Net.Host(n.IP)
		}
		old, late, back := rule("1s1", "2s1"), rule("1s1", "2c1"), rule("2c1", "1s1")
		if !old.Cut || late.Cut || late.Line == nil || late.Line != old.Line || late.Line == back.Line || rule("2s1", "2c1") != s.Rule {
			t.Errorf("got the rules %+v, %+v and %+v; want one line for each direction, and a cut in the first", old, late, back)
		}
	})
}
