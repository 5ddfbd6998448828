//go:build linux

package sizes

import (
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"consul.internal/httpapi/edge"
	"consul.internal/test/aclmatrix"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// A sweepCase is a line of testdata/reads.txt or testdata/writes.txt. The first of these files explains the columns.
type sweepCase struct {
	line     string
	statuses []int
	traits   []string
}

func (c *sweepCase) is(trait string) bool { return slices.Contains(c.traits, trait) }

func readCases(t *testing.T, file string) (cases []*sweepCase) {
	known := strings.Fields("- same local scans offline whole endless id once elects leaves")
	for _, l := range harness.Good(aclmatrix.Read("testdata/"+file, 3))(t) {
		c := &sweepCase{line: l.Cells[0], traits: strings.Fields(l.Cells[2])}
		for status := range strings.SplitSeq(l.Cells[1], ",") {
			c.statuses = append(c.statuses, harness.Good(strconv.Atoi(status))(t))
		}
		if slices.ContainsFunc(c.traits, func(trait string) bool { return !slices.Contains(known, trait) }) {
			t.Fatalf("%s:%d has the traits %q, want some of %q", file, l.Number, c.traits, known)
		}
		cases = append(cases, c)
	}
	return cases
}

// asRequest returns the HTTP request in a line, or false if the line is a command.
func asRequest(line string) (r request, ok bool) {
	r.method, line, _ = strings.Cut(line, " ")
	r.path, r.body, _ = strings.Cut(line, " ")
	return r, strings.HasPrefix(r.path, "/")
}

// commandNames returns the commands that do more than list their subcommands. A test of cmd/consul keeps the page equal to the registry.
func commandNames(t *testing.T) (names []string) {
	page := string(harness.Good(os.ReadFile("../../docs/reference/commands.md"))(t))
	for _, m := range regexp.MustCompile(`(?m)^## \w+ (.+)\n\n.*\n(Usage: .*)$`).FindAllStringSubmatch(page, -1) {
		if !strings.Contains(m[2], "<subcommand>") {
			names = append(names, m[1])
		}
	}
	if len(names) < 100 {
		t.Fatalf("found only the commands %q in the reference", names)
	}
	return names
}

// commandOf returns the longest of names with which a line starts.
func commandOf(names []string, line string) (name string) {
	for _, n := range names {
		if strings.HasPrefix(line+" ", n+" ") && len(n) > len(name) {
			name = n
		}
	}
	return name
}

// TestEverythingHasACase checks that the sweep has a case for each method of each route, and for each command.
func TestEverythingHasACase(t *testing.T) {
	var routes []edge.Route
	lab.Bubble(t, func(t *testing.T) {
		_, server := lab.StartServer(t, "-dev", "-ui", "-hcl", lab.RootedIn)
		routes = server.HTTP.Routes()
	})
	mux, commands, covered := http.NewServeMux(), commandNames(t), map[string]bool{}
	for _, rt := range routes {
		mux.Handle(rt.Path, http.NotFoundHandler())
		for _, method := range rt.Methods {
			covered[method+" "+rt.Path] = false
		}
	}
	for _, name := range commands {
		covered[name] = false
	}
	var lines []string
	for _, c := range slices.Concat(readCases(t, "reads.txt"), readCases(t, "writes.txt")) {
		lines = append(lines, c.line)
	}
	for _, l := range harness.Good(aclmatrix.Read("testdata/not-run.txt", 2))(t) {
		lines = append(lines, l.Cells[0])
	}
	for _, line := range lines {
		name := commandOf(commands, line)
		if r, ok := asRequest(line); ok {
			_, pattern := mux.Handler(harness.Good(http.NewRequestWithContext(t.Context(), r.method, "http://agent"+r.path, nil))(t))
			name = r.method + " " + pattern
		}
		if _, ok := covered[name]; !ok {
			t.Errorf("the case %q has no route or command", line)
		}
		covered[name] = true
	}
	for _, name := range slices.Sorted(maps.Keys(covered)) {
		if !covered[name] {
			t.Errorf("%q has no case; add a line to testdata/reads.txt or testdata/writes.txt", name)
		}
	}
}
