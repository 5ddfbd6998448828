package ui

import (
	"cmp"
	"slices"
	"time"

	"consul.internal/model/history"
	"consul.internal/rpc"
)

// readRevisions returns the rows that come from the lasting history. If ok is false, the page shows only the server's in-memory history.
func (d *changesData) readRevisions(c *call, last time.Duration, kind history.Kind) (rows []changeRow, ok bool) {
	if c.q.Get("service")+c.q.Get("node") != "" || (kind != "" && !slices.Contains(history.LastingKinds(), kind)) {
		return nil, false
	}
	in := &rpc.RevisionListRequest{ReadOptions: c.options(), Since: last, Kind: kind, Search: d.Search}
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.RevisionList, in)
	if err != nil {
		d.Notes.Addf("DNS zones and earlier changes are missing, because the history could not be read: %v", err)
		return nil, false
	}
	d.Notes = out.Warnings
	for _, e := range out.Entries {
		change := &history.Change{
			At: e.Time, Kind: e.Kind, Verb: e.Verb, ID: e.Object, Name: e.Name, Detail: e.Detail, Accessor: e.Author.Accessor,
		}
		undoable := e.Versioned && e.Author.Via != history.ViaServers // the servers need what they create, such as built-in policies
		rows = append(rows, changeRow{
			Change: change, Revision: e.ID.String(), Author: e.Author, Undoable: undoable, Undoes: e.Undoes.Number != 0,
		})
	}
	return rows, true
}

type revisionData struct {
	history.Comparison
	Preview bool   // the comparison shows the effect of an undo
	Refusal string // why the undo is not possible
}

// Summary describes the change in one line, and says which kind of zone it concerns.
func (d *revisionData) Summary() string {
	e := d.Entry
	if e.Kind == history.Drain {
		e.Name = "of " + drainTitle(e.Name)
	}
	return e.What()
}

// revision loads one change or, with the parameter "undo", the effect of undoing it.
func revision(c *call, pg *page) error {
	id, err := history.ParseID(c.part(1))
	if err != nil {
		return err
	}
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.RevisionGet, &rpc.RevisionGetRequest{ReadOptions: c.options(), ID: id})
	if err != nil {
		return err
	}
	d := &revisionData{Comparison: out.Comparison}
	pg.Title, pg.Data, pg.static = "Change "+id.String(), d, true
	if !c.q.Has("undo") {
		return nil
	}
	if preview, err := c.undo(true); err != nil {
		d.Refusal = err.Error()
	} else {
		pg.Title, d.Comparison, d.Preview = "Undo change "+id.String()+"?", preview.Effect, true
	}
	return nil
}

func (c *call) undo(dryRun bool) (*rpc.UndoReply, error) {
	id, err := history.ParseID(c.part(1))
	if err = cmp.Or(err, c.unblocked("/v1/undo/"+id.String())); err != nil {
		return nil, err
	}
	return rpc.Call(c.r.Context(), c.Caller, rpc.RevisionUndo, &rpc.UndoRequest{Target: c.target(), ID: id, DryRun: dryRun})
}

func undoChange(c *call) (any, error) {
	out, err := c.undo(false)
	if err != nil {
		return c.failed(err)
	}
	out.Warnings.AddTo(c.w.Header())
	return c.redirect(withNotice(c.link(c.dc, "changes"), "undone"))
}
