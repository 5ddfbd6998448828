package historyops

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/history"
	"consul.internal/model/preview"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"consul.internal/store"
)

func (s *Ops) undo(ctx context.Context, in *rpc.UndoRequest) (*rpc.UndoReply, error) {
	if s.inPrimary(in.ID) {
		return backend.Forward(ctx, s.Backend, rpc.RevisionUndo, in)
	}
	journal, v, err := s.read(ctx, rpc.ReadOptions{Target: in.Target, Consistency: rpc.Consistent}, new(rpc.ReadMeta))
	if err != nil {
		return nil, err
	}
	r, err := s.find(journal, v, in.ID)
	if err != nil {
		return nil, err
	}
	u := s.newUndoing(v, r, in.Target)
	u.Effect = history.Compare(entryFor(v, r, in.ID.Datacenter), r.After, r.Before)
	err = u.run(ctx, in.DryRun)
	switch {
	case errors.Is(err, store.ErrChangedSince):
		return nil, fault.Newf(fault.Conflict, `%s has changed since change %s: undo the later changes first, which "consul history" lists`,
			u.Effect.Subject(), in.ID)
	case err != nil:
		return nil, err
	}
	return &u.UndoReply, nil
}

// run performs the undo. It always begins with a dry run, because the risks can be found only before the write. The dry run
// only adds notes: the write itself refuses an object that has changed.
func (u *undoWriter) run(ctx context.Context, dryRun bool) error {
	if err := u.write(store.WithUndo(ctx, store.Undo{Revision: u.r, DryRun: true})); err != nil && !errors.Is(err, store.ErrDryRun) {
		return err
	}
	if u.change != nil {
		u.noteRisks(ctx)
	}
	if dryRun {
		return nil
	}
	notes := u.Effect.Notes
	err := u.write(store.WithUndo(ctx, store.Undo{Revision: u.r}))
	u.Effect.Notes = notes // the write has repeated its own
	return err
}

// previewWait bounds the preview of an undo, which must not hold up a repair.
const previewWait = 2 * time.Second

// noteRisks adds the warnings that the same change would produce if it were made with its usual command.
func (u *undoWriter) noteRisks(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, previewWait)
	defer cancel()
	e, err := rpc.Call(ctx, u, rpc.ChangePreview, &rpc.PreviewRequest{Target: u.target, Change: *u.change})
	if err != nil {
		u.note("The effect on DNS answers is not known: %s.", err)
		return
	}
	var emptied []string
	for _, n := range e.Names {
		if n.Emptied {
			emptied = append(emptied, n.Name)
		}
	}
	if e.Emptied > 0 {
		u.note("Names that lose their answer in %s (%d): %s", e.Datacenter, e.Emptied, backend.SomeOf(emptied))
	}
	if zone := u.change.Zone; zone == nil || !zone.Delete { // deleteZone has named the TSIG keys
		for _, risk := range e.Risks { // a risk is worded to follow "Warning: "
			u.note("%s%s.", strings.ToUpper(risk[:1]), risk[1:])
		}
	}
}

// undoWriter writes the former version of one revision, through the operation that a user would call.
type undoWriter struct {
	*Ops
	rpc.UndoReply
	r        *history.Revision
	target   rpc.Target
	restores bool            // the token has acl:write, so it may restore IDs and read secrets
	change   *preview.Change // the write, if it can take an answer away
}

func (s *Ops) newUndoing(v *authz.Filter, r *history.Revision, target rpc.Target) *undoWriter {
	return &undoWriter{Ops: s, r: r, target: target, restores: v.Authorizer.Allowed(acl.ACL, "", acl.Write)}
}

func (u *undoWriter) note(format string, args ...any) {
	u.Effect.Notes = append(u.Effect.Notes, fmt.Sprintf(format, args...))
}

// former decodes the version before the change.
func (u *undoWriter) former(into any) error {
	if err := json.Unmarshal(u.r.Before.JSON, into); err != nil {
		return fault.Newf(fault.Invalid, "the former version of %s cannot be decoded, so write it by hand: %w", u.Effect.Subject(), err)
	}
	return nil
}

func (u *undoWriter) write(ctx context.Context) error {
	switch {
	case !u.r.Versioned():
		return fault.Newf(fault.Conflict, "the history keeps no version of %s, because it has a secret or the change was too large: "+
			`write it again, or use "consul snapshot restore -only=KIND FILE"`, u.Effect.Subject())
	case !u.r.Local && !u.IsPrimary():
		return fault.Newf(fault.Conflict, `datacenter %s has only a copy of %s: undo the change that "consul history" lists in the primary, %s`,
			u.Config.Datacenter, u.Effect.Subject(), u.Primary())
	case !u.Store.State().Unchanged(u.r):
		return store.ErrChangedSince
	}
	switch u.r.Kind {
	case history.Config:
		return u.configEntry(ctx)
	case history.Query:
		return u.query(ctx)
	case history.Drain:
		return u.drain(ctx)
	case history.Policy, history.Role:
		return u.policyOrRole(ctx)
	}
	return u.zone(ctx)
}

