package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// fakeGo is a go command that cannot replay. It fails if the overlay has the word "typo", and otherwise builds fakeSimulation, which
// knows whether it is patched.
const fakeGo = `#!/bin/sh
test "$1" = test || exit 1
texts=$(cat "$(dirname "$6")"/*.txt)
test "$texts" != typo || exit 1
sed "s/PATCHED/$texts/" simulation >"$4"
chmod +x "$4"
`

// fakeSimulation crashes at seed 1 and breaks a promise at seed 3 if it is patched.
const fakeSimulation = `#!/bin/sh
dir=${2#-sim.dir=}
read -r plan <"$dir/plan.json"
case PATCHED$plan in
wrong*:1,*) printf 'panic: oops\nconsul.internal/store.f()\n'; exit 2 ;;
wrong*:3,*) echo '{"Rounds":1,"Failures":[{"Promise":"R1"},{"Promise":"one primary"}]}' >"$dir/result.json" ;;
*) echo '{"Rounds":1}' >"$dir/result.json" ;;
esac
`

func TestRun(t *testing.T) {
	t.Chdir(t.TempDir())
	const patch = "Area: store\nFault: It is wrong.\nPromises: G5, one primary\n\n--- a/daemon/f\n+++ b/daemon/f\n@@\n-right\n"
	for file, text := range map[string]string{
		"go": fakeGo, "simulation": fakeSimulation, "daemon/f": "right\n",
		"patches/a.patch": patch + "+typo\n", "patches/b.patch": patch + "+wrong\n", "patches/c.patch": "left out",
	} {
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	o := options{goCommand: "./go", patches: "patches", out: "out", only: "a,b", seed: 1, rounds: 1, jobs: 1, limit: time.Minute}
	var table, notes strings.Builder
	if err := o.run(t.Context(), &table, &notes); err == nil || !strings.Contains(err.Error(), "could not build") {
		t.Errorf("got the error %v, want one for the patch that cannot be built", err)
	}
	want := regexp.MustCompile(`\| a \| store \| G5, one primary \| not built .*\n\| b \| store \| one primary \| yes \| \d+ \| 3 \| 3 \| 1 \|\n\nFound 1 of 2`)
	if !want.MatchString(table.String()) {
		t.Errorf("got the table\n%s\nwant %s", &table, want)
	}
	for _, want := range []string{"replay is off", "b: seed 1 does not count: it breaks no crash", "make simulate PLAN=out/b/3.json PATCH=b"} {
		if !strings.Contains(notes.String(), want) {
			t.Errorf("got the notes %q, want %q", &notes, want)
		}
	}
	o.only = "d"
	if err := o.run(t.Context(), &table, &notes); err == nil || !strings.Contains(err.Error(), "the names are: a b c") {
		t.Errorf("got %v for an unknown patch, want the known names", err)
	}
}
