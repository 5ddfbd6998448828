package replication

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/notify"
	"consul.internal/internal/shell"
	"consul.internal/internal/sleep"
	"consul.internal/model/condition"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"go.uber.org/zap"
)

const (
	// exchangeTimeout is how long a leader waits for another datacenter's leader. It allows for an election there.
	exchangeTimeout = 3 * time.Second
	// exchangeTick is how often a leader checks whether it is time to exchange promotions with any datacenter.
	exchangeTick = 2 * time.Second
	// exchangeRetry is the longest pause after an exchange that failed, or that left the two datacenters in disagreement.
	exchangeRetry = 15 * time.Second
	// exchangeIdle is the pause between exchanges of promotions with a datacenter that agrees on the primary. A change in that
	// datacenter's live servers cuts the pause short.
	exchangeIdle = 10 * time.Minute
)

// promotions is a server's in-memory state for promotions.
type promotions struct {
	pauses   chan pause    // requests to stop the tasks of RunWithPrimary; see paused
	editing  backend.Lock  // serializes editPromotionRecord
	asking   backend.Lock  // serializes the remote call in awaitPromoted
	due      chan struct{} // wakes SpreadPromotions
	asked    chan struct{} // closed after this process's first round of exchanges
	hasAsked func()        // closes asked

	lostData atomic.Bool // this datacenter was promoted but has lost its data; see resume

	mu        sync.Mutex
	peers     map[string]*peer    // by datacenter; empty unless this server is the leader
	confirmed promotion.Promotion // the last promotion whose datacenter has confirmed the takeover; see awaitPromoted
}

// peer is what the leader has learned from exchanging promotions with a remote datacenter.
type peer struct {
	servers    string // IDs of the datacenter's live servers at the last exchange
	next       time.Time
	failures   int  // exchanges in a row without an agreement
	unverified bool // a caller claimed that the datacenter was promoted, and verification failed

	reply   *rpc.ExchangeReply // the latest reply; nil if there was none since the last promotion
	refusal promotion.Refusal  // why the local datacenter refuses the latest promotion that the peer sent
}

func (p *promotions) init() {
	p.editing, p.asking, p.due = backend.NewLock(), backend.NewLock(), make(chan struct{}, 1)
	p.pauses, p.asked = make(chan pause), make(chan struct{})
	p.hasAsked = sync.OnceFunc(func() { close(p.asked) })
	p.peers = map[string]*peer{}
}

func (p *promotions) wake() {
	notify.Signal(p.due)
}

// reset forgets the exchanges so far.
func (p *promotions) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.peers)
}

// refuses reports whether the local datacenter has received a promotion of the given datacenter and refused it.
func (p *promotions) refuses(datacenter string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for name, o := range p.peers {
		if (name == datacenter && o.unverified) || (o.refusal != "" && o.reply.Primary == datacenter) {
			return true
		}
	}
	return false
}

// refusesAny is like refuses, for any datacenter.
func (p *promotions) refusesAny() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(p.peers)), func(o *peer) bool { return o.refusal != "" })
}

// noteUnverified handles a promotion of the given datacenter that failed verification. It makes the leader ask both that datacenter and the
// current primary. Anybody can send a promotion, so the leader reports a problem only if these replies confirm it.
func (s *Replicator) noteUnverified(datacenter string) {
	p := &s.promotions
	p.mu.Lock()
	defer p.mu.Unlock()
	if o := p.peers[datacenter]; o != nil && !o.unverified {
		o.unverified = true
		if own := p.peers[s.Primary()]; own != nil && own.failures == 0 {
			own.next = time.Time{}
		}
		if o.failures == 0 {
			o.next = time.Time{}
		}
	}
}

