package answers_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// withDamagedServer stops 1s3, and damages the log entry that has moved web from 10.9.0.1 to 10.9.0.2.
func withDamagedServer(t *testing.T, test func(*lab.Sites)) {
	t.Parallel()
	snapshots := func(string) string { return "raft_snapshot_threshold = 30\nraft_snapshot_interval = \"5s\"" }
	lab.WithSites(t, "1s1 1s2 1s3", snapshots, func(s *lab.Sites) {
		s.Place("1s1", "web", "10.9.0.1")
		s.Eventually(time.Minute, "1s3 takes a snapshot", func() error {
			s.Nodes["1s1"].Send("", "PUT /v1/kv/filler")
			return lab.Unless(s.Nodes["1s3"].Store.Stats()["last_snapshot_index"] != "0", "it has none")
		})
		s.Place("1s1", "web", "10.9.0.2")
		s.Place("1s1", "db", "10.9.0.3")
		s.Place("1s1", "db", "10.9.0.4")
		s.Settle()
		s.Down("1s3")
		for _, path := range harness.Good(filepath.Glob(filepath.Join(s.Nodes["1s3"].Dir(), "raft", "wal", "*.wal")))(s.T) {
			log := string(harness.Good(os.ReadFile(path))(s.T))
			s.Must(os.WriteFile(path, []byte(strings.ReplaceAll(log, "10.9.0.2", "damaged!")), 0o600))
		}
		s.Place("1s1", "db", "10.9.0.5") // waits for a leader
		test(s)
	})
}

func TestDamagedServerGivesNoOlderAnswer(t *testing.T) {
	withDamagedServer(t, func(s *lab.Sites) {
		s.Distance("1s3", "1s", 40*time.Millisecond)
		s.Up("1s3")
		s.Consistently(10*time.Second, "during the repair", func() error {
			got := s.Nodes["1s3"].Ask("web.service")
			return lab.Unless(got == "SERVFAIL" || strings.HasSuffix(got, "10.9.0.2"), "got %s, want SERVFAIL or the later address", got)
		})
		s.Expect("after the repair", "1s3", "web.service", "NOERROR 10.9.0.2")
	})
}

func TestDamagedServerAnswersAlone(t *testing.T) {
	withDamagedServer(t, func(s *lab.Sites) {
		s.Down("1s1", "1s2")
		s.Up("1s3")
		s.Eventually(6*time.Second, "without a leader", s.Answers("1s3", "web.service", "NOERROR stale 10.9.0.1"))
		s.Down("1s3")
		s.Up("1s3")
		s.Expect("after a restart", "1s3", "web.service", "NOERROR stale 10.9.0.1")
		s.Up("1s1", "1s2")
		s.Eventually(lab.Recovery, "after the repair", s.Answers("1s3", "web.service", "NOERROR 10.9.0.2"))
	})
}
