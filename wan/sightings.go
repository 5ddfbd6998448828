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
	// rivalNotice is the name of the gossip event that carries a sightingReport.
	rivalNotice = "consul:rival"
	// sightingLife is how long a rival that is kept out of the pool is remembered after its last message.
	sightingLife = 5 * time.Minute
	// sightingRenewal is how often the other servers hear of it again.
	sightingRenewal = time.Minute
	// maxSightings is the maximum number of such servers.
	maxSightings = 256
	// rivalProbePause is the time between the probes of one, and rivalProbeTimeout how long it may take to answer.
	rivalProbePause   = 2 * time.Second
	rivalProbeTimeout = 5 * time.Second
	// rumorLife is the longest time for which the pool lists a dead server as alive. A rival whose messages go on for longer
	// runs, although a firewall may drop the probes.
	rumorLife = 90 * time.Second
	// rivalJoins is how often a server joins a former rival, a second apart. It takes two joins to pass a name on.
	rivalJoins = 5
)

// evidence is what a server knows of a rival.
type evidence int

const (
	answering evidence = iota // it answers probes; reports of release 0.3.0 count as this
	mentioned                 // a gossip message says that it is alive
	silent                    // it has stopped answering probes
)

// sightingReport tells the other servers about a sighting. They may have no path to the rival.
type sightingReport struct {
	claim
	Evidence evidence `json:",omitempty"`
}

// sighting is a rival that is kept out of the pool, because it would take the name of a chosen server.
type sighting struct {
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
func (s *sighting) learn(e evidence) {
	if e == silent {
		s.runs, s.since = false, time.Now()
		return
	}
	s.runs = s.runs || e == answering || time.Since(s.since) > rumorLife
}

// renew returns the sighting of a rival after a message about it. ok is false if there is no room. The caller holds k.mu.
func (k *choices) renew(c claim) (s sighting, ok bool) {
	s, ok = k.sightings[c.key()]
	if !ok {
		s = sighting{since: time.Now(), own: mentioned}
	}
	c.Seen, c.Build, c.pooled = time.Now(), "", gossip.StatusAlive
	s.claim, s.joins = c, 0
	return s, c.Cluster != "" && (ok || len(k.sightings) < maxSightings)
}

// sight records a gossip message about a rival that is kept out, and reports whether there is work to do. The other
// servers hear of it if tell is set.
func (k *choices) sight(c claim, tell bool) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if s, ok := k.sightings[c.key()]; ok && time.Since(s.Seen) < sightingRenewal {
		s.probeDue = !s.probed
		k.sightings[c.key()] = s
		return s.probeDue
	}
	s, ok := k.renew(c)
	if ok {
		s.learn(mentioned)
		s.probeDue, s.unsent = !s.probed, s.unsent || tell
		k.sightings[c.key()] = s
	}
	return ok
}

// hear records the report of another server, and reports whether there was room.
func (k *choices) hear(in sightingReport) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	s, ok := k.renew(in.claim)
	if ok {
		s.learn(in.Evidence)
		k.sightings[in.key()] = s
	}
	return ok
}

// noteProbe records the result of a probe. It reports whether that is news, and whether the probes go on. A rival that has
// never answered this server may still answer others.
func (k *choices) noteProbe(c claim, answered bool) (news, again bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	s, ok := k.sightings[c.key()]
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
	k.sightings[c.key()] = s
	return news, answered
}

// sighted calls visit for each sighting, which it may change.
func (k *choices) sighted(visit func(s *sighting, chosen choice, held bool)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for key, s := range k.sightings {
		visit(&s, k.chosen[s.Datacenter], k.held[s.Datacenter])
		k.sightings[key] = s
	}
}

func (p *Pool) sight(s claim, tell bool) {
	if p.choices.sight(s, tell) {
		signal(p.resync) // updates the choices
	}
}

func (p *Pool) receiveSighting(payload []byte) {
	var in sightingReport
	if json.Unmarshal(payload, &in) != nil || !in.valid() || !gossip.ValidID(in.Cluster) {
		return
	}
	if p.choices.get(in.Datacenter).rival(in.claim) && p.choices.hear(in) {
		signal(p.resync)
	}
}

// followSightings probes the rivals that are kept out, tells the other servers about them, and joins those that may now enter.
func (p *Pool) followSightings(ctx context.Context) {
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
		var unsent []sightingReport
		var addrs []string
		p.choices.sighted(func(s *sighting, chosen choice, held bool) {
			if rival := s.claim; s.probeDue {
				s.probeDue, s.probed = false, true
				probes.Go(func() { p.watchRival(ctx, rival) })
			}
			if s.unsent {
				s.unsent, unsent = false, append(unsent, sightingReport{s.claim, s.own})
			}
			if s.own == silent { // that is said once
				s.own = mentioned
			}
			if again == nil && s.joins < rivalJoins && (s.Cluster == chosen.Cluster || chosen.heir(s.claim) && !held) {
				s.joins++
				addrs = append(addrs, s.Addr.String())
			}
		})
		for _, s := range unsent {
			payload, err := json.Marshal(s)
			if err == nil {
				err = p.UserEvent(rivalNotice, payload, false)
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

// watchRival probes a rival until it fails to answer, or its sighting ends.
func (p *Pool) watchRival(ctx context.Context, rival claim) {
	for {
		probe, cancel := context.WithTimeout(ctx, rivalProbeTimeout)
		_, err := p.PingAt(probe, rival.Name, rival.Addr)
		cancel()
		if ctx.Err() != nil {
			return
		}
		news, again := p.choices.noteProbe(rival, err == nil)
		if news {
			signal(p.resync)
		}
		if !again || !sleep.For(ctx, rivalProbePause) {
			return
		}
	}
}
