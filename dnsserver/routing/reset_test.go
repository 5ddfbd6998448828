package routing

import (
	"os"
	"testing"
	"time"
)

func TestResetIsAskedOnlyAfterACause(t *testing.T) {
	dataDir, now := t.TempDir(), time.Unix(1e9, 0)
	var r resets
	var last time.Time
	for _, step := range []struct {
		name    string
		after   time.Duration
		replies Replies
		frozen  bool
		want    bool
	}{
		{name: "the start", want: true},
		{name: "a cut answer alone", after: time.Second, replies: Replies{Cut: 1}},
		{name: "a failure alone", after: time.Second, replies: Replies{Failed: 2, Cut: 1}},
		{name: "a cut answer after the failure", after: time.Second, replies: Replies{Failed: 2, Cut: 2}, want: true},
		{name: "both again", after: time.Second, replies: Replies{Failed: 4, Cut: 3}},
		{name: "the end of the gap", after: resetGap, replies: Replies{Failed: 4, Cut: 3}, want: true},
		{name: "a freeze within the gap", after: time.Second, replies: Replies{Failed: 4, Cut: 3}, frozen: true, want: true},
		{name: "more cut answers", after: time.Hour, replies: Replies{Failed: 4, Cut: 9}},
	} {
		now, r.answering = now.Add(step.after), r.answering && !step.frozen
		if err := r.ask(dataDir, step.replies, now); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(ResetFile(dataDir))
		if err != nil {
			t.Fatal(err)
		}
		if got := !info.ModTime().Equal(last); got != step.want {
			t.Errorf("after %s, the file was touched: %t, want %t", step.name, got, step.want)
		}
		last = info.ModTime()
	}
}