// SpreadPromotions exchanges promotions with other datacenters until ctx is done. It runs on the leader.
//
// A current or former primary contacts all datacenters. A secondary contacts its primary and any datacenter whose promotion it
// could not verify. While its replication fails, it also contacts a random datacenter. Datacenters that agree on the primary are
// contacted again after exchangeIdle, or when their servers change.
func (s *Replicator) SpreadPromotions(ctx context.Context) {
	p := &s.promotions
	defer func() { // drop in-memory state, which the next leader may invalidate
		p.reset()
		p.lostData.Store(false)
		s.unreplicated.begin()
	}()
	var last promotion.Promotion
	var search peer // paces the random exchanges
	var tidied time.Time
	tick := time.NewTicker(exchangeTick)
	defer tick.Stop()
	for ctx.Err() == nil {
		if now := s.PromotionsInForce().Last(); now.Compare(last) != 0 {
			last = now
			p.reset()
		}
		var wg sync.WaitGroup
		for _, datacenter := range s.dueExchanges(&search) {
			wg.Go(func() { _, _ = s.exchange(ctx, datacenter, nil) }) // exchange schedules its own retry
		}
		wg.Wait()
		p.hasAsked()
		if time.Since(tidied) >= exchangeRetry {
			s.dropUnusedOverrides(ctx)
			tidied = time.Now()
		}
		select {
		case <-tick.C:
		case <-p.due:
		case <-ctx.Done():
		}
	}
}

// dueExchanges returns the datacenters to talk to now.
func (s *Replicator) dueExchanges(search *peer) (due []string) {
	remote, primary, now := s.RemoteDatacenters(), s.Primary(), time.Now()
	toAll := s.IsPrimary() || s.PromotionsInForce().Last().Names(s.Config.Datacenter)
	p := &s.promotions
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.peers, func(name string, _ *peer) bool { return remote[name] == nil })
	var others []string
	for name, servers := range remote {
		var alive []string
		for _, sv := range servers {
			if !sv.Failed {
				alive = append(alive, sv.ID)
			}
		}
		slices.Sort(alive)
		o := p.peer(name)
		if ids := strings.Join(alive, " "); ids != o.servers {
			o.servers, o.next, o.failures = ids, time.Time{}, 0
		}
		switch wanted := toAll || name == primary || o.unverified || o.refusal != ""; {
		case wanted && !now.Before(o.next):
			due = append(due, name)
		case len(alive) > 0:
			others = append(others, name)
		}
	}
	switch failing := slices.ContainsFunc(s.Replications(), func(r ReplicationStatus) bool { return r.Error != "" }); {
	case !failing:
		*search = peer{}
	case len(others) > 0 && !now.Before(search.next):
		search.retry()
		due = append(due, others[rand.N(len(others))])
	}
	return due
}

// peer returns the entry of a datacenter. The caller holds p.mu.
func (p *promotions) peer(datacenter string) *peer {
	if p.peers[datacenter] == nil {
		p.peers[datacenter] = new(peer)
	}
	return p.peers[datacenter]
}

func (o *peer) retry() {
	o.failures++
	o.next = time.Now().Add(sleep.Doubled(o.failures, time.Second, exchangeRetry))
}

// sendPromotions calls the leader of another datacenter.
func (s *Replicator) sendPromotions(ctx context.Context, datacenter string, in *rpc.ExchangeRequest) (*rpc.ExchangeReply, error) {
	ctx, cancel := rpc.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	in.Datacenter = datacenter
	out, err := rpc.Call(ctx, s.Remote, rpc.PromotionExchange, in)
	if err != nil {
		return nil, err
	}
	return out, out.History.Validate()
}

// exchange sends the current promotions to a remote datacenter, considers the promotions in the reply, and records the outcome.
func (s *Replicator) exchange(ctx context.Context, datacenter string, trial *promotion.Promotion) (*rpc.ExchangeReply, error) {
	in := &rpc.ExchangeRequest{History: s.PromotionsInForce(), Trial: trial}
	if secret := s.witnessSecret(); secret != "" {
		in.Witness = promotion.Fingerprint(secret)
	}
	var refusal promotion.Refusal
	out, err := s.sendPromotions(ctx, datacenter, in)
	if err == nil {
		refusal, err = s.consider(ctx, out.History, s.vouches(datacenter, out))
	}
	if trial == nil && s.PromotionsInForce().Last().Compare(in.History.Last()) == 0 {
		s.noteExchange(datacenter, out, refusal, err)
	}
	return out, err
}

