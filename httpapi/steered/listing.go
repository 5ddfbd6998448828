package steered

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/view"
)

const (
	// maxListings limits the callers whose results are kept. A further caller costs a computation of all names at each refresh.
	maxListings = 64
	// listingIdle is how long an unused listing keeps its place. Traefik polls every 15 s.
	listingIdle = time.Minute
	// parallelNames is how many names of a listing may wait for a server at once. It leaves DNS most of a mirror's pending slots.
	parallelNames = 128
)

// listing keeps the result of each local name for one caller, so that one change recomputes one name. It outlasts the requests.
type listing struct {
	used time.Time // guarded by listings.mu

	working chan struct{}      // lock that guards results
	results map[string]*result // by folded name
}

// listings has a listing for each token and locality.
type listings struct {
	mu  sync.Mutex
	all map[digest]*listing
}

func (ls *listings) of(caller digest) *listing {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.all == nil {
		ls.all = map[digest]*listing{}
	}
	maps.DeleteFunc(ls.all, func(_ digest, l *listing) bool { return time.Since(l.used) > listingIdle })
	l := ls.all[caller]
	if l == nil {
		l = &listing{working: make(chan struct{}, 1)}
	}
	if len(ls.all) < maxListings {
		ls.all[caller] = l
	}
	l.used = time.Now()
	return l
}

// computeAll answers a question that covers all names. It returns old if nothing has changed.
//
// A name that cannot be answered is left out. Traefik reads each listed name, and one failed read would cost it all routes.
func (h *Handler) computeAll(ctx context.Context, q *question, old *result) *result {
	res := &result{confirmed: time.Now()}
	answers, err := h.answerAll(ctx, q, res)
	if res.err = err; err != nil {
		encode(res, struct{}{})
		return res
	}
	hash := sha256.New()
	for _, a := range answers {
		hash.Write(a.content[:])
	}
	steering := digest(hash.Sum(nil))
	for _, a := range answers { // the list also has the tags of local instances that get no traffic
		hash.Write(a.listing[:])
	}
	res.listing = digest(hash.Sum(nil))
	if old != nil && old.listing == res.listing && old.stale == res.stale && old.filtered == res.filtered {
		return old
	}
	if q.Form == Services {
		encodeServices(res, q, answers)
	} else {
		encodeChecks(res, q, answers, steering)
	}
	return res
}

// answerAll returns the results of the names that the caller sees, in the order of the names. It adds their age to res.
func (h *Handler) answerAll(ctx context.Context, q *question, res *result) (answers []*result, _ error) {
	waiting, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	who, err := h.reader(waiting, q, q.Token)
	if err != nil {
		return nil, err
	}
	names, err := h.readableNames(waiting, who, res)
	if err != nil {
		return nil, err
	}
	if err := h.followed.check(q.Token, len(names)); err != nil {
		return nil, err
	}
	var failure error
	for _, a := range h.update(ctx, q, names) {
		if a.err != nil {
			failure = a.err
			continue
		}
		res.stale, res.filtered = res.stale || a.stale, res.filtered || a.filtered
		if a.stale && a.confirmed.Before(res.confirmed) {
			res.confirmed = a.confirmed
		}
		if len(a.entries) > 0 || (a.home != nil && len(a.home.Instances) > 0) {
			answers = append(answers, a)
		}
	}
	// The token may have become invalid or unknown between two names, and half a list would make a proxy drop routes.
	if _, err := h.reader(waiting, q, q.Token); err != nil {
		return nil, err
	}
	if err := h.followed.check(q.Token, len(names)); err != nil || len(answers) > 0 {
		return answers, err
	}
	return nil, cmp.Or(failure, h.doubtEmptyList(waiting, q, who))
}

// reader returns the rights of a token in the local datacenter.
func (h *Handler) reader(ctx context.Context, q *question, token string) (*acl.Principal, error) {
	if h.deps.Rights == nil {
		return acl.Unguarded(), nil
	}
	who, err := h.deps.Rights(acl.NoWait(ctx), q.Client.Datacenter, token)
	if err == nil && acl.Assumed(who.Rules) && !readsCatalog(who) {
		return nil, errUnchecked
	}
	return who, err
}

