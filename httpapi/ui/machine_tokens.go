package ui

import (
	"slices"

	"consul.internal/model/history"
	"consul.internal/model/trust"
)

// machineFold describes the rows of a list that are about the tokens of enrolled machines. Each machine has three or four tokens,
// which would bury the other rows.
type machineFold struct {
	Count int
	Shown bool // the reader has asked for the rows
}

func (c *call) showsMachines() bool { return c.q.Get("machines") == "show" }

// foldMachines removes the rows that match, unless the URL asks for them.
func foldMachines[T any](c *call, rows []T, match func(T) bool) ([]T, machineFold) {
	others := slices.DeleteFunc(slices.Clone(rows), match)
	fold := machineFold{Count: len(rows) - len(others), Shown: c.showsMachines()}
	if fold.Shown {
		return rows, fold
	}
	return others, fold
}

// machineTokens returns the accessor IDs of the enrolled machines' tokens. A description proves nothing, because anybody who
// creates a token chooses it.
func machineTokens(c *call, pg *page) map[string]bool {
	enrolled, _ := readObjects[trust.Machine](c, pg, trust.KindMachines) // without the machines, the list shows all rows
	accessors := map[string]bool{}
	for _, m := range enrolled {
		for _, id := range m.Accessors.All() {
			accessors[id] = true
		}
	}
	return accessors
}

// foldMachineChanges folds the creation of machines' tokens, and the servers' own changes to them. An administrator's change stays.
func foldMachineChanges(c *call, rows []changeRow) ([]changeRow, machineFold) {
	routine := func(r changeRow) bool {
		return r.Kind == history.Token && (r.Verb == history.Created || r.Author.Via == history.ViaServers)
	}
	if !slices.ContainsFunc(rows, routine) {
		return rows, machineFold{}
	}
	accessors := machineTokens(c, new(page)) // the page is polled, so it needs no watch
	return foldMachines(c, rows, func(r changeRow) bool { return routine(r) && accessors[r.ID] })
}
