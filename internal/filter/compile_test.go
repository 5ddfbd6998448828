package filter

import (
	"context"
	"errors"
	"strings"
	"testing"

	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
)

type item struct {
	Name string
	Tags []string
	Meta map[string]string
	Free map[string]any
	Rest []item
}

func TestScanEndsWithItsRequest(t *testing.T) {
	for expr, items := range map[string][]item{
		`Name == b`:                     make([]item, 10_000),
		`Name matches ".{0,1000}error"`: {{Name: strings.Repeat("a", 100_000)}},
		`any Tags as a { b in Tags }`:   {{Tags: make([]string, 1000)}},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		f, err := Compile[item](ctx, expr)
		if err != nil {
			t.Fatal(err)
		}
		var inner error
		_, err = cpu.Scan(ctx, 0, func(turn *cpu.Turn) (kept []item, _ error) {
			cancel()
			kept, inner = Slice(turn, f, items)
			return kept, inner
		})
		if inner == nil || !errors.Is(err, context.Canceled) || errors.Is(err, fault.Invalid) {
			t.Errorf("with %s and a canceled request, Slice = %v and Scan = %v; want that cause", expr, inner, err)
		}
	}
}

func TestLongTextsMatch(t *testing.T) {
	long := strings.Repeat("é", 50_000)
	for text, want := range map[string]bool{long + "error": true, long + "errors": false, long: false} {
		f, _ := New[item](`Name matches "^é+error$"`)
		if got, err := f.Match(item{Name: text}); got != want || err != nil {
			t.Errorf("Match(...%s) = %v, %v; want %v", text[len(text)-8:], got, err, want)
		}
	}
}

func TestWorkInsideComparisonsCounts(t *testing.T) {
	for inner, length := range map[string]int{`x in Tags`: 0, `x in Name`: 64 << 10, `Name matches "^b"`: 4 << 10} {
		v := item{Name: strings.Repeat("a", length), Tags: make([]string, 300)}
		f, err := New[item]("any Tags as a { any Tags as b { " + inner + " } }")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Match(v); err == nil || !strings.Contains(err.Error(), "nest fewer") {
			t.Errorf("Match with %s inside two quantifiers = %v, want an error about the work", inner, err)
		}
	}
}

func TestLimits(t *testing.T) {
	r := strings.Repeat
	for _, tt := range []struct{ name, expr, want string }{
		{"deepest", r("(", 16) + "Name == `" + r("(", 100) + "`" + r(")", 16) + r(" or (Name == 1)", 100), ""},
		{"too deep", `Name == "\\" or ` + r("(", 17), "nested deeper than 16"},
		{"deep quantifiers", r("any Tags as b {", 17), "nested deeper than 16"},
		{"most operators", r("not ", 1024) + r("Name==a or ", 512) + r("Name==a and ", 512) + "Name==a", ""},
		{"too many operators", r("not ", 1025) + r("Name==a or ", 512) + r("Name==a and ", 512) + "Name==a", "more than 2048"},
		{"patterns share a limit", r(`Name matches "a{1000}" or `, 40) + "Name==a", "regular expression"},
		{"unquoted pattern", `Name matches a["` + r("a{1000}", 40) + `"]`, "regular expression"},
		{"a value that is no pattern", `matches in Tags or Name == "` + r("a{1000}", 40) + `"`, ""},
	} {
		_, compiled := Compile[item](t.Context(), tt.expr)
		for _, err := range []error{CheckLimits(tt.expr), compiled} {
			if (err == nil) != (tt.want == "") || (err != nil && (!errors.Is(err, fault.Invalid) || !strings.Contains(err.Error(), tt.want))) {
				t.Errorf("%s: error %v, want %q", tt.name, err, tt.want)
			}
		}
		if _, err := New[item](tt.expr); err != nil && !strings.Contains(tt.name, "deep") {
			t.Errorf("%s: New = %v, but a stored expression must load", tt.name, err)
		}
	}
	if err := CheckLimits(strings.Fields(r("(((a==1))) ", 7000))...); err == nil || !strings.Contains(err.Error(), "together") {
		t.Errorf("CheckLimits of 70 kB in all = %v, want an error", err)
	}
	if err := CheckLimits("Name ==", ""); err != nil {
		t.Errorf("CheckLimits reports a syntax error: %v", err)
	}
}