func (u *undoWriter) configEntry(ctx context.Context) error {
	in := &rpc.ConfigApplyRequest{Target: u.target, Kind: u.r.ID, Name: u.r.Name}
	in.Restore = u.restores && in.Kind == configentry.KindServiceIntentions
	in.Forwarded = true // after a promotion in this moment, the write must not reach the new primary as an ordinary one
	if u.r.Verb != history.Created {
		if err := u.former(&in.Put); err != nil {
			return err
		}
	}
	if in.Kind == configentry.KindServiceResolver || in.Kind == configentry.KindTrafficPolicy {
		u.change = &preview.Change{Entry: &preview.Entry{Put: in.Put, Kind: in.Kind, Name: in.Name}}
	}
	out, err := rpc.Call(ctx, u, rpc.ConfigApply, in)
	if err == nil {
		u.Warnings = out.Warnings
	}
	return err
}

func (u *undoWriter) policyOrRole(ctx context.Context) (err error) {
	write := rpc.ACLWrite{Target: u.target, ForwardFlag: rpc.ForwardFlag{Forwarded: true}, Restore: true}
	switch created := u.r.Verb == history.Created; {
	case created && u.r.Kind == history.Policy:
		_, err = rpc.Call(ctx, u, rpc.ACLPolicyDelete, &rpc.ACLDeleteRequest{ACLWrite: write, ID: u.r.ID})
	case created:
		_, err = rpc.Call(ctx, u, rpc.ACLRoleDelete, &rpc.ACLDeleteRequest{ACLWrite: write, ID: u.r.ID})
	case u.r.Kind == history.Policy:
		in := &rpc.ACLPolicySetRequest{ACLWrite: write}
		if err = u.former(&in.Set); err == nil {
			_, err = rpc.Call(ctx, u, rpc.ACLPolicySet, in)
		}
	default:
		in := &rpc.ACLRoleSetRequest{ACLWrite: write}
		if err = u.former(&in.Set); err == nil {
			_, err = rpc.Call(ctx, u, rpc.ACLRoleSet, in)
		}
	}
	return err
}

func (u *undoWriter) query(ctx context.Context) error {
	if bytes.Equal(u.r.Before.JSON, u.r.After.JSON) {
		return fault.Newf(fault.Conflict, "only the token of %s has changed, and the history keeps no tokens: set it again", u.Effect.Subject())
	}
	q := &query.Query{ID: u.r.ID}
	in := &rpc.QueryApplyRequest{Target: u.target, Op: rpc.QueryUpdate, Query: q}
	if u.r.Verb == history.Created {
		in.Op = rpc.QueryDelete
	} else if err := u.former(q); err != nil {
		return err
	}
	_, now := u.Store.State().Queries().Get(nil, q.ID)
	switch {
	case q.Token == "":
	case now != nil && now.Token != "" && u.restores: // others must not put a token that they cannot read into another definition
		q.Token = now.Token
		u.note("The query keeps its present token, because the history keeps no tokens.")
	default:
		q.Token = ""
		u.note("The query comes back without its token, because the history keeps no tokens. Set the token again.")
	}
	in.Restore = now == nil && u.restores
	if now == nil && !u.restores {
		in.Op, q.ID = rpc.QueryCreate, ""
		u.note("The query gets a new ID. A token with acl:write would restore the former one.")
	}
	if in.Op == rpc.QueryDelete {
		u.change = &preview.Change{Query: &preview.Query{ID: q.ID}}
	} else if now != nil {
		u.change = &preview.Change{Query: &preview.Query{ID: q.ID, Put: q}}
	}
	_, err := rpc.Call(ctx, u, rpc.QueryApply, in)
	return err
}

func (u *undoWriter) drain(ctx context.Context) error {
	if u.r.Verb == history.Created {
		_, err := rpc.Call(ctx, u, rpc.DrainCancel, &rpc.DrainCancelRequest{Target: u.target, ID: u.r.ID})
		return err
	}
	var d catalog.Drain
	if err := u.former(&d); err != nil {
		return err
	}
	left := time.Until(d.Until).Truncate(time.Second)
	if left <= 0 {
		return fault.Newf(fault.Conflict, `the time of the drain of %s is over: start another with "consul drain"`, d.Selection())
	}
	u.note("The drain starts again with a new ID, for the rest of its time.")
	out, err := rpc.Call(ctx, u, rpc.DrainStart, &rpc.DrainRequest{Target: u.target, Order: catalog.DrainOrder{
		Zone: d.Zone, NodeMeta: d.NodeMeta, WholeDatacenter: d.Whole(), Service: d.Service, Reason: d.Reason, For: left,
	}})
	if err == nil {
		u.Warnings = out.Warnings
	}
	return err
}
