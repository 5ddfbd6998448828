package checks

import (
	"strings"
	"testing"
)

func TestTail(t *testing.T) {
	for _, n := range []int{1, 2, 3, 7, 64, 100, 1000} {
		w := newTail(64)
		in := strings.Repeat("0123456789abcdef", 20)
		for rest := in; rest != ""; {
			k := min(n, len(rest))
			if got, err := w.Write([]byte(rest[:k])); got != k || err != nil {
				t.Fatal(got, err)
			}
			rest = rest[k:]
		}
		s := w.String()
		if len(s) != 64 || !strings.HasPrefix(s, "Captured 64 of 320 bytes\n...\n") || !strings.HasSuffix(in, s[len("Captured 64 of 320 bytes\n...\n"):]) {
			t.Errorf("in pieces of %d: %q", n, s)
		}
	}
}

func FuzzClean(f *testing.F) {
	f.Add("abc\xffdef", 4)
	f.Add(strings.Repeat("ä", 10), 7)
	f.Fuzz(func(t *testing.T, s string, size int) {
		if size < 0 || size > 1<<16 {
			return
		}
		out := Clean(s, size)
		if len(out) > size || !strings.HasPrefix(strings.ToValidUTF8(s, "\uFFFD"), strings.TrimSuffix(out, "\uFFFD")) {
			t.Errorf("Clean(%q, %d) = %q", s, size, out)
		}
		if out != strings.ToValidUTF8(out, "") {
			t.Errorf("Clean(%q, %d) = %q is not UTF-8", s, size, out)
		}
	})
}
