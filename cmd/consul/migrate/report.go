package migrate

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mattn/go-isatty"

	"consul.internal/cmd/consul/migrate/clustercopy"
)

// shown is the maximum number of entries listed per kind and action without -verbose.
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
				p.Count(clustercopy.Skip, clustercopy.Blocked), p.Count(clustercopy.Extra)))
	}
	m.Table(rows)
}

// printChanges prints the differences and failures. It returns the number of failures plus the
// number of changes whose action is listed in counted.
func (m *migration) printChanges(plans []*clustercopy.Plan, failures []string, counted ...clustercopy.Action) int {
	total := len(failures)
	for _, p := range plans {
		total += p.Count(counted...)
		for _, action := range []clustercopy.Action{clustercopy.Create, clustercopy.Update,
			clustercopy.Remove, clustercopy.Extra, clustercopy.Skip, clustercopy.Blocked} {
			changes := slices.DeleteFunc(slices.Clone(p.Changes), func(c *clustercopy.Change) bool { return c.Action != action })
			for i, c := range changes {
				if i == shown && !m.verbose {
					m.Say("%s: %s: %d more; -verbose names them", m.word(action), p.Kind.Name, len(changes)-shown)
					break
				}
				m.Say("%s", strings.TrimSuffix(fmt.Sprintf("%s: %s %q: %s", m.word(action), p.Kind.Name, c.Name, c.Detail), ": "))
			}
		}
	}
	for _, text := range failures {
		m.Say("%s: %s", clustercopy.Blocked, text)
	}
	return total
}

// printRemoved names the copies that Apply has removed. It names them all, since nobody has asked for it with -prune.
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
	if differences > 0 {
		m.Say("Differences: %d. Remove the causes of those that are blocked, and repeat the command.", differences)
		return
	}
	total, extra := 0, 0
	for _, p := range plans {
		total, extra = total+p.Total-p.Count(clustercopy.Skip), extra+p.Count(clustercopy.Extra)
	}
	m.Say("Compared %d entries of the source: no difference.", total)
	if extra > 0 {
		m.Say("Entries that exist only here were kept (%d); -prune deletes them.", extra)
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
