package steered

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/cpu"
	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/view"
)

const (
	// parallelNames is how many names of all listings may wait for a server at once. It leaves DNS most of a mirror's pending slots.
	parallelNames = 128
	// batchNames is how many names a listing computes before another listing gets its turn.
	batchNames = 32
	// headStart is how long a name is computed alone. One that takes longer probably waits for a server, so the next one begins.
	headStart = 250 * time.Microsecond
	// maxSwitches limits the switches for which a listing follows a name separately. Each proxy has one.
	maxSwitches = 8
)

// listing keeps the result of each local name for one audience, so that one change recomputes one name. It outlasts the requests.
type listing struct {
	audience
	each question // the question for each name, without Service

	// listings.mu guards these.
	used  time.Time
	names int

	working lock               // guards the rest
	results map[string]*result // by folded name
	latest  *overview
	covers  moment // latest has all changes before this
}

// newListing returns an empty listing. It keeps the rights that its first reader has now, and none of that reader's identity, so
// no later change of one token affects the others.
func newListing(a audience, q *question, who *acl.Principal) *listing {
	return &listing{audience: a, working: make(lock, 1), results: map[string]*result{}, each: question{
		Form: listed, Client: q.Client, OnlyPassing: q.OnlyPassing, Translate: q.Translate, translator: q.translator,
		reader: &acl.Principal{Authorizer: who.Authorizer, Rules: who.Rules, Remote: who.Remote},
	}}
}

// computeAll answers a question that covers all names, with all changes before since. It returns old if nothing has changed,
// and nil if ctx ends first.
func (h *Handler) computeAll(ctx context.Context, q *question, since moment, old *result) *result {
	checking, cancel := context.WithTimeout(deadline.Detach(ctx), lookupTimeout)
	defer cancel()
	who, err := h.reader(checking, q.Token)
	if err != nil {
		return failed(err)
	}
	l, err := h.listings.of(q, who)
	if err != nil {
		return failed(err)
	}
	if !l.working.take(ctx) {
		return nil
	}
	defer l.working.release()
	if l.covers < since {
		o := &overview{begun: h.now(), confirmed: time.Now()}
		o.err = h.answerAll(ctx, l, o)
		if ctx.Err() != nil {
			return nil
		}
		l.latest, l.covers = o.unlessEqual(l.latest), o.begun
	}
	if old == nil {
		l.latest.reportDryRun(who)
	}
	return h.respond(ctx, l.latest, q, old)
}

// answerAll adds to o the results of the names that a listing's readers see, in the order of the names.
//
// A name that cannot be answered is left out. Traefik reads each listed name, and one failed read would cost it all routes.
func (h *Handler) answerAll(ctx context.Context, l *listing, o *overview) error {
	names, err := h.readableNames(ctx, l.each.reader, o)
	if err != nil {
		return err
	}
	if err := h.followed.check(l.rights, len(names)); err != nil {
		return err
	}
	if err := h.listings.resize(l, len(names)); err != nil {
		return err
	}
	if h.update(ctx, l, names); ctx.Err() != nil {
		return ctx.Err()
	}
	var failure error
	for _, name := range names {
		if a := l.results[name]; a.err != nil {
			failure = a.err
		} else {
			o.add(a)
		}
	}
	if err := h.followed.check(l.rights, len(names)); err != nil || len(o.answers) > 0 {
		return err
	}
	return cmp.Or(failure, h.doubtEmptyList(ctx, l.each.reader))
}

// reader returns the rights of a token in the local datacenter.
func (h *Handler) reader(ctx context.Context, token string) (*acl.Principal, error) {
	if h.deps.Rights == nil {
		return acl.Unguarded(), nil
	}
	who, err := h.deps.Rights(acl.NoWait(ctx), h.deps.Agent.Datacenter, token)
	if err == nil && acl.Assumed(who.Rules) && !who.ReadsCatalog() {
		return nil, errUnchecked
	}
	return who, err
}

// doubtEmptyList is like doubt, for a list without names.
func (h *Handler) doubtEmptyList(ctx context.Context, who *acl.Principal) error {
	if !who.Any(acl.Service, "", acl.Read) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if dns, err := h.reader(ctx, h.deps.DNSToken()); err != nil || !dns.ReadsCatalog() {
		return fault.Newf(fault.Unavailable,
			"this agent sees no service, but its DNS token (acl.tokens.dns, or else default) may not read all of them: give it service:read and node:read")
	}
	return nil
}

