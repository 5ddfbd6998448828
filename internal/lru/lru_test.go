package lru

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestCache(t *testing.T) {
	c := New[int](100)
	want := func(after, keys string, size int) {
		t.Helper()
		if got := strings.Join(slices.Sorted(maps.Keys(maps.Collect(c.All()))), ""); got != keys || c.Size() != size {
			t.Fatalf("after %s, the cache has %q with %d bytes, want %q with %d", after, got, c.Size(), keys, size)
		}
	}
	shared := Cost{Own: 10, Group: "g", Shared: 60}
	for n, key := range []string{"a", "b", "c", "c"} {
		if c.Put(key, n+1, shared) {
			t.Errorf("Put(%q) reports an eviction", key)
		}
	}
	want("three members of a group", "abc", 90)
	c.Get("a")
	c.Peek("b")
	if !c.Put("d", 5, Cost{Own: 20}) {
		t.Error("Put beyond the budget reports no eviction")
	}
	want("a use of the oldest value", "acd", 100)
	c.Delete("a")
	if got := c.OfGroup("g"); got != 1 {
		t.Errorf("OfGroup = %d, want the first member, 1", got)
	}
	c.Delete("c")
	want("the last member of the group", "d", 20)
	c.Put("e", 6, Cost{Own: 500})
	want("a value above the budget", "e", 500)
}
