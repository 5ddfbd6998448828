package server

import (
	"context"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/cpu"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/history"
	"consul.internal/model/kv"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"consul.internal/store/state"
	"github.com/hashicorp/go-memdb"
)

// previewBytes is the maximum length of rpc.KeyPreview.Beginning.
const previewBytes = 80

func handlePages(s *Server) {
	backend.Handle(s.Backend, rpc.CatalogSummary, s.catalogSummary)
	backend.Handle(s.Backend, rpc.HistoryList, s.history)
	backend.Handle(s.Backend, rpc.KeyFind, s.keyFind)
}

func (s *Server) catalogSummary(ctx context.Context, in *rpc.SummaryRequest) (*rpc.SummaryReply, error) {
	out := new(rpc.SummaryReply)
	return out, s.Read(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		now := s.CatalogState()
		index := now.OverviewIndex(ws)
		if in.Query.List == "" {
			return index, nil
		}
		all := now.Summary()
		switch in.Query.List { // drop the list that was not requested, so that it needs no permissions
		case summary.Services, summary.Links, summary.Outcomes:
			all.Nodes = nil
		case summary.Nodes:
			all.Services = nil
		}
		var since func(*catalog.Check) history.Moment
		if log := now.History(); log != nil {
			since = log.FailingSince
		}
		if v.Authorizer.Allowed(acl.Operator, "", acl.Read) { // The marks are optional, so an ACL dry run must not report them.
			_, drains := now.Drains(nil)
			all.Drains = catalog.ActiveDrains(drains, time.Now())
		}
		// The turn begins only here, because Summary waits for other readers.
		return cpu.Scan(ctx, cpu.Rows(len(all.Services)+len(all.Nodes), ""), func(t *cpu.Turn) (uint64, error) {
			all.Pace = t.Rows
			out.Result = readableSummary(all, v).Select(in.Query, since)
			return index, nil
		})
	})
}

// readableSummary returns the part of all that the token may read.
func readableSummary(all summary.Catalog, v *authz.Filter) summary.Catalog {
	if v.Under(acl.Node, "", acl.Read) && v.Under(acl.Service, "", acl.Read) {
		return all
	}
	readable := func(r acl.Resource) func(string) bool {
		return func(name string) bool {
			ok := v.MayRead(r, name)
			v.Removed = v.Removed || !ok
			return ok
		}
	}
	return all.Readable(readable(acl.Service), readable(acl.Node))
}

// maxCounted bounds the work of countBelow. After this many keys, the remaining folders get no count.
const maxCounted = 200_000

// countBelow returns the number of readable keys below each folder in names. It skips names that do not end in a slash, and folders
// that the token may not list.
func (s *Server) countBelow(names []string, v *authz.Filter) map[string]int {
	counts, seen := map[string]int{}, 0
	for _, folder := range names {
		if seen > maxCounted || !strings.HasSuffix(folder, "/") || s.NewChangeAuthorizer(v).List(folder) != nil {
			continue
		}
		_, below := s.Store.State().Keys().List(nil, folder)
		counts[folder], seen = 0, seen+len(below)
		if v.Turn.Rows(len(below)) != nil {
			break
		}
		for _, e := range below {
			if !strings.HasSuffix(e.Key, "/") && v.MayRead(acl.Key, e.Key) {
				counts[folder]++
			}
		}
	}
	return counts
}

// keyFind searches for keys. It does not report that keys were filtered out, since searches could then be used to guess hidden names.
func (s *Server) keyFind(ctx context.Context, in *rpc.KeyFindRequest) (*rpc.KeyFindReply, error) {
	out := new(rpc.KeyFindReply)
	search := strings.ToLower(in.Search)
	rows := func(r state.Rows) int {
		if len(in.Keys) > 0 && !in.Count {
			return len(in.Keys)
		}
		return r.Keys(in.Prefix)
	}
	return out, s.Scan(ctx, &in.ReadOptions, &out.ReadMeta, rows, func(ws memdb.WatchSet, v *authz.Filter) (index uint64, err error) {
		keys := s.Store.State().Keys()
		var entries []*kv.Entry
		if len(in.Keys) == 0 {
			if err := s.NewChangeAuthorizer(v).List(in.Prefix); err != nil {
				return 0, err
			}
			index, entries = keys.List(ws, in.Prefix)
		}
		named := in.Keys[:min(len(in.Keys), rpc.MaxListed)]
		if in.Count {
			out.Counts = s.countBelow(named, v)
		}
		for _, key := range named {
			if !v.MayRead(acl.Key, key) {
				continue
			}
			at, e := keys.Get(ws, key)
			index = max(index, at)
			if e != nil {
				entries = append(entries, e)
			}
		}
		out.Keys, out.Matches = nil, 0
		for _, e := range entries {
			if err := v.Turn.Rows(1); err != nil {
				return 0, err
			}
			if (in.Locked && e.Session == "") ||
				!strings.Contains(strings.ToLower(strings.TrimPrefix(e.Key, in.Prefix)), search) || !v.MayRead(acl.Key, e.Key) {
				continue
			}
			out.Matches++
			if out.Matches <= rpc.MaxListed {
				out.Keys = append(out.Keys, rpc.KeyPreview{
					Key: e.Key, Session: e.Session, Beginning: e.Value[:min(len(e.Value), previewBytes)],
					Size: len(e.Value), ModifyIndex: e.ModifyIndex,
				})
			}
		}
		return index, nil
	})
}
