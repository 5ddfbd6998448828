package server

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-memdb"

	"consul.internal/acl"
	"consul.internal/internal/cpu"
	"consul.internal/model/catalog"
	"consul.internal/model/generic"
	"consul.internal/model/history"
	"consul.internal/rpc"
	"consul.internal/server/authz"
)

// fillWait bounds the wait for the servers that may fill this one's gaps.
const fillWait = 2 * time.Second

// history lists recent changes. It does not report that ACLs filtered out results, since searches could then be used to guess hidden names.
func (s *Server) history(ctx context.Context, in *rpc.HistoryRequest) (*rpc.HistoryReply, error) {
	out, opts := &rpc.HistoryReply{Now: time.Now()}, in.ReadOptions
	opts.MinIndex = 0
	var q history.Window
	if in.Window != nil {
		q = *in.Window
		q.From, q.Limit = out.Now.Add(-min(in.Last, history.MaxAge)), min(cmp.Or(max(q.Limit, 0), rpc.MaxListed), rpc.MaxListed)
		q.Within = q.Within[:min(len(q.Within), rpc.MaxListed)]
	}
	err := s.Read(ctx, &opts, &out.ReadMeta, func(_ memdb.WatchSet, v *authz.Filter) (uint64, error) {
		log := s.Store.State().History()
		out.Moments = nil
		for _, index := range in.Indexes[:min(len(in.Indexes), rpc.MaxListed)] {
			out.Moments = append(out.Moments, log.When(index))
		}
		if in.Last <= 0 {
			return 0, nil
		}
		wanted := s.selects(in, v)
		return 0, cpu.Run(ctx, cpu.Rows(log.Len(), ""), func() {
			if in.Window != nil {
				out.Excerpt, out.Since = log.Read(q, wanted)
				hideAuthors(v, out.Excerpt.Changes)
				for i := range out.Excerpt.Failures {
					out.Excerpt.Failures[i].State = out.Excerpt.Failures[i].State.By("")
				}
				return
			}
			out.Changes, out.Since = log.List(in.Kind, rpc.MaxListed, func(c *history.Change) bool {
				return out.Now.Sub(c.At) <= in.Last && !c.Kind.IsObserved() && wanted(c) // the caller may not know those kinds
			})
			hideAuthors(v, out.Changes)
		})
	})
	if err == nil && out.Excerpt != nil && q.Within == nil {
		s.fillGaps(ctx, *in, q, out.Excerpt)
		out.Excerpt.Finish(q)
	}
	return out, err
}

// selects returns the function that says whether a request lists a change.
func (s *Server) selects(in *rpc.HistoryRequest, v *authz.Filter) func(*history.Change) bool {
	hosts := map[string]bool{}
	if in.Service != "" {
		_, instances := s.Store.State().CatalogService(nil, in.Service, false)
		for _, i := range instances {
			hosts[i.Node.Name] = hosts[i.Node.Name] || v.Instance(i)
		}
	}
	search := strings.ToLower(in.Search)
	found := func(text string) bool { return strings.Contains(strings.ToLower(text), search) }
	return func(c *history.Change) bool {
		ofKind := (in.Kind == "" || c.Kind == in.Kind) && (!in.OnlyHealth || c.Kind.IsHealth())
		ofNode := in.Node == "" || catalog.EqualFold(c.Node, in.Node)
		ofService := in.Service == "" || catalog.EqualFold(c.Service, in.Service) || (c.Service == "" && hosts[c.Node])
		matches := search == "" || slices.ContainsFunc([]string{c.Name, c.Service, c.Node, c.ID}, found)
		return ofKind && ofNode && ofService && matches && s.mayReadChange(v, c)
	}
}

// hideAuthors removes the tokens from the changes, unless the reader has acl:read.
func hideAuthors(v *authz.Filter, changes []*history.Change) {
	if !v.Authorizer.Allowed(acl.ACL, "", acl.Read) { // asked directly, so that an ACL dry run reports no denial
		for i, c := range changes {
			changes[i] = c.By("")
		}
	}
}

// fillGaps asks the other servers for what this one has missed, with the caller's token.
func (s *Server) fillGaps(ctx context.Context, in rpc.HistoryRequest, q history.Window, own *history.Excerpt) {
	theirs := q
	if theirs.Within = own.Wants(q); len(theirs.Within) == 0 {
		return
	}
	in.Window, in.OnlyHealth, in.Indexes = &theirs, true, nil
	in.Consistency, in.MaxStale = rpc.Stale, 0
	ctx, cancel := context.WithTimeout(ctx, fillWait)
	defer cancel()
	var wg sync.WaitGroup
	var mu sync.Mutex
	for _, peer := range s.Peers() {
		wg.Go(func() {
			out, err := rpc.Call(ctx, peer, rpc.HistoryList, new(in))
			if err != nil || out.Excerpt == nil { // the gap stays, and the caller warns of it
				return
			}
			mu.Lock()
			defer mu.Unlock()
			if own.Fill(q, out.Excerpt); len(own.Wants(q)) == 0 {
				cancel()
			}
		})
	}
	wg.Wait()
}

// mayReadChange reports whether the token is allowed to list the object that c refers to.
func (s *Server) mayReadChange(v *authz.Filter, c *history.Change) bool {
	switch c.Kind {
	case history.Check, history.Instance, history.Node:
		return v.MayRead(acl.Node, c.Node) && (c.Service == "" || v.MayRead(acl.Service, c.Service))
	case history.Name:
		return v.MayRead(acl.Service, c.Service)
	case history.Key:
		return v.MayRead(acl.Key, c.Name) && s.NewChangeAuthorizer(v).List(c.Name) == nil
	case history.Session:
		return v.MayRead(acl.Session, c.Node)
	case history.Config:
		return v.Has(authz.ConfigRead(c.ID, c.Name))
	case history.Object:
		return slices.Contains(generic.Kinds(), c.ID) && v.Authorizer.Allowed(acl.Operator, "", acl.Read)
	case history.Drain, history.Leader, history.Datacenter:
		return v.MayRead(acl.Operator, "")
	case history.Query:
		return v.MayRead(acl.Query, c.Name)
	}
	return v.MayRead(acl.ACL, "")
}
