package filter_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"consul.internal/internal/fault"
	"consul.internal/internal/filter"
	"consul.internal/model/catalog"
)

func sample() *catalog.Instance {
	return &catalog.Instance{
		Node: &catalog.Node{Name: "n1", Meta: map[string]string{"os": "linux", "a-b": `q"\/`}},
		Service: &catalog.Service{
			Name: "web", Port: 81, Tags: []string{"a", "v1"},
			TaggedAddresses: map[string]catalog.ServiceAddress{"lan": {Address: "10.0.0.1", Port: 9}},
		},
		Checks: []*catalog.Check{{CheckID: "c1", Status: catalog.Passing}, {CheckID: "c2", Status: catalog.Critical}},
	}
}

func TestMatch(t *testing.T) {
	for _, tt := range []struct {
		expr string
		want bool
	}{
		{`Service.Port == 81`, true},
		{`Service.Port != 81`, false},
		{`Node.Node == n1`, true},
		{`Node.Meta.os == linux`, true},
		{`Node.Meta["a-b"] == "q\x22\\\x2f"`, true},
		{`Node.Meta.none == linux`, false},
		{`Node.Meta.none != linux`, true},
		{`"os" in Node.Meta`, true},
		{`"rack" not in Node.Meta`, true},
		{`a in Service.Tags`, true},
		{`Service.Tags contains "b"`, false},
		{`Service.Tags is empty`, false},
		{`Service.Service matches "^w.b$"`, true},
		{`Service.Service not matches "^w.b$"`, false},
		{`Checks.Status == critical`, true},
		{`Checks.Status == warning`, false},
		{`Checks.Status != passing`, true}, // true if one element differs
		{`Checks.Status == critical and Checks.CheckID == c1`, true},
		{`any Checks as c { c.Status == critical and c.CheckID == c1 }`, false},
		{`all Checks as _, c { c.Status == passing or c.CheckID == c2 }`, true},
		{`Service.TaggedAddresses.lan.Port == 9`, true},
		{`Service.TaggedAddresses.wan.Address == "1.2.3.4"`, false},
		{`Service.TaggedAddresses.wan.Address != "1.2.3.4"`, true},
		{`Service.TaggedAddresses.wan.Address == "1.2.3.4" or Service.Port == 81`, true},
		{`not Service.TaggedAddresses.wan.Port == 9 and Service.TaggedAddresses.lan.Port == 9`, true},
		{`Service.Proxy.DestinationServiceID == web`, false},
		{`Service.Proxy.DestinationServiceID != web`, true},
		{`Service.Proxy.DestinationServiceID matches "^w"`, false},
		{`Service.Proxy.Upstreams.DestinationName == web`, false},
		{`Service.Proxy.Config.a.b == web`, false},
		{`Service.Locality.Region == r1`, false},
		{`Service.Locality.Region != r1`, true},
		{`Service.Locality.Region is empty`, true},
		{`Service.Proxy.Upstreams is empty`, true},
		{`any Service.Proxy.Upstreams as u { u.DestinationName == web }`, false},
		{`all Service.Proxy.Upstreams as _, u { u.DestinationName == web }`, true},
		{`Service.PeerName == "" and Node.Partition is empty and Checks.PeerName != a`, true},
		{`Service.Port == 81 or Service.Tags == a`, true}, // the comparison that would fail is not reached
		{`not in Service.Tags`, false},                    // no word is reserved
		{`not (Service.Port == 80) and (Node.Node == n2 or Node.Node == n1)`, true},
	} {
		f, err := filter.New[*catalog.Instance](tt.expr)
		if err != nil {
			t.Errorf("New(%s) failed: %v", tt.expr, err)
			continue
		}
		got, err := f.Match(sample())
		if err != nil || got != tt.want {
			t.Errorf("%s = %v, %v; want %v", tt.expr, got, err, tt.want)
		}
	}
}

// TestManyTerms checks filters with hundreds of terms, as programs generate them.
func TestManyTerms(t *testing.T) {
	terms := func(op string, term func(i int) string) string {
		var all []string
		for i := range 50 {
			all = append(all, term(i))
		}
		return strings.Join(all, op)
	}
	var ids []string
	for i := range 800 {
		ids = append(ids, fmt.Sprintf(`Service.Service == "web-%08d"`, i))
	}
	port := func(i int) string { return fmt.Sprintf("Service.Port != %d", i) }
	status := func(i int) string { return fmt.Sprintf("Checks.CheckID != c%d", i) }
	for _, expr := range []string{
		strings.Join(append(ids, "Service.Service == web"), " or "),
		terms(" and ", port), terms(" or ", port), terms(" and ", status), terms(" or ", status),
		"(" + terms(" or ", port) + ") and (" + terms(" or ", status) + ") and not (" + terms(" or ", func(i int) string {
			return fmt.Sprintf("Service.Port == %d", i)
		}) + ")",
	} {
		f, err := filter.New[*catalog.Instance](expr)
		if err != nil {
			t.Errorf("New(%.60s...) failed: %v", expr, err)
			continue
		}
		if ok, err := f.Match(sample()); err != nil || !ok {
			t.Errorf("Match with %.60s... = %v, %v; want true", expr, ok, err)
		}
	}
}

