package doctor

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// wantFinding fails unless found has a finding of the check with that level and text.
func wantFinding(t *testing.T, found []Finding, check string, level Level, text string) {
	t.Helper()
	if !slices.ContainsFunc(found, func(f Finding) bool { return f.Check == check && f.Level == level && strings.Contains(f.Text, text) }) {
		t.Errorf("no %s of %s with %q in %+v", level, check, text, found)
	}
}

func TestBackups(t *testing.T) {
	stats := func(text string) func(*ward) {
		return func(w *ward) {
			w.running()
			w.agent["/v1/agent/self"] = `{"Config":{"NodeName":"n1","Datacenter":"dc1"},"Stats":{` + text + `}}`
		}
	}
	const on = `"snapshots":{"interval":"1h0m0s","path":"/b",`
	for _, c := range []struct {
		want  string
		plant func(*ward)
	}{
		{"off", func(w *ward) { w.must(os.Remove(w.dir + "-snapshots")) }},
		{"off", stats("")}, // on in the files only
		{"the newest archive in /b is 3h0m0s old", stats(on + `"saved":"true","age":"3h"}`)},
		{"no archive has been saved in /b for 3h", stats(on + `"saved":"false","age":"3h"}`)},
		{"did not copy", stats(on + `"saved":"true","age":"3s","problem":"snapshots.command did not copy"}`)},
		{"other users can replace", func(w *ward) { w.must(os.Chmod(w.dir+"-snapshots", 0o777)) }},
	} {
		w := newWard(t)
		c.plant(w)
		_, found := w.run()
		wantFinding(t, found, "backups", Advice, c.want)
	}
}