func readsCatalog(who *acl.Principal) bool {
	return who.Authorizer.Under(acl.Service, "", acl.Read) && who.Authorizer.Under(acl.Node, "", acl.Read)
}

// doubtEmptyList is like doubt, for a list without names.
func (h *Handler) doubtEmptyList(ctx context.Context, q *question, who *acl.Principal) error {
	if !who.Authorizer.Any(acl.Service, "", acl.Read) {
		return nil
	}
	if dns, err := h.reader(ctx, q, h.deps.DNSToken()); err != nil || !readsCatalog(dns) {
		return fault.Newf(fault.Unavailable,
			"this agent sees no service, but its DNS token (acl.tokens.dns, or else default) may not read all of them: give it service:read and node:read")
	}
	return nil
}

// update returns the present result of each name. It computes only the results that no longer hold.
func (h *Handler) update(ctx context.Context, all *question, names []string) []*result {
	caller := question{
		Form: listed, Token: all.Token, Client: all.Client, OnlyPassing: all.OnlyPassing, Translate: all.Translate, translator: all.translator,
	}
	_ = caller.compile() // only a filter can fail
	l := h.listings.of(caller.key)
	l.working <- struct{}{}
	defer func() { <-l.working }()

	var workers errgroup.Group
	workers.SetLimit(parallelNames)
	results, noWait := make([]*result, len(names)), view.NoWait()
	refreshDatacenters := sync.OnceFunc(func() { h.deps.Datacenters(ctx) })
	for n, name := range names {
		caller.Service = name
		old := l.results[name]
		if old != nil && old.datacenters != nil {
			refreshDatacenters()
		}
		if old != nil && h.holds(noWait, &caller, old) {
			results[n] = old
			continue
		}
		q := caller
		workers.Go(func() error {
			results[n] = h.computeListed(ctx, &q)
			return nil
		})
	}
	_ = workers.Wait() // each result has its own error
	l.results = make(map[string]*result, len(names))
	for n, name := range names {
		l.results[name] = results[n]
	}
	return results
}

func (h *Handler) computeListed(ctx context.Context, q *question) *result {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	res := h.compute(ctx, q, func(view.Subject) {})
	res.body = nil // no request reads it
	if res.home != nil {
		local, _ := json.Marshal(res.home.Instances) // the same type has just been encoded
		res.listing = sha256.Sum256(local)
	}
	return res
}

// readableNames returns the sorted, folded names that may have an answer for a caller. It adds their age to res.
func (h *Handler) readableNames(ctx context.Context, who *acl.Principal, res *result) ([]string, error) {
	known, err := h.names(ctx)
	if err != nil {
		return nil, fault.Newf(fault.Unavailable, `this agent does not know the names of the services: %s; see "consul status"`, err.Error())
	}
	if res.stale = known.Stale; known.Stale {
		res.confirmed = res.confirmed.Add(-known.Age)
	}
	names := known.Services[:0]
	for _, name := range known.Services {
		switch {
		case name == catalog.AllServices:
		case who.Authorizer.Allowed(acl.Service, name, acl.Read):
			names = append(names, catalog.Fold(name))
		default:
			res.filtered = true
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// names returns the local names. While a client agent has no current full copy, it adds the servers' list, which lacks the names
// that have only rules. Extra names do no harm, because each one is looked up.
func (h *Handler) names(ctx context.Context) (view.Names, error) {
	known, err := h.deps.Views.ServiceNames()
	if err != nil || known.Pushed {
		return known, err
	}
	err = errNoServer
	if known.Connected {
		const wait = 500 * time.Millisecond // the changes of the known names wait this long too
		ctx, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		var names []string
		var stale bool
		if names, stale, err = h.deps.ServerNames(ctx); err == nil {
			h.serverNames.Store(&names)
		}
		known.Stale = known.Stale || stale || err != nil
	}
	last := h.serverNames.Load()
	switch {
	case view.Refused(err), last == nil && !known.Complete:
		return known, err
	case last != nil:
		known.Services = append(known.Services, *last...)
	}
	return known, nil
}

var errNoServer = fault.Newf(fault.Unavailable, "it has no full copy, and no server answers")
