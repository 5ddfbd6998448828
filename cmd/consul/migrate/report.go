package migrate

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mattn/go-isatty"

	"consul.internal/cmd/consul/migrate/clustercopy"
)

// shown is the number of new or destination-only entries that are listed per kind without -verbose. Entries that are replaced,
// deleted or skipped, or whose meaning changes, are always listed.
const shown = 10

func row(name string, numbers ...int) []string {
	out := []string{name}
	for _, n := range numbers {
		out = append(out, strconv.Itoa(n))
	}
	return out
}

func (m *migration) printPlan(plans []*clustercopy.Plan) {
	rows := [][]string{{"Kind", "Source", "Create", "Update", "Skip", "Only here"}}
	if m.prune {
		rows[0][5] = "Delete"
	}
	for _, p := range plans {
		rows = append(rows,
			row(p.Kind.Name, p.Total, p.Count(clustercopy.Create), p.Count(clustercopy.Update),
				p.Count(clustercopy.Skip, clustercopy.Blocked, clustercopy.Conflict), p.Count(clustercopy.Extra)))
	}
	m.Table(rows)
}

// printChanges prints the differences and failures. It returns the number of failures plus the number of changes that have one of
// the given actions.
func (m *migration) printChanges(plans []*clustercopy.Plan, failures []string, counted ...clustercopy.Action) int {
	total := len(failures)
	for _, p := range plans {
		total += p.Count(counted...)
		for _, action := range []clustercopy.Action{clustercopy.Create, clustercopy.Update,
			clustercopy.Remove, clustercopy.Extra, clustercopy.Skip, clustercopy.Blocked, clustercopy.Conflict} {
			plain := 0
			for _, c := range p.Changes {
				if c.Action != action {
					continue
				}
				if m.harmless(c) && !m.verbose {
					if plain++; plain > shown {
						continue
					}
				}
				m.printChange(m.word(action), p, c)
			}
			if plain > shown {
				m.Say("%s: %s: %d more; -verbose names them", m.word(action), p.Kind.Name, plain-shown)
			}
		}
	}
	for _, text := range failures {
		m.Say("%s: %s", clustercopy.Blocked, text)
	}
	return total
}

// harmless reports whether c replaces nothing, deletes nothing and keeps the entry's meaning.
func (m *migration) harmless(c *clustercopy.Change) bool {
	return (c.Action == clustercopy.Create && c.Detail == "") || (c.Action == clustercopy.Extra && !m.prune)
}

func (m *migration) printChange(word string, p *clustercopy.Plan, c *clustercopy.Change) {
	m.Say("%s", strings.TrimSuffix(fmt.Sprintf("%s: %s %q: %s", word, p.Kind.Name, c.Name, c.Detail), ": "))
}

// printIntent prints the planned writes that replace an entry, delete it or change its meaning. It runs before the first write.
func (m *migration) printIntent(plans []*clustercopy.Plan) {
	for _, p := range plans {
		for _, c := range p.Changes {
			switch {
			case m.harmless(c):
			case c.Action == clustercopy.Extra:
				m.printChange("delete", p, c)
			case c.Action == clustercopy.Create, c.Action == clustercopy.Update, c.Action == clustercopy.Remove:
				m.printChange(string(c.Action), p, c)
			}
		}
	}
}

// printRemoved prints the copied entries that Apply has removed. The list is never shortened, because these removals happen even
// without -prune.
func (m *migration) printRemoved(p *clustercopy.Plan) {
	for _, c := range p.Changes {
		if c.Action == clustercopy.Remove && c.Err == nil {
			m.Say("removed: %s %q: %s", p.Kind.Name, c.Name, c.Detail)
		}
	}
}

// word returns the label to print for action: the planned step in a dry run ("create"), or the
// remaining difference after a copy ("missing").
func (m *migration) word(action clustercopy.Action) string {
	switch {
	case action == clustercopy.Extra && m.dryRun && m.prune:
		return "delete"
	case action == clustercopy.Create && !m.dryRun:
		return "missing"
	case action == clustercopy.Update && !m.dryRun:
		return "differs"
	}
	return string(action)
}

func (m *migration) printResult(plans []*clustercopy.Plan, differences int) {
	conflicts := 0
	for _, p := range plans {
		conflicts += p.Count(clustercopy.Conflict)
	}
	if differences > conflicts {
		m.Say("Differences: %d. Remove the causes of those that are blocked, and repeat the command.", differences-conflicts)
	}
	if conflicts > 0 {
		m.Say("Conflicts: %d. They were left as they are here. To take the source's, add -force, with -only or -prefix.", conflicts)
	}
	if differences > 0 {
		return
	}
	total, extra := 0, 0
	for _, p := range plans {
		total, extra = total+p.Total-p.Count(clustercopy.Skip), extra+p.Count(clustercopy.Extra)
	}
	m.Say("Compared %d entries of the source: no difference.", total)
	if extra > 0 {
		m.Say("Entries that exist only here were kept (%d); -prune deletes those that are unchanged copies.", extra)
	}
}

// bar is a progress bar. It redraws in place on a terminal, and otherwise prints a line every few
// seconds.
type bar struct {
	w           io.Writer
	mu          *sync.Mutex
	name        string
	done, total int
	drawn       time.Time
}

func (b *bar) set(done int) {
	pause, end := 5*time.Second, "\n"
	if f, ok := b.w.(*os.File); ok && isatty.IsTerminal(f.Fd()) {
		pause, end = 100*time.Millisecond, "\r"
	}
	b.done = done
	if b.drawn.IsZero() {
		b.drawn = time.Now()
	} else if time.Since(b.drawn) >= pause {
		b.draw(end)
	}
}

func (b *bar) end() { b.draw("\n") }

func (b *bar) draw(end string) {
	const width = 30
	b.mu.Lock()
	defer b.mu.Unlock()
	b.drawn = time.Now()
	// write errors are ignored, as in App.Fail
	_, _ = fmt.Fprintf(b.w, "%-14s [%-*s] %d/%d%s", b.name, width, strings.Repeat("#", width*b.done/b.total), b.done, b.total, end)
}
