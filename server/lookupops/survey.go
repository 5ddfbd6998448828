package lookupops

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/inquiry"
	"consul.internal/model/lookups"
	"consul.internal/rpc"
	"consul.internal/server/inquiryops"
)

// survey is the work on one report.
type survey struct {
	*names
	ops     *Ops
	token   string
	request lookups.Request

	datacenters []string // all whose names can be asked for
	graph       *lookups.Graph

	mu      sync.Mutex // guards the fields below while the datacenters are called
	sites   map[string]*lookups.Site
	replies map[string]*rpc.LookupsAskReply
	gaps    []lookups.Gap // those that concern every name
}

// report serves rpc.LookupsReport.
func (s *Ops) report(ctx context.Context, in *rpc.LookupsRequest) (*lookups.Report, error) {
	v, err := s.authorize(ctx, in.Target)
	if err = cmp.Or(err, in.Request.Validate()); err != nil {
		return nil, err
	}
	leave, err := s.enter(ctx, s.reports)
	if err != nil {
		return nil, err
	}
	defer leave()
	w := &survey{
		names: s.namesFor(v), ops: s, token: in.Token, request: in.Request,
		sites: map[string]*lookups.Site{}, replies: map[string]*rpc.LookupsAskReply{},
	}
	w.request.In = catalog.Fold(w.request.In)
	began := time.Now()
	w.collectSites(ctx)
	subjects, err := w.subjects()
	if err != nil {
		return nil, err
	}
	asked, err := w.keysOf(subjects)
	if err != nil {
		return nil, err
	}
	// The period ends at the request, however long a silent datacenter has delayed the question.
	w.askAgents(ctx, lookups.Question{Keys: slices.Collect(maps.Keys(asked)), Within: lookups.Age((w.request.Since + time.Since(began)) / time.Second)})
	return w.judge(ctx, subjects, asked)
}

// callEach fills results by calling the datacenters at once, and notes those that give none.
func callEach[T any](w *survey, datacenters []string, results map[string]*T, call func(rpc.Target) (*T, inquiry.Cause)) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, dc := range datacenters {
		wg.Go(func() {
			out, cause := call(rpc.Target{Datacenter: dc, Token: w.token})
			w.mu.Lock()
			defer w.mu.Unlock()
			if cause == "" {
				results[dc] = out
			} else {
				w.gaps = append(w.gaps, lookups.Gap{Datacenter: dc, Cause: cause})
			}
		})
	}
}

// collectSites builds the graph.
func (w *survey) collectSites(ctx context.Context) {
	ctx, cancel := rpc.WithTimeout(ctx, rpc.LookupsSiteTime)
	defer cancel()
	known, complete := w.ops.inquiries.Known(ctx)
	if w.datacenters = slices.Clone(known); !complete {
		w.gaps = append(w.gaps, lookups.Gap{Datacenter: w.datacenter, Cause: inquiry.Unlisted})
	}
	for _, dc := range w.ops.inquiries.Unrevoked(w.ops.Datacenters()) {
		if !slices.Contains(known, dc) {
			w.datacenters, w.gaps = append(w.datacenters, dc), append(w.gaps, lookups.Gap{Datacenter: dc, Cause: lookups.Followed})
		}
	}
	for _, dc := range w.ops.inquiries.Departed(w.datacenters) {
		w.gaps = append(w.gaps, lookups.Gap{Datacenter: dc, Cause: inquiry.ServersLeft})
	}
	var sums []uint64
	for _, z := range w.zones {
		sums = append(sums, z.Sum())
	}
	callEach(w, known, w.sites, func(t rpc.Target) (*lookups.Site, inquiry.Cause) {
		if t.Datacenter == w.datacenter {
			return w.describe(w.request.Since, nil), ""
		}
		in := &rpc.LookupsSiteRequest{Target: t, Period: w.request.Since, KnownZones: sums}
		return inquiryops.CallRemote(ctx, w.ops.inquiries, t.Datacenter, rpc.LookupsSite, in)
	})
	w.graph = lookups.NewGraph(w.datacenters)
	for dc, site := range w.sites {
		for _, l := range site.Links {
			if dc == w.datacenter {
				w.graph.Add(l)
			} else {
				w.graph.AddFrom(dc, l)
			}
		}
	}
}

// keysOf returns the names about which the agents are asked. It returns none if they are asked about all their names.
func (w *survey) keysOf(subjects []subject) (map[lookups.Key]lookups.Name, error) {
	asked := map[lookups.Key]lookups.Name{}
	for i := 0; i < len(subjects) && !w.request.Unasked; i++ {
		for _, n := range w.graph.Reach(subjects[i].names).Names {
			if asked[n.Key()] = n; n.Kind == lookups.Service {
				n.Label = lookups.Any
				asked[n.Key()] = n
			} else if n.Kind == lookups.Query {
				n.Label = lookups.Unanswered
				asked[n.Key()] = n
			}
		}
		if len(asked) > lookups.MaxKeys {
			return nil, fault.Newf(fault.Invalid,
				"this concerns more than %d names in all datacenters together: ask for fewer names, or for those without a lookup", lookups.MaxKeys)
		}
	}
	return asked, nil
}

func (w *survey) askAgents(ctx context.Context, q lookups.Question) {
	ctx, cancel := rpc.WithTimeout(ctx, rpc.LookupsAskTime)
	defer cancel()
	callEach(w, slices.Collect(maps.Keys(w.sites)), w.replies, func(t rpc.Target) (*rpc.LookupsAskReply, inquiry.Cause) {
		if t.Datacenter != w.datacenter {
			in := &rpc.LookupsAskRequest{Target: t, Question: q, Exact: true, Ignore: w.request.Ignore}
			out, cause := inquiryops.CallRemote(ctx, w.ops.inquiries, t.Datacenter, rpc.LookupsAsk, in)
			if cause == "" && !out.Exact { // the reply overlooks the machines that have left
				return nil, inquiry.OldDatacenter
			}
			return out, cause
		}
		out, err := w.ops.askMembers(ctx, w.v, &q, w.request.Ignore)
		if err != nil {
			return nil, inquiry.Late
		}
		return out, ""
	})
}
