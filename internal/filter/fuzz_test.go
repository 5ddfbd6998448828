package filter

import (
	"context"
	"errors"
	"runtime/metrics"
	"strings"
	"testing"

	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
)

// allocated returns the bytes that the process has allocated so far.
func allocated() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// FuzzRequest checks that the filter of a request takes bounded memory and work. The expression is head, n times unit, and tail,
// so that short inputs reach the limits. The request has ended, so the evaluation must stop at its first pause.
func FuzzRequest(f *testing.F) {
	f.Add(`Rest.Name == critical`, ``, ``, uint16(0))
	f.Add(`any Meta as k, v { k == "a" and v != "b" }`, ``, ``, uint16(0))
	f.Add(`"/Free/list/0" == 1`, ` or 2 in Free.list`, ``, uint16(1000))
	f.Add(``, `not `, `Tags is empty`, uint16(2048))
	f.Add(``, `(`, `Name is nil`, uint16(300))
	f.Add(`Name matches a["`, `a{1000}`, `"]`, uint16(3000))
	f.Add(`Name matches "`, `.{0,1000}`, `b"`, uint16(15))
	f.Add(`Name matches "`, `(a?)`, `b"`, uint16(8000))
	f.Add(`Name matches "`, `(a?)`, `b"`, uint16(600))
	f.Add("Name == a", " or Name matches `^\\pL{900}$`", ``, uint16(20))
	f.Add("Name matches `(?i)", `[b-\x{1e900}]`, "`", uint16(2000))
	f.Add(`any Tags as a { any Tags as b { any Rest as c { x in Tags`, ` or x in Name`, ` } } }`, uint16(100))
	f.Add(`any Tags as a { any Tags as b { "`, `9`, `" in Free.list } }`, uint16(30_000))

	v := item{
		Name: strings.Repeat("a", 4<<10), Tags: make([]string, 200), Meta: map[string]string{"a": "b", "": "c"},
		Free: map[string]any{"list": []any{1.5, true, nil, "a", int64(3)}, "map": map[string]any{"a": nil}},
	}
	v.Rest = []item{v, {}}
	ended, cancel := context.WithCancel(f.Context())
	cancel()

	f.Fuzz(func(t *testing.T, head, unit, tail string, n uint16) {
		const mostMemory = 96 << 20 // including garbage
		const mostVisits = 1 << 16  // a few times those between two pauses
		expr := head + strings.Repeat(unit, min(int(n), maxLength/max(len(unit), 1))) + tail
		before := allocated()
		defer func() {
			if used := allocated() - before; used > mostMemory {
				t.Errorf("%d bytes of filter have allocated %d MiB", len(expr), used>>20)
			}
		}()
		flt, err := Compile[item](t.Context(), expr)
		if err != nil && !errors.Is(err, fault.Invalid) {
			t.Fatalf("Compile = %v, want an error of kind Invalid", err)
		}
		if flt == nil {
			return
		}
		_ = flt.Check() // compiles all patterns; a type mismatch is an ordinary error
		visits := int64(0)
		_, _ = cpu.Scan(ended, 0, func(turn *cpu.Turn) (bool, error) {
			e := flt.begin(turn, v)
			defer func() { visits = e.visits }()
			return flt.root(e)
		})
		if visits > mostVisits {
			t.Errorf("the evaluation has made %d visits after its request had ended", visits)
		}
	})
}
