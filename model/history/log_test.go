package history

import (
	"strings"
	"testing"
	"time"

	"consul.internal/model/catalog"
)

// TestBounded checks that a flood of keys is bounded, and displaces no check.
func TestBounded(t *testing.T) {
	start := time.Unix(6000, 0)
	now := start
	l := New(func() time.Time { return now })
	check := &catalog.Check{Node: "n", CheckID: "c", Status: catalog.Critical}
	l.Record(1, Change{Kind: Check, Verb: Created, Node: "n", ID: "c", To: catalog.Critical, Entry: 1}, true)
	key := Change{Kind: Key, Verb: Created, Name: strings.Repeat("k", 1000)}
	for i := range uint64(3 * maxMarks) {
		now = now.Add(time.Second)
		l.Record(i+2, key, true)
	}
	all := func(*Change) bool { return true }
	if list, since := l.List(Key, 1<<20, all); len(list) > queueBytes(keyQueue)/1000 ||
		!since.Equal(list[len(list)-1].At.Add(-time.Second)) || len(l.seconds) > maxMarks {
		t.Errorf("%d keys since %s, %d marks", len(list), since, len(l.seconds))
	}
	if list, since := l.List(Check, 5, all); len(list) != 1 || !since.Equal(start) || l.FailingSince(check) != (Moment{At: start}) {
		t.Errorf("%d checks since %s", len(list), since)
	}
	if recent, old := l.When(3*maxMarks), l.When(100); !recent.At.Equal(now.Add(-time.Second)) || !old.At.Equal(start.Add(time.Minute)) {
		t.Errorf("times %v and %v", recent, old)
	}
	l.Record(1<<20, Change{Kind: Check, Verb: Deleted, Node: "n", ID: "c", From: catalog.Critical, Entry: 1 << 20}, true)
	if len(l.unusual) != 0 {
		t.Error("a deleted check is still failing")
	}
}