// noteExchange schedules the next exchange with a datacenter, and logs a new problem.
func (s *Replicator) noteExchange(datacenter string, out *rpc.ExchangeReply, refusal promotion.Refusal, err error) {
	p := &s.promotions
	p.mu.Lock()
	defer p.mu.Unlock()
	o := p.peer(datacenter)
	if err != nil {
		o.retry()
		// The datacenter is down, so retry rarely: each attempt causes two seconds of calls on the WAN links. An exchange starts
		// anyway when its servers come back.
		if o.servers == "" && o.failures > 1 && datacenter != s.Primary() && !o.unverified {
			o.next = time.Now().Add(sleep.Jitter(exchangeIdle))
		}
		return
	}
	before := s.peerProblem(datacenter, o)
	o.reply, o.refusal, o.unverified = out, refusal, false
	problem := s.peerProblem(datacenter, o)
	if problem != before && problem.Text != "" {
		s.Log.Error("a promotion needs an operator",
			zap.String("datacenter", problem.Datacenter), zap.String("problem", problem.Text))
	}
	if problem.Text != "" || (out.Unsaved && s.IsPrimary()) {
		o.retry()
		return
	}
	o.failures, o.next = 0, time.Now().Add(sleep.Jitter(exchangeIdle))
}

// peerProblem returns what is wrong between this datacenter and another one, or the zero value.
func (s *Replicator) peerProblem(datacenter string, o *peer) (problem condition.FederationProblem) {
	own := s.Config.Datacenter
	switch {
	case o.reply == nil:
	case o.refusal != "" && o.reply.History.Last().Datacenter == own:
		return lostDataProblem(own)
	case o.reply.Refusal != "" && datacenter == s.Primary() && o.reply.Primary != datacenter:
		return lostDataProblem(datacenter)
	case o.refusal != "":
		promoted := o.reply.History.Last().Datacenter
		return condition.FederationProblem{Code: condition.PromotionNotFollowed.Code, Value: promoted, Datacenter: promoted, Text: fmt.Sprintf(
			"%s was promoted, and %s does not follow it: %s", promoted, own, o.refusal.Reason()),
		}.Advising("; if the promotion is right, run in %s: consul federation accept %s; otherwise run in %s: consul federation promote",
			own, shell.Args(promoted), s.Primary())
	case !s.IsPrimary():
	case o.reply.Refusal != "":
		return condition.FederationProblem{Code: condition.PromotionNotFollowed.Code, Value: own, Datacenter: datacenter, Text: fmt.Sprintf(
			"%s does not follow the promotion of %s: %s", datacenter, own, o.reply.Refusal.Reason()),
		}.Advising("; run in %s: consul federation accept %s", datacenter, shell.Args(own))
	case o.reply.Uncopied && o.reply.Primary == own:
		return condition.FederationProblem{Code: condition.ChangesSaved.Code, Value: own, Datacenter: datacenter, Text: fmt.Sprintf(
			"%[1]s has saved changes that %[2]s has never copied; \"consul federation status\" in %[1]s names the file",
			datacenter, own)}
	}
	return problem
}

// PromotionProblems returns the problems that an operator must fix after a change of primary. Only the leader knows the problems of
// remote datacenters.
func (s *Replicator) PromotionProblems() (all []condition.FederationProblem) {
	for _, saved := range s.savedFiles() {
		all = append(all, s.savedProblem(saved))
	}
	if problem := s.unreplicatedFileProblem(); problem != "" {
		all = append(all, condition.FederationProblem{Code: condition.ChangesUnsaved.Code, Datacenter: s.Primary(), Text: problem})
	}
	p := &s.promotions
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(p.peers)) {
		if problem := s.peerProblem(name, p.peers[name]); problem.Text != "" && !slices.Contains(all, problem) {
			all = append(all, problem)
		}
	}
	return all
}
