package ui

import (
	"slices"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/history"
)

// enrolmentSpan is the maximum time between a machine's enrolment or revocation and a change that counts as one of its steps.
const enrolmentSpan = 2 * time.Minute

// foldEnrolments removes the rows that are steps of an enrolment or a revocation, and counts them in the machine's row.
// rows are sorted by time, the newest first.
func foldEnrolments(rows []changeRow) []changeRow {
	machines := map[string][]int{} // the positions of the machines' rows, by node name and by the IDs of their parts
	for i, r := range rows {
		if r.Machine != nil && r.Verb != history.Changed {
			for _, key := range append([]string{r.Node}, r.Machine.Parts...) {
				machines[key] = append(machines[key], i)
			}
		}
	}
	folded := map[*history.Change]bool{}
	for _, r := range rows {
		key, verb := r.step()
		for _, i := range machines[key] {
			if m := &rows[i]; key != "" && m.Verb == verb && m.At.Sub(r.At).Abs() <= enrolmentSpan {
				m.Steps, folded[r.Change] = m.Steps+1, true
				break
			}
		}
	}
	return slices.DeleteFunc(rows, func(r changeRow) bool { return folded[r.Change] })
}

// step returns the key of the machine whose enrolment or revocation r may be a step of, and the verb in that machine's row. key
// is "" for other rows.
func (r changeRow) step() (key, verb string) {
	switch {
	case r.Kind == history.Token:
		return r.ID, r.Verb
	case r.isInvitation() && r.Verb == history.Deleted: // the enrolment has used it up
		return r.Name, history.Created
	case r.Kind == history.Node && r.Verb == history.Changed: // the agent completes the entry that the leader has made
		return r.Node, history.Created
	case r.Kind == history.Node, r.Kind == history.Check && r.ID == catalog.SerfHealth && r.To != catalog.Critical:
		return r.Node, r.Verb
	}
	return "", ""
}
