package readcache

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/cpu"
	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/internal/memory"
	"consul.internal/internal/sleep"
	"consul.internal/rpc"
)

// read is one cached read in Replies.
type read[Req, Resp any] struct {
	*Replies
	method  rpc.Method[Req, Resp]
	request Req
	key     key
	token   string
	target  string   // the datacenter that is asked
	seen    sighting // of the request's service, when the read began
	control *rpc.CacheControl
}

// answer returns the servers' reply, or else their last one. If after is not 0, the read is a blocking query.
func (r *read[Req, Resp]) answer(ctx context.Context, after uint64, wait time.Duration) (*Resp, error) {
	switch in := any(&r.request).(type) {
	case *rpc.ServiceRequest:
		r.seen = r.look(ctx, r.target, in)
	case *rpc.QueryExecuteRequest:
		r.seen = r.lookAtQuery(ctx, r.target, in)
	}
	var reply *Resp
	var err error
	switch last, _ := r.usable(ctx); {
	case last == nil:
		reply, err = r.fetch(ctx, after, wait)
	case last.index > after && r.seen.confirms(last) && r.control.IsFresh(r.seen.age) && r.trusts(ctx, last):
		return r.repeatCurrent(ctx, last)
	case !r.control.AllowsAfterError(r.clock.Since(last.confirmed)):
		reply, err = r.fetch(ctx, after, wait)
	case after > 0 && last.index <= after:
		reply, err = r.block(ctx, after, wait)
	default:
		reply, err = r.poll(ctx, after, wait)
	}
	if !unanswered(err) || ctx.Err() != nil {
		return reply, err
	}
	last, denial := r.usable(ctx) // the token may have expired meanwhile
	if last == nil || !r.control.AllowsAfterError(r.clock.Since(last.confirmed)) {
		return nil, cmp.Or(denial, err)
	}
	return r.repeat(ctx, last, after)
}

// trusts reports whether a server's decision about the token of a reply still holds.
func (r *read[Req, Resp]) trusts(ctx context.Context, last *entry) bool {
	if r.clock.Since(last.asked) >= r.pushed.Trust {
		return false
	}
	now, err := r.tokens.current(ctx, r.token)
	return err == nil && now == last.rights
}

// usable returns the last reply if the token may still see it, and otherwise nil. The error says why a token may see nothing.
func (r *read[Req, Resp]) usable(ctx context.Context) (*entry, error) {
	last := r.last.get(r.key)
	if last == nil {
		return nil, nil
	}
	now, err := r.tokens.offline(ctx, r.token)
	if err != nil {
		return nil, err
	}
	if rightsOf(now) != last.rights && !r.stillReadable(now, last) {
		return nil, nil
	}
	return last, nil
}

// stillReadable reports whether a token may see a reply that the servers have filtered for its former rights.
func (r *read[Req, Resp]) stillReadable(now *acl.Principal, last *entry) bool {
	reply := new(Resp)
	return !acl.Assumed(now.Rules) && r.codec.Decode(last.reply, reply) == nil && mayRead(now.Authorizer, &r.request, reply)
}

// fetch asks the servers once, and keeps their reply.
func (r *read[Req, Resp]) fetch(ctx context.Context, after uint64, wait time.Duration) (*Resp, error) {
	req := r.request
	opts := rpc.ReadOf(&req)
	opts.MinIndex, opts.MaxWait = after, wait
	asked, known := r.clock.Now(), r.offerKnown(&req)
	reply, flight := new(Resp), r.flights.begin(r.method.Name)
	defer r.flights.end(flight)
	err := r.forward(ctx, r.method.Name, &req, reply)
	if refused(err) {
		r.last.drop(r.key)
	}
	if err != nil {
		return nil, err
	}
	r.heardFrom(r.target)
	if list, ok := any(reply).(*rpc.ServicesReply); ok && list.AsKnown && known != nil {
		return r.renew(ctx, known, &list.ReadMeta)
	}
	if err := r.keep(ctx, reply, asked, flight); err != nil {
		r.last.drop(r.key) // the read has succeeded all the same, but an older reply must not follow this one
	}
	return reply, nil
}

// offerKnown tells the server of the list of services that the agent has, which no view can confirm. It returns that entry, or nil.
func (r *read[Req, Resp]) offerKnown(req *Req) *entry {
	in, ok := any(req).(*rpc.ServicesRequest)
	if !ok || in.MinIndex > 0 {
		return nil
	}
	last := r.last.get(r.key)
	if last != nil {
		in.Known = last.version
	}
	return last
}

// renew returns a reply that a server has just confirmed with meta.
func (r *read[Req, Resp]) renew(ctx context.Context, last *entry, meta *rpc.ReadMeta) (*Resp, error) {
	renewed := *last
	renewed.confirmed = r.clock.Now().Add(-meta.LastContact)
	r.last.replace(last, &renewed)
	reply, err := r.recall(ctx, last)
	if err == nil {
		*rpc.MetaOf(reply) = *meta
	}
	return reply, err
}