// update computes the results of the sorted names that no longer hold. If ctx ends, it keeps what it has for the next reader.
func (h *Handler) update(ctx context.Context, l *listing, names []string) {
	var workers sync.WaitGroup
	var mu sync.Mutex
	for batch := range slices.Chunk(h.outdated(ctx, l, names), batchNames) {
		if h.computing.Acquire(ctx, int64(len(batch))) != nil {
			break
		}
		h.scanning.take(deadline.Detach(ctx))
		for _, name := range batch {
			done := make(chan struct{})
			workers.Go(func() {
				defer h.computing.Release(1)
				defer close(done)
				mu.Lock()
				old := l.results[name]
				mu.Unlock()
				res := h.computeListed(ctx, l.each, name, old)
				mu.Lock()
				defer mu.Unlock()
				l.results[name] = res
			})
			select {
			case <-done:
			case <-time.After(headStart):
			}
		}
		h.scanning.release()
	}
	workers.Wait()
	if len(l.results) > len(names) {
		maps.DeleteFunc(l.results, func(name string, _ *result) bool {
			_, found := slices.BinarySearch(names, name)
			return !found
		})
	}
}

// outdated returns the names without a result that still holds.
func (h *Handler) outdated(ctx context.Context, l *listing, names []string) (out []string) {
	for _, res := range l.results {
		if res.datacenters != nil {
			h.deps.Datacenters(ctx) // renews the list, for which holds does not wait
			break
		}
	}
	if !h.scanning.take(ctx) {
		return nil
	}
	defer h.scanning.release()
	noWait := view.NoWait()
	for _, name := range names {
		if old := l.results[name]; old == nil || !h.holds(noWait, &l.each, old) {
			out = append(out, name)
		}
	}
	return out
}

func (h *Handler) computeListed(ctx context.Context, q question, name string, old *result) *result {
	ctx, cancel := context.WithTimeout(deadline.Detach(ctx), lookupTimeout) // other readers get this result too
	defer cancel()
	q.Service, q.missed = name, old.missed(&q)
	res := h.compute(ctx, deadline.Detach(ctx), &q, func(view.Subject) {})
	res.body = nil // no request reads it
	for _, v := range variantsOf(q, res) {
		other := h.compute(ctx, deadline.Detach(ctx), v, func(view.Subject) {})
		other.body, other.entries = nil, nil
		res.variants = append(res.variants, variant{v, other})
		res.content = sha256.Sum256(fmt.Append(nil, res.content, other.content, other.err != nil))
		switch { // keep Traefik from a read that fails; see answerAll
		case other.err == nil:
		case len(v.Switches) > 0:
			res.switchedOff = append(res.switchedOff, v.Switches...)
		default:
			res.err = cmp.Or(res.err, other.err)
		}
	}
	if res.home != nil {
		_ = cpu.Run(deadline.Detach(ctx), cpu.SizeOf(res.home.Instances), func() { // as in compute
			local, _ := json.Marshal(res.home.Instances) // the same type has just been encoded
			res.registered = sha256.Sum256(local)
		})
	}
	return res
}

// missed returns the lookups in remote datacenters that have just failed for res or its variants. res may be nil.
func (res *result) missed(q *question) (out []lookup) {
	if res == nil {
		return nil
	}
	for _, l := range res.lookups {
		if l.err != nil && !q.isLocal(l.datacenter) && time.Since(l.ended) < lookupTimeout {
			out = append(out, l)
		}
	}
	for _, v := range res.variants {
		out = append(out, v.missed(q)...)
	}
	return out
}

// variantsOf returns the other questions that Traefik may ask about a name, by its listed tags. Their answers can change or fail
// while the name's plain answer stays. The lists must then change too; see SteeringCheck.
func variantsOf(q question, res *result) (out []*question) {
	var all []*catalog.Instance
	for _, l := range res.lookups {
		if svc := l.readable(); svc != nil {
			all = append(all, svc.Instances...)
		}
	}
	switches := map[string]bool{}
	local, others := res.listed()
	for _, i := range slices.Concat(local, others) {
		for _, tag := range i.Service.Tags {
			if isSwitch(tag) {
				switches[tag] = true
			}
			inMesh := isMesh(tag) && i.Service.Proxy.DestinationServiceName == ""
			q.Connect = q.Connect || inMesh
		}
	}
	q.Form, q.OnlyPassing = Health, q.OnlyPassing && !q.Connect
	if q.Connect {
		out = append(out, new(q))
	}
	for _, tag := range slices.Sorted(maps.Keys(switches))[:min(len(switches), maxSwitches)] {
		if q.Switches = []string{tag}; len(withTags(all, q.Switches)) < len(all) {
			out = append(out, new(q))
		}
	}
	return out
}