func TestInvalid(t *testing.T) {
	for expr, want := range map[string]string{
		`zz`:                           "no match found",
		`Nope == 1`:                    `Selector "Nope" is not valid`,
		`Service.Port.x == 1`:          `Selector "Service.Port.x" is not valid`,
		`Node.Node == n1 or Bad == 1`:  `Selector "Bad" is not valid`,
		`any Service as s { s == 1 }`:  `Selector "Service" is not valid`,
		`any Checks as c { c.X == 1 }`: `Selector "c.X" is not valid`,
		strings.Repeat("(", 33<<10):    "longer than",
		`Service.Port == "`:            "Unterminated string literal",
	} {
		_, err := filter.New[*catalog.Instance](expr)
		if err == nil || !strings.Contains(err.Error(), want) || !errors.Is(err, fault.Invalid) {
			t.Errorf("%.40s: error %v, want %q of kind invalid", expr, err, want)
		}
	}
}

func TestSlice(t *testing.T) {
	items := []*catalog.Check{{CheckID: "a"}, {CheckID: "b"}}
	all, err := filter.Slice(nil, nil, items)
	if err != nil || len(all) != 2 {
		t.Errorf("nil filter: %v %v", all, err)
	}
	f, err := filter.New[*catalog.Check](`CheckID == b`)
	if err != nil {
		t.Fatal(err)
	}
	kept, err := filter.Slice(nil, f, items)
	if err != nil || len(kept) != 1 || kept[0].CheckID != "b" || items[0].CheckID != "a" {
		t.Errorf("kept %v, %v", kept, err)
	}
}

func TestDeepBrackets(t *testing.T) {
	for _, level := range [][2]string{
		{"(", ")"}, {"not (not ", ")"}, {"(", " and Service.Port == 81)"}, {"Service.Port == 1 or (", ")"}, {"any Checks as c { ", " }"},
	} {
		for _, depth := range []int{6, 16, 200} { // a parser that backtracks over brackets would never finish the last
			open := strings.Repeat(level[0], depth) + "Checks.Status == critical"
			f, err := filter.New[*catalog.Instance](open + strings.Repeat(level[1], depth))
			if err != nil {
				t.Fatalf("New with %d levels of %q failed: %v", depth, level, err)
			}
			if ok, err := f.Match(sample()); !ok || err != nil {
				t.Errorf("Match with %d levels of %q = %v, %v; want true", depth, level, ok, err)
			}
			if _, err := filter.New[*catalog.Instance](open); err == nil {
				t.Errorf("New accepts %d unclosed levels of %q", depth, level)
			}
		}
	}
}

func TestNestedQuantifiersEnd(t *testing.T) {
	expr := strings.Repeat("any Tags as t { ", 16) + "t == none" + strings.Repeat(" }", 16)
	f, err := filter.New[route](expr)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.Match(route{Tags: make([]string, 10)}); err == nil || !strings.Contains(err.Error(), "nest fewer") {
		t.Errorf("Match over 10^16 combinations = %v, want an error about the nesting", err)
	}
}

func TestCheck(t *testing.T) {
	for expr, want := range map[string]string{
		`Service.Tags == primary`:                        `write "primary" in Service.Tags`,
		`Service.Tags not matches "^a"`:                  `any Service.Tags as item { item matches "^a" }`,
		`Checks.ServiceTags != a`:                        "a list",
		`Node.Meta == a`:                                 "Node.Meta.NAME",
		`Service.Locality matches a`:                     "an object",
		`Service.Port == http`:                           "a whole number",
		`8 in Service.Port`:                              "use == or !=",
		`Service.Port is empty`:                          "use == or !=",
		`Service.Connect.Native == yes`:                  "true or false",
		`Node.Node is nil`:                               "is empty",
		`a in Checks`:                                    "an object",
		`Node.Node matches "("`:                          "missing closing )",
		`Service.Proxy.Config.a matches "("`:             "missing closing )",
		`any Checks as i, c { i == first }`:              "a whole number",
		`any Checks as c, c { c.Status == a }`:           "two names",
		`Service.Port == 80 and not Service.Tags == a`:   "Service.Tags == a",
		`a in Service.Tags and Node.Meta.none == 1`:      "",
		`Service.Proxy.Config.a == 1`:                    "",
		`any Service.Tags as tag { tag matches "^a" }`:   "",
		`Service.Locality is nil or Checks is not empty`: "",
	} {
		f, err := filter.New[*catalog.Instance](expr)
		if err != nil {
			t.Errorf("New(%s) failed, so a stored expression would too: %v", expr, err)
			continue
		}
		_, _ = f.Match(sample()) // must not panic
		if err := f.Check(); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("Check of %s = %v, want %q", expr, err, want)
		}
	}
}
