package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// fakeGo is a go command. It fails if the overlay has the word "typo", and otherwise builds a simulation in which the patch makes
// seed 1 crash and seed 3 break a promise.
const fakeGo = `#!/bin/sh
overlay=${4#-overlay=}
if [ -z "$overlay" ]; then
	mkdir -p "$(dirname "$6")"
	printf '#!/bin/sh\ntest -f "${6#-sim.plan=}"\n' >"$6"
elif grep -q typo "$(dirname "$overlay")"/*.txt; then
	exit 1
else
	cp simulation "$6"
fi
chmod +x "$6"
`

const fakeSimulation = `#!/bin/sh
case $4 in
*=1) kill -KILL $$ ;;
*=3) echo plan >"${5#-sim.out=}/3.json"; printf 'R1\none primary\n' >"${5#-sim.out=}/3.broken"; exit 1 ;;
esac
`

func TestRun(t *testing.T) {
	t.Chdir(t.TempDir())
	const diff = "--- a/daemon/f\n+++ b/daemon/f\n@@\n-right\n"
	for file, text := range map[string]string{
		"go": fakeGo, "simulation": fakeSimulation, "daemon/f": "right\n",
		"patches/a.patch": header + diff + "+typo\n", "patches/b.patch": header + diff + "+wrong\n", "patches/c.patch": "left out",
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
	if want := "b: seed 1 does not count: it ends without a verdict"; !strings.HasPrefix(notes.String(), want) {
		t.Errorf("got the notes %q, want %q", &notes, want)
	}
	o.only = "d"
	if err := o.run(t.Context(), &table, &notes); err == nil || !strings.Contains(err.Error(), "the names are: a b c") {
		t.Errorf("got %v for an unknown patch, want the known names", err)
	}
}
