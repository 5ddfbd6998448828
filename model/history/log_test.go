package history

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/model/query"
)

func TestDescribe(t *testing.T) {
	free, held := &kv.Entry{Key: "k", Value: []byte("secret")}, &kv.Entry{Key: "k", Session: "s"}
	for _, tt := range []struct {
		before, after any
		want          string // "" if it is not kept
	}{
		{nil, free, Created}, {free, free, Changed}, {free, held, Locked}, {held, held, Changed}, {held, free, Unlocked}, {held, nil, Deleted},
		{nil, nil, ""},
		{nil, &acl.Token{SecretID: "secret"}, Created},
		{nil, &query.Query{ID: "secret"}, ""},
		{&catalog.Check{Status: catalog.Warning}, &catalog.Check{Status: catalog.Warning, Output: "new"}, ""},
	} {
		c, kept := describe(tt.before, tt.after)
		if kept != (tt.want != "") || kept && (c.Verb != tt.want || strings.Contains(fmt.Sprint(c), "secret")) {
			t.Errorf("%v to %v: %+v, kept %t", tt.before, tt.after, c, kept)
		}
	}
}

// TestBounded checks that a flood of keys is bounded, and displaces no check.
func TestBounded(t *testing.T) {
	start := time.Unix(6000, 0)
	now := start
	l := New(func() time.Time { return now })
	check := &catalog.Check{Node: "n", CheckID: "c", Status: catalog.Critical}
	l.Record(1, nil, check)
	key := &kv.Entry{Key: strings.Repeat("k", 1000)}
	for i := range uint64(3 * maxMarks) {
		now = now.Add(time.Second)
		l.Record(i+2, nil, key)
	}
	all := func(*Change) bool { return true }
	if list, since := l.List(Key, 1<<20, all); len(list) > queueBytes/1000 ||
		!since.Equal(list[len(list)-1].At.Add(-time.Second)) || len(l.seconds) > maxMarks {
		t.Errorf("%d keys since %s, %d marks", len(list), since, len(l.seconds))
	}
	if list, since := l.List(Check, 5, all); len(list) != 1 || !since.Equal(start) || l.FailingSince(check) != (Moment{At: start}) {
		t.Errorf("%d checks since %s", len(list), since)
	}
	if recent, old := l.When(3*maxMarks), l.When(100); !recent.At.Equal(now.Add(-time.Second)) || !old.At.Equal(start.Add(time.Minute)) {
		t.Errorf("times %v and %v", recent, old)
	}
	l.Record(1<<20, check, nil)
	if len(l.failing) != 0 {
		t.Error("a deleted check is still failing")
	}
}
