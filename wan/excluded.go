package wan

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/gossip"
	"consul.internal/internal/sleep"
)

// The pool does not probe a rival that it keeps out, and gossip about a dead server goes on for a while. This file records
// such rivals, and finds out whether they run.

const (
	// duplicateEvent is the name of the gossip event that carries a sightingReport.
	duplicateEvent = "consul:rival"
	// excludedLife is how long a rival that is kept out of the pool is remembered after its last message.
	excludedLife = 5 * time.Minute
	// excludedRenewal is how often the other servers hear of it again.
	excludedRenewal = time.Minute
	// maxExcluded is the maximum number of such servers.
	maxExcluded = 256
	// duplicateProbePause is the time between the probes of one, and rivalProbeTimeout how long it may take to answer.
	duplicateProbePause   = 2 * time.Second
	duplicateProbeTimeout = 5 * time.Second
	// rumorLife is the longest time for which the pool lists a dead server as alive. A rival whose messages go on for longer
	// runs, although a firewall may drop the probes.
	rumorLife = 90 * time.Second
	// duplicateJoins is how often a server joins a former rival, a second apart. It takes two joins to pass a name on.
	duplicateJoins = 5
)

// evidence is what a server knows of a rival.
type evidence int

const (
	answering evidence = iota // it answers probes; reports of release 0.3.0 count as this
	mentioned                 // a gossip message says that it is alive
	silent                    // it has stopped answering probes
)

// excludedReport tells the other servers about a sighting. They may have no path to the rival.
type excludedReport struct {
	claim
	Evidence evidence `json:",omitempty"`
}

// excludedServer is a rival that is kept out of the pool, because it would take the name of a chosen server.
type excludedServer struct {
	claim
	runs  bool      // it is reported, and an operator can accept it
	since time.Time // of the first message, or of the end of its answers

	probeDue bool     // this server has got a message, and does not probe the rival yet
	probed   bool     // watchRival runs
	own      evidence // what this server has found itself
	unsent   bool     // the other servers have not heard of that yet
	joins    int      // attempts to join it since its cluster was chosen
}

func (c claim) key() string { return c.Name + " " + c.Cluster }

// learn applies evidence of this or another server.
func (s *excludedServer) learn(e evidence) {
	if e == silent {
		s.runs, s.since = false, time.Now()
		return
	}
	s.runs = s.runs || e == answering || time.Since(s.since) > rumorLife
}

// renew returns the sighting of a rival after a message about it. ok is false if there is no room. The caller holds k.mu.
func (k *choices) renew(c claim) (s excludedServer, ok bool) {
	s, ok = k.excluded[c.key()]
	if !ok {
		s = excludedServer{since: time.Now(), own: mentioned}
	}
	c.Seen, c.Build, c.pooled = time.Now(), "", gossip.StatusAlive
	s.claim, s.joins = c, 0
	return s, c.Cluster != "" && (ok || len(k.excluded) < maxExcluded)
}

// sight records a gossip message about a rival that is kept out, and reports whether there is work to do. The other
// servers hear of it if tell is set.
func (k *choices) sight(c claim, tell bool) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if s, ok := k.excluded[c.key()]; ok && time.Since(s.Seen) < excludedRenewal {
		s.probeDue = !s.probed
		k.excluded[c.key()] = s
		return s.probeDue
	}
	s, ok := k.renew(c)
	if ok {
		s.learn(mentioned)
		s.probeDue, s.unsent = !s.probed, s.unsent || tell
		k.excluded[c.key()] = s
	}
	return ok
}

// hear records the report of another server, and reports whether there was room.
func (k *choices) hear(in excludedReport) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	s, ok := k.renew(in.claim)
	if ok {
		s.learn(in.Evidence)
		k.excluded[in.key()] = s
	}
	return ok
}

// noteProbe records the result of a probe. It reports whether that is news, and whether the probes go on. A rival that has
// never answered this server may still answer others.
func (k *choices) noteProbe(c claim, answered bool) (news, again bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	s, ok := k.excluded[c.key()]
	if !ok {
		return false, false
	}
	switch {
	case answered && (s.own != answering || !s.runs):
		s.own, news = answering, true
	case !answered && s.own == answering:
		s.own, news = silent, true
	}
	if news {
		s.learn(s.own)
	}
	s.unsent, s.probed = s.unsent || news, answered
	k.excluded[c.key()] = s
	return news, answered
}

// sighted calls visit for each sighting, which it may change.
func (k *choices) sighted(visit func(s *excludedServer, chosen choice, held bool)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for key, s := range k.excluded {
		visit(&s, k.chosen[s.Datacenter], k.held[s.Datacenter])
		k.excluded[key] = s
	}
}

func (p *Pool) sight(s claim, tell bool) {
	if p.choices.sight(s, tell) {
		signal(p.resync) // updates the choices
	}
}

func (p *Pool) receiveExcluded(payload []byte) {
	var in excludedReport
	if json.Unmarshal(payload, &in) != nil || !in.valid() || !gossip.ValidID(in.Cluster) {
		return
	}
	if p.choices.get(in.Datacenter).duplicate(in.claim) && p.choices.hear(in) {
		signal(p.resync)
	}
}

// watchExcluded probes the rivals that are kept out, tells the other servers about them, and joins those that may now enter.
func (p *Pool) watchExcluded(ctx context.Context) {
	var probes sync.WaitGroup
	defer probes.Wait()
	var again <-chan time.Time
	for {
		select {
		case <-p.sighted:
		case <-again:
			again = nil
		case <-ctx.Done():
			return
		}
		var unsent []excludedReport
		var addrs []string
		p.choices.sighted(func(s *excludedServer, chosen choice, held bool) {
			if duplicate := s.claim; s.probeDue {
				s.probeDue, s.probed = false, true
				probes.Go(func() { p.watchDuplicate(ctx, duplicate) })
			}
			if s.unsent {
				s.unsent, unsent = false, append(unsent, excludedReport{s.claim, s.own})
			}
			if s.own == silent { // that is said once
				s.own = mentioned
			}
			if again == nil && s.joins < duplicateJoins && (s.Cluster == chosen.Cluster || chosen.heir(s.claim) && !held) {
				s.joins++
				addrs = append(addrs, s.Addr.String())
			}
		})
		for _, s := range unsent {
			payload, err := json.Marshal(s)
			if err == nil {
				err = p.UserEvent(duplicateEvent, payload, false)
			}
			if err != nil {
				p.deps.Logger.Debug("could not tell the other servers about a second cluster", zap.String("server", s.Name), zap.Error(err))
			}
		}
		if len(addrs) > 0 {
			if _, err := p.Pool.Join(ctx, p.Reachable(ctx, addrs), true); err != nil {
				p.deps.Logger.Debug("could not join the servers of an accepted cluster", zap.Strings("addresses", addrs), zap.Error(err))
			}
			again = time.After(time.Second)
		}
	}
}

// watchDuplicate probes a rival until it fails to answer, or its sighting ends.
func (p *Pool) watchDuplicate(ctx context.Context, duplicate claim) {
	for {
		probe, cancel := context.WithTimeout(ctx, duplicateProbeTimeout)
		_, err := p.PingAt(probe, duplicate.Name, duplicate.Addr)
		cancel()
		if ctx.Err() != nil {
			return
		}
		news, again := p.choices.noteProbe(duplicate, err == nil)
		if news {
			signal(p.resync)
		}
		if !again || !sleep.For(ctx, duplicateProbePause) {
			return
		}
	}
}
