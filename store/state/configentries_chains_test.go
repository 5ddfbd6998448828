package state

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"consul.internal/model/configentry"
)

func redirect(from, to string) *configentry.Entry {
	e := &configentry.Entry{Kind: configentry.KindServiceResolver, Name: from}
	e.Body.ServiceResolver = &configentry.ServiceResolver{Redirect: &configentry.Redirect{Service: to}}
	return e
}

func (f *fixture) putCopied(t *testing.T, e *configentry.Entry) {
	t.Helper()
	_, err := f.do(func(tx *Txn) error {
		_, err := ConfigWriter{tx}.Put(e, nil, true)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// countingSet counts the entries that are read.
type countingSet struct {
	configentry.IndexedSet
	reads int
}

func (c *countingSet) Get(kind, name string) *configentry.Entry {
	c.reads++
	return c.IndexedSet.Get(kind, name)
}

func TestWriteChecksOnlyItsOwnChains(t *testing.T) {
	s := newFixture(t)
	for i := range 1000 {
		s.putCopied(t, redirect(fmt.Sprint("from-", i), fmt.Sprint("to-", i)))
	}
	set := &countingSet{IndexedSet: s.ConfigEntries().Set().(configentry.IndexedSet)}
	e := redirect("to-7", "elsewhere")
	_, err := configentry.AdmitNesting(set, e.Kind, e.Name, e, func(string) bool { return true })
	if err != nil || configentry.Check(set, e.Kind, e.Name) != nil || set.reads > 200 {
		t.Errorf("the checks of one resolver among 1,000 read %d entries, want at most 200; error %v", set.reads, err)
	}
}

// TestIndexChangesNoVerdict compares the checks with those that walk all chains, because servers of all releases must agree.
func TestIndexChangesNoVerdict(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	name := func() string { return fmt.Sprintf("%c%d", "sssS"[random.IntN(4)], random.IntN(14)) }
	s, refused := newFixture(t), 0
	for i := range 1500 {
		e := redirect(name(), name())
		switch random.IntN(8) {
		case 0:
			e.Kind, e.Body = configentry.KindServiceSplitter, configentry.Body{ServiceSplitter: &configentry.ServiceSplitter{
				Splits: []configentry.Split{{Weight: 50, Service: name()}, {Weight: 50, Service: name()}},
			}}
			e.Active = true
		case 1:
			e.Kind, e.Body = configentry.KindServiceRouter, configentry.Body{ServiceRouter: &configentry.ServiceRouter{
				Routes: []configentry.Route{{Destination: &configentry.RouteDestination{Service: name()}}, {}},
			}}
		}
		verdicts := func(set configentry.Set) string {
			warnings, err := configentry.AdmitNesting(set, e.Kind, e.Name, e, func(string) bool { return true })
			return fmt.Sprint(warnings, err, configentry.Check(set, e.Kind, e.Name))
		}
		set := s.ConfigEntries().Set()
		got, want := verdicts(set), verdicts(struct{ configentry.Set }{set})
		if got != want {
			t.Fatalf("write %d, of %s %s: got %s, want %s", i, e.Kind, e.Name, got, want)
		}
		if want != "[] <nil> <nil>" {
			refused++
		}
		if s.putCopied(t, e); i%50 == 49 {
			s = newFixture(t)
		}
	}
	if refused < 100 {
		t.Errorf("only %d writes were refused, so the test compares too little", refused)
	}
}
