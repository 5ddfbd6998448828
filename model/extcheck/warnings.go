package extcheck

import (
	"consul.internal/internal/warning"
	"consul.internal/model/catalog"
)

// Warnings returns a warning for each check in r that has a definition but that no checker will run.
func Warnings(r *catalog.Registration) (list warning.List) {
	for _, c := range r.Checks {
		task, defined := TaskOf(c)
		if !defined {
			continue
		}
		if !r.SkipNodeUpdate && !IsNode(r.Node) {
			list.Addf("no checker runs the check %q, because its node lacks the metadata %s=true", c.CheckID, MetaNode)
		} else if err := task.Validate(); err != nil {
			list.Addf("no checker runs the check %q: %v", c.CheckID, err)
		}
	}
	return list
}
