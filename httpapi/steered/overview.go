package steered

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/cpu"
)

// maxResponses limits the responses, with their different filters, that an overview keeps for further readers.
const maxResponses = 8

// overview is the state of all names of a listing at one time. The listing's lock guards it.
type overview struct {
	begun           moment // identifies the overview
	answers         []*result
	err             error
	stale, filtered bool
	confirmed       time.Time

	steering  digest // of the answers
	sum       digest // of all that a response is built from
	responses map[digest]*result
}

// add adds the result of a name. A name is listed if it has an answer or a local instance.
func (o *overview) add(a *result) {
	o.stale, o.filtered = o.stale || a.stale, o.filtered || a.filtered
	if a.stale && a.confirmed.Before(o.confirmed) {
		o.confirmed = a.confirmed
	}
	exists := len(a.entries) > 0 || (a.home != nil && len(a.home.Instances) > 0)
	if exists && !a.hidden {
		o.answers = append(o.answers, a)
	}
}

// unlessEqual sets the sums of o. It returns old, whose responses are encoded already, if nothing has changed.
func (o *overview) unlessEqual(old *overview) *overview {
	hash := sha256.New()
	for _, a := range o.answers {
		hash.Write(a.content[:])
	}
	o.steering = digest(hash.Sum(nil))
	for _, a := range o.answers { // the list also has the tags of local instances that get no traffic
		hash.Write(a.registered[:])
	}
	o.sum, o.responses = digest(hash.Sum(nil)), map[digest]*result{}
	if old == nil || old.err != nil || o.err != nil {
		return o
	}
	if old.sum == o.sum && old.stale == o.stale && old.filtered == o.filtered {
		return old
	}
	return o
}

// reportDryRun lets a reader log what the default policy "deny" would hide from it, because a listing belongs to no single token.
func (o *overview) reportDryRun(who *acl.Principal) {
	if !who.DefaultAllow() || who.WithDefault(false).ReadsCatalog() {
		return
	}
	for _, a := range o.answers {
		for _, e := range a.entries {
			who.Allowed(acl.Service, e.Service.Name, acl.Read)
			who.Allowed(acl.Node, e.Node.Name, acl.Read)
		}
	}
}

// respond returns the result of a question about all names. old is the question's last result, or nil. respond returns nil if ctx
// ends first.
func (h *Handler) respond(ctx context.Context, o *overview, q *question, old *result) *result {
	if o.err != nil {
		return failed(o.err)
	}
	if old != nil && old.overview == o.begun {
		return old
	}
	key := digest(sha256.Sum256(fmt.Appendf(nil, "%d %q %q", q.Form, q.Filter, q.NodeMeta)))
	res := o.responses[key]
	if res == nil {
		res = &result{stale: o.stale, filtered: o.filtered, confirmed: o.confirmed, overview: o.begun}
		if h.encodeList(ctx, res, o, q) != nil {
			return nil
		}
		if len(o.responses) < maxResponses {
			o.responses[key] = res
		}
	}
	return new(*res) // shares the body, but gets the index of its own watch
}

// encodeList gives res its body. It fails only if ctx ends.
func (h *Handler) encodeList(ctx context.Context, res *result, o *overview, q *question) error {
	work := func(t *cpu.Turn) (*result, error) {
		if q.Form == Services {
			encodeServices(t, res, q, o.answers)
		} else {
			encodeChecks(t, res, q, o.answers, o.steering)
		}
		return res, nil
	}
	if q.Filter != "" { // it may be slow, so it must not hold the lock of all lists
		_, err := cpu.Scan(ctx, cpu.Rows(len(o.answers), q.Filter), work)
		return err
	}
	if !h.scanning.take(ctx) {
		return ctx.Err()
	}
	defer h.scanning.release()
	_, err := work(nil)
	return err
}
