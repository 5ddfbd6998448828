package main

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

func TestTouched(t *testing.T) {
	byFile := map[string][]string{"a_test.go": {"TestA"}, "b_test.go": {"TestB"}}
	for changed, want := range map[string]string{
		"store/a_test.go":            "a_test.go",
		"store/store.go":             "a_test.go b_test.go",
		"store/helpers_test.go":      "a_test.go b_test.go",
		"store/testdata/x/1.json":    "a_test.go b_test.go",
		"store/state/a_test.go":      "",
		"storeroom/a_test.go README": "",
	} {
		got := strings.Join(slices.Sorted(maps.Keys(touched("store", byFile, strings.Fields(changed)))), " ")
		if got != want {
			t.Errorf("a change of %s touches %q, want %q", changed, got, want)
		}
	}
}

func TestResults(t *testing.T) {
	for _, c := range []struct {
		name, script, want string
		fails              bool
	}{
		{"passes", `echo "--- PASS: TestA (0s)"`, "3 runs have passed, 0 have failed", false},
		{"is skipped", `echo "--- SKIP: TestA (0s)"`, "0 runs have passed, 0 have failed, and 3 were skipped", true},
		{"fails once", `[ "$LAB_SCHEDULE" != 8 ] && echo "--- PASS: TestA (0s)"`, "RUN=TestA SCHEDULE=8 PATCH=p\n2 runs have passed, 1 have", true},
	} {
		program := filepath.Join(t.TempDir(), "tests")
		harness.Must(t, os.WriteFile(program, []byte("#!/bin/sh\n"+c.script), 0o700))
		var output strings.Builder
		r := runner{options: options{out: t.TempDir(), patch: "p", jobs: 1, short: true}, output: &output}
		harness.Must(t, r.repeat(t.Context(), program, target{dir: ".", tests: []string{"TestA"}}, []uint64{7, 8, 0}))
		if err := r.verdict(); (err != nil) != c.fails || !strings.Contains(output.String(), c.want) {
			t.Errorf("a test that %s gives %v and %q, want %q", c.name, err, &output, c.want)
		}
	}
}

func TestUnmatched(t *testing.T) {
	targets := []target{{tests: []string{"TestA"}}, {tests: []string{"TestB"}}}
	for run, refused := range map[string]bool{"": false, "TestA|TestB": false, "Test(A|B)": false, "TestA|TestC": true, "TestA|B": true} {
		if err := unmatched(run, targets); (err != nil) != refused {
			t.Errorf("unmatched(%q) = %v, want an error: %t", run, err, refused)
		}
	}
}
