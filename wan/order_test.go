package wan

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// estimated returns the own datacenter, and "a", "b" and so on with the given milliseconds. 0 is unknown.
func estimated(milliseconds ...time.Duration) []Datacenter {
	all := []Datacenter{{Name: "own"}}
	for i, ms := range milliseconds {
		all = append(all, Datacenter{Name: string(rune('a' + i)), RTT: ms * time.Millisecond})
	}
	return all
}

func TestReorder(t *testing.T) {
	for name, c := range map[string]struct {
		former  string
		present []Datacenter
		want    string
	}{
		"the first order follows the estimates": {"", estimated(12, 10, 0, 11), "b d a"},
		"near estimates cross":                  {"a b", estimated(14, 10), "a b"},
		"far estimates cross":                   {"a b", estimated(700, 660), "a b"},
		"a route has grown":                     {"a b c", estimated(80, 20, 22), "b c a"},
		"a new datacenter":                      {"a b", estimated(10, 50, 30), "a c b"},
		"a new leader without estimates":        {"b c a", estimated(0), "b c a"},
		"an unknown one keeps its place":        {"b c a", estimated(10, 0, 90), "b a c"},
	} {
		if got := strings.Join(Reorder(strings.Fields(c.former), c.present), " "); got != c.want {
			t.Errorf("%s: Reorder(%q, %v) = %q, want %q", name, c.former, c.present, got, c.want)
		}
	}
}

func TestOrderStaysStill(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		var former []string
		for _, i := range r.Perm(6) {
			former = append(former, string(rune('a'+i)))
		}
		ms := func() time.Duration { return time.Duration(r.IntN(40)) }
		present := estimated(ms(), ms(), ms(), ms(), ms(), ms(), ms())
		order := Reorder(former, present)
		if again := Reorder(order, present); !slices.Equal(again, order) {
			t.Fatalf("with the estimates %v, the order %v becomes %v and then %v", present, former, order, again)
		}
	}
}

func TestInOrder(t *testing.T) {
	got := InOrder([]string{"own", "z", "a", "y", "b"}, []string{"b", "gone", "own", "a"})
	if want := []string{"own", "b", "a", "z", "y"}; !slices.Equal(got, want) {
		t.Errorf("InOrder = %v, want %v", got, want)
	}
}
