package daemon

import (
	"fmt"
	"time"

	"consul.internal/model/condition"
	"consul.internal/model/query"
	"consul.internal/view"
)

// shortages reports what has recently not fitted into the agent's memory.
func (d *Daemon) shortages() (l condition.List) {
	names := d.views.budget.Shortage()
	size := fmt.Sprintf("%d MiB", names.Limits.Bytes>>20)
	for _, n := range names.Oversized {
		l.Add(condition.NameTooLarge, "DNS cannot answer %s, which is larger than the %s that this agent has for names", n, size)
	}
	if names.Evicted > 0 {
		l.Add(condition.NamesEvicted, "this agent keeps %d names in %s, so it has dropped names in use %d times, most recently %s",
			names.Limits.Names, size, names.Evicted, names.Last)
	}
	if last, ok := d.views.queries.LastEviction(); ok {
		l.Add(condition.NamesEvicted, "this agent keeps %d instances for prepared queries, so it has dropped the result of %q while that was in use",
			last.Limit, last.Query)
	}
	if d.views.dir != nil {
		if list, _ := d.views.all.Queries(view.NoWait(), ""); list != nil && list.Withheld {
			l.Add(condition.QueriesNotPushed, "the definitions of the prepared queries exceed %d KiB, so the servers execute all of them",
				query.MaxListBytes>>10)
		}
	}
	if last, ok := d.memory.LastRefusal(); ok {
		l.Add(condition.MessageTooLarge, "a call between agents was refused %s ago: %s", time.Since(last.At).Round(time.Second), last.Text)
	}
	return l
}
