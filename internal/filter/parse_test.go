package filter_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"consul.internal/internal/filter"
)

type route struct {
	Path string
	Tags []string
	Meta map[string]string
}

func wantMatch(t *testing.T, expr string, r route, want bool) {
	t.Helper()
	f, err := filter.New[route](expr)
	if err != nil {
		t.Errorf("New(%s) failed: %v", expr, err)
		return
	}
	if got, err := f.Match(r); err != nil || got != want {
		t.Errorf("%s on %+v = %v, %v; want %v", expr, r, got, err, want)
	}
}

// TestValueKeepsSlash compares each value with itself, and with what is left if it is read as a JSON pointer.
func TestValueKeepsSlash(t *testing.T) {
	routeOf := func(s string) route { return route{Path: s, Tags: []string{s}, Meta: map[string]string{s: s}} }
	for value, mangled := range map[string]string{"/api": "api", "/a/b": "a/b", "/a~1b": "a/b", "/a~0b": "a~b", "/é:1": "é:1"} {
		for form, positive := range map[string]bool{
			`Path == %q`: true, `Path==%q`: true, `Path != %q`: false, "Path!=\n\t%q": false,
			`Path matches %q`: true, `Path not matches %q`: false,
			`Path contains %q`: true, `Tags contains %q`: true, `Tags not contains %q`: false,
			`%q in Path`: true, `%q in Tags`: true, `%q in Meta`: true, `%q not in Tags`: false, "%q\tnot\n in\r\nTags": false,
			`not (%q in Tags)`: false, `any Tags as tag { tag == %q }`: true, `all Meta as _, v {%q in v}`: true,
			`"/Path" == %q`: true, `%q in "/Tags"`: true, `"/Tags" not contains %q`: false,
			`Path != "" and %[1]q in Tags and Path == %[1]q`: true, "Path == `\"` or Path == %q": true,
		} {
			expr := fmt.Sprintf(form, value)
			wantMatch(t, expr, routeOf(value), positive)
			wantMatch(t, expr, routeOf(mangled), !positive)
		}
	}
}

func TestOtherLiteralsStay(t *testing.T) {
	r := route{Path: `x == "/a"`, Tags: []string{"/a\tb", "/`", "/", "in"}, Meta: map[string]string{"a/b": "1", "/c": "2"}}
	for _, expr := range []string{
		`"/Meta/a~1b" == 1`, `1 in "/Meta/a~1b"`, `"/Tags" is not empty`, `any "/Tags" as tag { "/tag" == in }`, `Meta["/c"] == 2`,
		`Path == matches or "/Tags" contains in`, `Path == "==" or "/Tags" not contains contains`,
		"Path == `x == \"/a\"`", `"/a\tb" in Tags`, "\"/`\" in Tags", `"/" in Tags`, `"" not in Tags`,
	} {
		wantMatch(t, expr, r, true)
	}
}

func TestTermsKeepSlash(t *testing.T) {
	const expr = `"/staff" in "/list/groups"`
	got := filter.Terms(expr)
	if len(got) != 1 || !slices.Equal(got[0].Path, []string{"list", "groups"}) || *got[0].Value != "/staff" {
		t.Errorf("Terms(%s) = %+v, want the value /staff and the path list.groups", expr, got)
	}
}

func TestErrorPositionAfterSlash(t *testing.T) {
	const expr, want = `Path == "/a" ?`, "1:14 (13)"
	if _, err := filter.New[route](expr); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("New(%s) = %v, want an error at %s", expr, err, want)
	}
}
