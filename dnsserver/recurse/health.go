package recurse

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/internal/sleep"
)

// This file decides whether an upstream is down. Failed queries alone do not prove it, because the queried domain may be at fault.
// They only trigger a probe with other names, and the probe decides.

const (
	// suspectAfter is the number of consecutive failed queries that triggers a probe.
	suspectAfter = 2
	// probeEvery is the pause between the probes of an upstream that is down.
	probeEvery = 5 * time.Second
	// logEvery is the minimum interval between repeats of a warning about the same upstream, zone or quota.
	logEvery = time.Minute
	// delayWeight is the number of replies over which remote.delay is averaged.
	delayWeight = 8
)

// replied marks u as up and updates its latency, given when the query was sent. If q is not empty, later probes use q.
func (r *Recursor) replied(u *remote, q routedQuestion, sent time.Time) {
	now := time.Now()
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.repliedAt.IsZero() {
		u.delay = now.Sub(sent)
	}
	u.delay += (now.Sub(sent) - u.delay) / delayWeight
	u.repliedAt, u.failures = now, 0
	if q.Name != "" {
		u.question = q
	}
	u.down.Store(false)
	if u.reported {
		u.reported = false
		r.deps.Logger.Info("an upstream DNS server answers again", zap.Stringer("server", u.addr))
	}
}

// failed records that a query sent at the given time got no reply. After suspectAfter consecutive failures, it starts probing the
// upstream.
func (r *Recursor) failed(u *remote, zone string, sent time.Time, err error) {
	if r.ctx.Err() != nil {
		return
	}
	u.noteError(err)
	if !u.down.Load() && (errors.Is(err, errGarbage) || (!isTimeout(err) && !errors.Is(err, ErrBusy))) {
		r.warn(u, zone, "a query to an upstream DNS server failed; check the server and its address", err)
	}
	u.mu.Lock()
	if !u.repliedAt.After(sent) {
		u.failures++
	}
	suspect := u.failures >= suspectAfter
	u.mu.Unlock()
	if suspect {
		r.startWatch(u, zone)
	}
}

// inDoubt reports whether u is down, or has missed enough queries to be probed.
func (u *remote) inDoubt() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.down.Load() || u.failures >= suspectAfter
}

// startWatch runs r.watch for u in the background, if it is not already running.
func (r *Recursor) startWatch(u *remote, zone string) {
	if !u.watched.Swap(true) {
		r.tasks.Go(func() { r.watch(u, zone) })
	}
}

func (u *remote) noteError(err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.lastErr, u.lastErrAt = err, time.Now()
}

// warn logs a problem with an upstream, at most once per logEvery for each upstream.
func (r *Recursor) warn(u *remote, zone, text string, err error) {
	if !u.failLog.Allow(logEvery) {
		return
	}
	of := zap.Skip()
	if zone != "" {
		of = zap.String("zone", zone)
	}
	r.deps.Logger.Warn(text, zap.Stringer("server", u.addr), of, zap.Error(err))
}

// watch probes an upstream until it replies or is no longer in use.
func (r *Recursor) watch(u *remote, zone string) {
	defer u.watched.Store(false)
	for r.remotes.find(u.addr) == u {
		began := time.Now()
		_, err := r.probe(r.ctx, u, zone)
		if err == nil || r.ctx.Err() != nil || !r.markDown(u, zone, began, err) {
			sleep.For(r.ctx, time.Second) // a flood of unanswered queries must not cause a flood of probes
			return
		}
		if !sleep.For(r.ctx, probeEvery) || !u.down.Load() {
			return
		}
	}
}

// markDown records a failed probe. It reports false if the upstream has replied to another query since the probe began.
func (r *Recursor) markDown(u *remote, zone string, began time.Time, err error) bool {
	u.noteError(err)
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.repliedAt.After(began) {
		return false
	}
	if !u.down.Swap(true) {
		u.reported = true
		r.warn(u, zone, "an upstream DNS server does not answer, and is asked last until it does; check the server and the way to it", err)
	}
	return true
}

// probe queries an upstream for the zone's SOA record, or for the root's NS records if zone is empty. It also repeats a recent
// client question, because a resolver without internet access does not answer for the root. It returns a reply, preferring a usable
// one, or an error if neither query got a reply.
func (r *Recursor) probe(ctx context.Context, u *remote, zone string) (*dns.Msg, error) {
	questions := []dns.Question{{Name: ".", Qtype: dns.TypeNS, Qclass: dns.ClassINET}}
	if zone != "" {
		questions[0].Name, questions[0].Qtype = zone, dns.TypeSOA
	}
	u.mu.Lock()
	last := u.question
	u.mu.Unlock()
	if last.Name != "" && (r.deps.StillRouted == nil || r.deps.StillRouted(last.Question, last.zone)) {
		questions = append(questions, last.Question)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	sent := time.Now()
	replies, errs := make([]*dns.Msg, len(questions)), make([]error, len(questions))
	var wg sync.WaitGroup
	for i, q := range questions {
		wg.Go(func() {
			defer r.recovered(q.Name, &errs[i])
			x := exchange{r: r, u: u, q: &Query{Question: q, RD: true}, end: sent.Add(r.settings.Load().cfg.Timeout)}
			if replies[i], _, errs[i] = x.ask(ctx, q.Name); errs[i] != nil {
				return
			}
			r.replied(u, routedQuestion{}, sent)
			if unusable(replies[i], true) == nil {
				cancel()
			}
		})
	}
	wg.Wait()
	var best *dns.Msg
	for i, m := range replies {
		if errs[i] == nil && (best == nil || unusable(m, true) == nil) {
			best = m
		}
	}
	if best == nil {
		return nil, errs[0]
	}
	return best, nil
}
