package arch

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// layers lists the top folders from the bottom up. A package imports only from its own layer and
// from those below, except in tests.
var layers = [][]string{
	{"internal"},
	{"model"},
	{"acl", "checks", "steer", "gossip"},
	{"view"},
	{"rpc"},
	{"mesh"},
	{"agent", "lan", "wan", "store", "federation"},
	{"dnsserver", "server"},
	{"httpapi"},
	{"configs"},
	{"daemon"},
	{"cmd"},
	{"test"},
}

// TestLayers checks that no import runs upwards, and that top folders form no cycle.
func TestLayers(t *testing.T) {
	imports := map[string][]string{}
	for _, f := range load(t).files {
		for _, imp := range f.file.Imports {
			if pkg, ours := strings.CutPrefix(strings.Trim(imp.Path.Value, `"`), module+"/"); ours && !f.test {
				imports[f.path] = append(imports[f.path], pkg)
			}
		}
	}
	for _, problem := range checkLayers(imports) {
		t.Error(problem)
	}
}

func TestCheckLayers(t *testing.T) {
	for want, imports := range map[string]map[string][]string{
		"":             {"store/a.go": {"store/state", "lan", "model/kv"}, "lan/a.go": {"wan"}},
		"runs upwards": {"model/kv/a.go": {"acl"}},
		"has no layer": {"store/a.go": {"new/pkg"}},
		"form a cycle": {"store/a.go": {"lan/events"}, "lan/a.go": {"wan"}, "wan/a.go": {"store/state"}},
	} {
		got := strings.Join(checkLayers(imports), "\n")
		if !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("%v: got %q, want %q", imports, got, want)
		}
	}
}

// checkLayers returns the violations in imports, which lists the project's packages that each file imports.
func checkLayers(imports map[string][]string) (problems []string) {
	peers := map[string][]string{} // imports between the top folders of one layer
	for _, file := range slices.Sorted(maps.Keys(imports)) {
		for _, pkg := range imports[file] {
			from, to := topFolder(file), topFolder(pkg)
			switch {
			case layerOf(from) < 0 || layerOf(to) < 0:
				problems = append(problems, fmt.Sprintf("%s imports %s: one of them has no layer; add it to layers", file, pkg))
			case layerOf(to) > layerOf(from):
				problems = append(problems, fmt.Sprintf("%s imports %s: the import runs upwards; move the shared part down", file, pkg))
			case layerOf(to) == layerOf(from) && to != from:
				peers[from] = append(peers[from], to)
				if reaches(peers, to, from, map[string]bool{}) {
					problems = append(problems, fmt.Sprintf("%s imports %s: %s and %s form a cycle", file, pkg, from, to))
				}
			}
		}
	}
	return problems
}

func topFolder(path string) string {
	top, _, _ := strings.Cut(path, "/")
	return top
}

func layerOf(top string) int {
	return slices.IndexFunc(layers, func(layer []string) bool { return slices.Contains(layer, top) })
}

// reaches reports whether a chain of imports leads from one top folder to another.
func reaches(imports map[string][]string, from, to string, seen map[string]bool) bool {
	if from == to || seen[from] {
		return from == to
	}
	seen[from] = true
	return slices.ContainsFunc(imports[from], func(next string) bool { return reaches(imports, next, to, seen) })
}
