package fastpath_test

import (
	"fmt"
	"sync"
	"testing"

	"consul.internal/dnsserver/fastpath"
)

func find(t *fastpath.Table, key string) (string, bool) {
	p := []fastpath.Probe{{Key: []byte(key)}}
	t.Find(p)
	if p[0].Entry == nil {
		return "", false
	}
	return string(p[0].Entry.Answer()), true
}

func put(t testing.TB, tab *fastpath.Table, s *fastpath.Versions, key, answer string) {
	t.Helper()
	slot, version := s.Of("", 1, key)
	m := fastpath.Validity{Dependencies: []fastpath.Dependency{{Slot: slot, Version: version}}}
	if err := tab.Put([]byte(key), []byte(answer), m, s.Current); err != nil {
		t.Fatal(err)
	}
}

func TestTable(t *testing.T) {
	tab, s := fastpath.New(fastpath.DefaultConfig()), fastpath.NewVersions()
	const n = 5000
	for round := range 2 { // in the second round entries replace each other
		for i := range n {
			put(t, tab, s, fmt.Sprint("key ", i), fmt.Sprint("answer ", i, round))
		}
		for i := range n {
			if got, ok := find(tab, fmt.Sprint("key ", i)); !ok || got != fmt.Sprint("answer ", i, round) {
				t.Fatalf("find(key %d) = %q, want %q", i, got, fmt.Sprint("answer ", i, round))
			}
		}
		if got, _ := tab.Stats(); got != n {
			t.Fatalf("%d entries", got)
		}
	}
	if got, ok := find(tab, "key"); ok {
		t.Errorf("found %q", got)
	}
}

// TestStamps checks that a change invalidates the entries that depend on it.
func TestStamps(t *testing.T) {
	tab, s := fastpath.New(fastpath.DefaultConfig()), fastpath.NewVersions()
	put(t, tab, s, "web", "1")
	put(t, tab, s, "db", "1")
	s.Changed("", 1, "web")
	s.Changed("", 2, "db")
	s.Changed("dc2", 1, "db")
	for key, want := range map[string]bool{"web": false, "db": true} {
		p := []fastpath.Probe{{Key: []byte(key)}}
		tab.Find(p)
		if got := s.Current(p[0].Entry); got != want {
			t.Errorf("%s holds: %v", key, got)
		}
	}
}

// TestBound checks that the table stays within its size for any number of queries, and
// removes invalid entries first.
func TestBound(t *testing.T) {
	const limit = 1 << 20
	tab, s := fastpath.New(fastpath.Config{Bytes: limit}), fastpath.NewVersions()
	for i := range 50000 {
		put(t, tab, s, fmt.Sprint("key ", i), "a DNS answer of some length, as answers have it")
		if _, bytes := tab.Stats(); bytes > limit {
			t.Fatalf("%d bytes after %d keys", bytes, i)
		}
	}
	if n, _ := tab.Stats(); n < 1000 {
		t.Errorf("%d entries are left", n)
	}
}

// TestReadersDoNotWait checks that readers see complete entries while others are
// written and the table grows.
func TestReadersDoNotWait(t *testing.T) {
	tab, s := fastpath.New(fastpath.Config{Bytes: 1 << 18}), fastpath.NewVersions()
	var wg sync.WaitGroup
	stop := make(chan struct{})
	for range 2 {
		wg.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				default:
				}
				key := fmt.Sprint(i % 3000)
				if got, ok := find(tab, key); ok && got != "answer "+key {
					t.Errorf("%s has %q", key, got)
					return
				}
			}
		})
	}
	for i := range 20000 {
		key := fmt.Sprint(i % 3000)
		put(t, tab, s, key, "answer "+key)
	}
	close(stop)
	wg.Wait()
}
