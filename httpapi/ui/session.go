package ui

import (
	"cmp"
	"net/url"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/kv"
	"consul.internal/rpc"
)

type sessionRow struct {
	*kv.Session
	Keys     []string // keys locked by the session
	MayWrite bool
}

type sessionsData struct {
	filters
	pager
	Rows    []sessionRow
	Partial bool // some locks may be missing
}

func (c *call) sessionLink(id string) string {
	return c.link(c.dc, "sessions") + "?q=" + url.QueryEscape(id)
}

// sessions loads the sessions with their locks.
func sessions(c *call, pg *page) error {
	pg.Title = "Locks"
	d := &sessionsData{filters: filtersOf(c), Partial: true}
	pg.Data = d
	out, err := readLive(c, pg, rpc.SessionList, &rpc.SessionListRequest{ReadOptions: c.options()})
	if err != nil {
		return err
	}
	held := map[string][]string{}
	if locks, err := readLive(c, pg, rpc.KeyFind, &rpc.KeyFindRequest{ReadOptions: c.options(), Locked: true}); err == nil {
		d.Partial = locks.Matches > len(locks.Keys)
		for _, k := range locks.Keys {
			held[k.Session] = append(held[k.Session], k.Key)
		}
	}
	for _, s := range out.Sessions {
		if matches(d.Search, s.ID, s.Name, s.Node) || matches(d.Search, held[s.ID]...) {
			d.Rows = append(d.Rows, sessionRow{Session: s, Keys: held[s.ID]})
		}
	}
	sortRows(c, pg, d.Rows, func(r sessionRow, column string) string {
		if column == "node" {
			return r.Node
		}
		return r.Name
	})
	d.Rows, d.pager = paginate(c, d.Rows, itemsPerPage/2)
	var indexes []uint64
	for i, r := range d.Rows {
		d.Rows[i].MayWrite, indexes = c.allowed(acl.Session, r.Node, acl.Write), append(indexes, r.CreateIndex)
	}
	readTimes(c, pg, indexes...)
	return nil
}

// endSession destroys a session.
func endSession(c *call) (any, error) {
	id := c.r.PostForm.Get("id")
	err := c.unblocked("/v1/session/destroy/" + id)
	if err == nil {
		_, err = rpc.Call(c.r.Context(), c.Caller, rpc.SessionDestroy, &rpc.SessionRequest{Target: c.target(), ID: id})
	}
	if err != nil {
		return c.failed(err)
	}
	return c.redirect(withNotice(c.link(c.dc, "sessions"), "ended"))
}

// releaseLock unlocks the named key if session still holds it, leaving the value unchanged.
func releaseLock(c *call, name, session string) error {
	if err := cmp.Or(c.unblocked("/v1/kv/"+name), c.Need(c.r, acl.Key, name, acl.Write)); err != nil {
		return err
	}
	e, err := readKey(c, name)
	if err != nil {
		return err
	}
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.TxnApply, &rpc.TxnRequest{Target: c.target(), Ops: []kv.Op{
		{KV: &kv.KeyOp{Verb: kv.CheckIndex, Key: name, Index: e.ModifyIndex}},
		{KV: &kv.KeyOp{Verb: kv.Unlock, Key: name, Session: session, Value: e.Value, Flags: e.Flags}},
	}})
	if err == nil && len(out.Errors) > 0 {
		return fault.Newf(fault.Invalid, "The lock was not released: %s. Open the key again.", out.Errors[0].What)
	}
	return err
}
