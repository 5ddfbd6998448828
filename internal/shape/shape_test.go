package shape

import (
	"errors"
	"strings"
	"testing"

	"consul.internal/internal/fault"
)

func TestLimits(t *testing.T) {
	r := strings.Repeat
	json := func(text string) error { return JSON([]byte(text)) }
	document := func(text string) error { return Document([]byte(text)) }
	for _, tt := range []struct {
		name string
		err  error
		want string // "" if the input passes
	}{
		{"deepest JSON", json(r("[", 64)), ""},
		{"too deep", json(r("[", 65)), "nested deeper than 64"},
		{"brackets in a string", json(`["\"` + r("[,", 100_000) + `"]`), ""},
		{"brackets after a backslash", json(`["\\",` + r("[", 100)), "nested deeper"},
		{"data after the document", json(`{}` + r("[", 100)), ""},
		{"empty objects", json(`[` + r("{},", 7000) + `{}]`), "too many items"},
		{"nulls for objects", json(`[` + r(" null,", 7000) + `null]`), "too many items"},
		{"null fields", json(`{` + r(`"a": null,`, 20_000) + `"a":null}`), ""},
		{"objects with content", json(`[` + r(`{"Name":"service-1234","Action":"allow"},`, 9000) + `{}]`), ""},
		{"padding", json(`[` + r("0,", 66_000) + r(" ", 8<<20) + `0]`), "at most 65536"},
		{"HCL", document(r("a = 1\n", 8192)), ""},
		{"long HCL", document(r("a = 1\n", 8193)), "at most 32768"},
		{"JSON in a form", document("\ufeff {" + r(`"a":{},`, 9000)), "too many items"},
		{"rules", Rules(r("service \"web-1\" { policy = \"read\" }\n", 13_000)), ""},
		{"empty lines as rules", Rules(r("\n", 200_000)), "at most 196608"},
		{"parameters", Parameters(r("a&", 2047) + "a"), ""},
		{"too many parameters", Parameters(r("a&", 2048) + "a"), "at most 2048"},
		{"names in a pattern", Regexp("^(" + r("service-1234|", 2000) + "a)$"), ""},
		{"invalid pattern", Regexp("a{1}("), ""},
		{"Unicode classes", Regexp(r(`\pL`, 65)), "regular expression"},
		{"a repeated Unicode class", Regexp(r(`\pL{900}`, 2)), "regular expression"},
		{"wide ranges", Regexp(r(`[b-\x{1e900}]`, 65)), ""},
		{"wide ranges without case", Regexp("(?si)" + r(`[b-\x{1e900}]`, 65)), "regular expression"},
		{"capturing groups", Regexp(r("(a?)", 1000)), "regular expression"},
		{"other groups", Regexp(r("(?:a?)", 1000)), ""},
		{"checks", Checks(1000, strings.Fields(r("traefik.enable=true ", 100)), "web"), ""},
		{"checks with a long tag", Checks(1000, []string{r("t", 5000)}), "fewer tags or checks"},
	} {
		if (tt.want == "" && tt.err != nil) || (tt.want != "" && (!errors.Is(tt.err, fault.Invalid) || !strings.Contains(tt.err.Error(), tt.want))) {
			t.Errorf("%s: error %v, want %q", tt.name, tt.err, tt.want)
		}
	}
}
