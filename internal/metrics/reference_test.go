package metrics

import (
	"cmp"
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
)

var writeReference = flag.Bool("write", false, "write docs/reference/metrics.md instead of comparing it")

const (
	referencePage = "../../docs/reference/metrics.md"
	guidePage     = "../../docs/guides/monitoring.md"
)

// TestReference checks that the generated page of all metrics matches the code, and
// that the metrics named in docs/guides/monitoring.md exist.
func TestReference(t *testing.T) {
	want := "# All metrics\n\nWritten by `make docs`. [Monitoring](../guides/monitoring.md) says how to read and collect them.\n\n" +
		table("Agent metrics", "", Definitions()) +
		table("Library metrics", "Reported by raft, raft-wal, serf and memberlist. The part of a name in angle brackets varies.\n\n", Libraries()) +
		table("Process metrics", "Exported only in the Prometheus format, without a prefix.\n\n", OfProcess())
	want = strings.TrimSuffix(want, "\n")
	if *writeReference {
		if err := os.WriteFile(referencePage, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	tables, err := os.ReadFile(referencePage)
	if err != nil || string(tables) != want {
		t.Errorf("%s does not match the code: run make docs (%v)", referencePage, err)
	}
	text, err := os.ReadFile(guidePage)
	if err != nil {
		t.Fatal(err)
	}
	prose := string(text)
	for i, part := range strings.Split(prose, "`") {
		name, ok := strings.CutPrefix(part, "consul.")
		if i%2 == 0 || !ok || strings.ContainsAny(name, "*<{: ") {
			continue
		}
		if _, defined := Defined(name); !defined && !slices.Contains(notOurs(prose), name) {
			t.Errorf("docs/guides/monitoring.md names %s, which does not exist", part)
		}
	}
}

// notOurs returns the metrics in the section "Differences": Consul has them, and this
// agent does not.
func notOurs(prose string) (names []string) {
	_, list, _ := strings.Cut(prose, "\n## Differences from Consul\n")
	for i, part := range strings.Split(list, "`") {
		if name, ok := strings.CutPrefix(part, "consul."); ok && i%2 == 1 {
			names = append(names, name)
		}
	}
	return names
}

// table returns a section of the page.
func table(title, about string, list []Definition) string {
	var b strings.Builder
	b.WriteString("## " + title + "\n\n" + about + "| name | type | unit | labels | meaning |\n| --- | --- | --- | --- | --- |\n")
	list = slices.SortedFunc(slices.Values(list), func(x, y Definition) int { return cmp.Compare(x.Name, y.Name) })
	for _, d := range list {
		name := d.Name
		if !strings.HasPrefix(name, "process_") {
			name = "consul." + name
		}
		var labels []string
		for l := range strings.SplitSeq(d.Labels, ",") {
			if l != "" {
				labels = append(labels, "`"+l+"`")
			}
		}
		b.WriteString("| `" + name + "` | " + d.Kind + " | " + d.Unit + " | " + strings.Join(labels, ", ") + " | " + d.Help + " |\n")
	}
	return b.String() + "\n"
}
