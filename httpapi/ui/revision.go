package ui

import (
	"cmp"

	"consul.internal/model/history"
	"consul.internal/rpc"
)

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