// keep stores a reply as the last one.
func (r *read[Req, Resp]) keep(ctx context.Context, reply *Resp, asked time.Time, f *flight) (err error) {
	meta := rpc.MetaOf(reply)
	e := &entry{key: r.key, owner: ownerOf(r.token), target: r.target, index: meta.Index, confirmed: r.clock.Now().Add(-meta.LastContact)}
	e.asked, e.source, e.listed = asked, r.seen.source, r.seen.listed
	switch reply := any(reply).(type) {
	case *rpc.InstancesReply:
		e.applied = reply.Applied
	case *rpc.ServicesReply:
		e.version = reply.Version
	case *rpc.QueryExecuteReply:
		if isSettled(reply) && reply.Applied.Cluster == r.seen.cluster {
			e.applied = reply.Applied.Index
		}
	}
	if e.rights, err = r.tokens.current(ctx, r.token); err != nil {
		return err
	}
	if e.reply, err = cpu.Compute(ctx, cpu.SizeOf(reply), func() ([]byte, error) { return r.codec.Encode(reply) }); err != nil {
		return err
	}
	r.decoded.Put(&e.reply[0], new(*reply))
	result, isQuery := any(reply).(*rpc.QueryExecuteReply)
	if !isQuery {
		r.last.put(e)
		return nil
	}
	e.renew = func(ctx context.Context) { _, _ = r.fetch(ctx, 0, 0) } // fetch keeps or drops the reply
	r.flights.unlessOutdated(f, result, func() { r.last.put(e) })
	return nil
}

// poll asks the servers, but leaves the read to the background if they are silent or slow.
func (r *read[Req, Resp]) poll(ctx context.Context, after uint64, wait time.Duration) (*Resp, error) {
	if !r.isSilent(r.target) {
		brief := deadline.With(ctx, time.Now().Add(patience), time.Now().Add(rpc.MaxWait)) // a busy server is not silent
		defer brief.Cancel()
		if reply, err := r.fetch(brief, after, wait); err == nil || brief.Err() == nil {
			return reply, err
		}
	}
	return nil, r.giveUp(ctx)
}

// giveUp continues the read in the background, unless its client has left. It returns the error of a read that has waited in vain.
func (r *read[Req, Resp]) giveUp(ctx context.Context) error {
	if ctx.Err() != nil {
		return fault.With(fault.Unavailable, context.Cause(ctx))
	}
	r.refresh(r.key, r.target, func(life context.Context) { _, _ = r.fetch(cpu.Inherit(life, ctx), 0, 0) }) // fetch keeps or drops the reply
	return fault.Newf(fault.Unavailable, "no server of datacenter %s has answered in time: check them with \"consul status\"", r.target)
}

// block repeats a blocking query until a server answers it or its time is up. A client would call again at once if it got its own
// index back earlier.
func (r *read[Req, Resp]) block(ctx context.Context, after uint64, wait time.Duration) (*Resp, error) {
	wait = cmp.Or(wait, rpc.DefaultWait)
	end := time.Now().Add(wait)
	bounded, cancel := context.WithTimeout(ctx, wait+wait/16+patience) // the servers add up to a sixteenth
	defer cancel()
	for {
		reply, err := r.fetch(bounded, after, max(time.Until(end), time.Nanosecond))
		switch {
		case err != nil && bounded.Err() != nil:
			return nil, r.giveUp(ctx)
		case !unanswered(err):
			return reply, err
		}
		if !sleep.For(ctx, min(sleep.Jitter(patience), time.Until(end))) || !time.Now().Before(end) {
			return nil, err
		}
	}
}

// repeat returns the last reply while no server answers, with its age.
func (r *read[Req, Resp]) repeat(ctx context.Context, last *entry, after uint64) (*Resp, error) {
	reply, err := r.recall(ctx, last)
	if err != nil {
		return nil, err
	}
	meta, age := rpc.MetaOf(reply), r.clock.Since(last.confirmed)
	meta.FromMemory, meta.Age, meta.LastContact, meta.KnownLeader = true, age, age, false
	meta.NotModified = after > 0 && meta.Index <= after
	return reply, nil
}

// repeatCurrent returns the last reply, which the views have confirmed.
func (r *read[Req, Resp]) repeatCurrent(ctx context.Context, last *entry) (*Resp, error) {
	renewed := *last
	if renewed.confirmed = r.clock.Now().Add(-r.seen.age); renewed.confirmed.Sub(last.confirmed) > time.Second { // Age has whole seconds
		r.last.replace(last, &renewed)
	}
	reply, err := r.recall(ctx, last)
	if err != nil {
		return nil, err
	}
	if result, ok := any(reply).(*rpc.QueryExecuteReply); ok { // clients take the first instance
		list := slices.Clone(result.Instances)
		rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
		result.Instances = list
	}
	meta := rpc.MetaOf(reply)
	meta.FromMemory, meta.Age, meta.LastContact, meta.KnownLeader, meta.NotModified = true, r.seen.age, 0, true, false
	return reply, nil
}

// recall returns a copy of a kept reply. It may share its records with other copies.
func (r *read[Req, Resp]) recall(ctx context.Context, last *entry) (*Resp, error) {
	if account, size := memory.AccountOf(ctx), decodedBytes*len(last.reply); len(last.reply) >= memory.Small && !account.Afford(size) {
		if err := account.Await(ctx, size, len(last.reply)); err != nil {
			return nil, err
		}
	}
	if known, ok := r.decoded.Get(&last.reply[0]); ok {
		return new(*known.(*Resp)), nil
	}
	return cpu.Compute(ctx, len(last.reply)*cpu.Decoding, func() (*Resp, error) {
		reply := new(Resp)
		if err := r.codec.Decode(last.reply, reply); err != nil {
			return nil, err
		}
		r.decoded.Put(&last.reply[0], new(*reply))
		return reply, nil
	})
}
