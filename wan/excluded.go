package wan

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/gossip"
	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
)

// This file tracks excluded servers. A server is excluded from the pool if it would take the member name of a server in the cluster
// chosen for its datacenter. This file probes such servers to find out whether they are running. Gossip cannot tell: the pool
// probes only its members, and messages about a dead server keep circulating for a while.

const (
	// duplicateEvent is the name of the gossip event that carries an excludedReport.
	duplicateEvent = "consul:rival"
	// excludedLife is how long a server that is excluded from the pool is remembered after the last message about it.
	excludedLife = 5 * time.Minute
	// excludedRenewal is how often an excluded server is reported to the other servers again.
	excludedRenewal = time.Minute
	// maxExcluded is the maximum number of excluded servers that are remembered.
	maxExcluded = 256
	// duplicateProbePause is the time between probes of an excluded server. duplicateProbeTimeout bounds each probe.
	duplicateProbePause   = 2 * time.Second
	duplicateProbeTimeout = 5 * time.Second
	// rumorLife is the longest time for which gossip can report a dead server as alive. If a server that is excluded from the pool
	// is reported for longer, it must be running, even if a firewall drops the probes.
	rumorLife = 90 * time.Second
	// duplicateJoins is the number of attempts, one second apart, to join a server whose exclusion from the pool has ended. One
	// attempt is not enough, because taking over a member name requires two joins.
	duplicateJoins = 5
)

// evidence indicates whether an excluded server is running.
type evidence int

const (
	answering evidence = iota // the server answers probes
	mentioned                 // a gossip message says that the server is alive
	silent                    // the server has stopped answering probes
)

// excludedReport tells the other servers about an excluded server, which they may be unable to reach themselves.
type excludedReport struct {
	clusterServer
	Evidence evidence `json:",omitempty"`
}

// excludedServer is a server that is kept out of the pool. Its cluster has the same datacenter name as the cluster in use, and it
// would take the member name of one of that cluster's servers.
type excludedServer struct {
	clusterServer
	runs  bool      // known to be running, so it is reported and an operator can accept its cluster
	since time.Time // when the server was first mentioned, or stopped answering probes

	probeDue bool     // gossip has mentioned the server, and probing has not started yet
	probed   bool     // watchDuplicate is running
	own      evidence // the local server's own observation
	unsent   bool     // the local observation has not been sent to the other servers yet
	joins    int      // attempts to join the server since its cluster was chosen
}

func (c clusterServer) key() string { return c.Name + " " + c.Cluster }

// learn updates s.runs from a local observation or from another server's report.
func (s *excludedServer) learn(e evidence) {
	if e == silent {
		s.runs, s.since = false, time.Now()
		return
	}
	s.runs = s.runs || e == answering || time.Since(s.since) > rumorLife
}

// renew returns an updated record for c, a server excluded from the pool, after a message has mentioned it. ok is false if c has no
// cluster ID or k.excluded is full. The caller holds k.mu.
func (k *choices) renew(c clusterServer) (s excludedServer, ok bool) {
	s, ok = k.excluded[c.key()]
	if !ok {
		s = excludedServer{since: time.Now(), own: mentioned}
	}
	c.Seen, c.Build, c.pooled = time.Now(), "", gossip.StatusAlive
	s.clusterServer, s.joins = c, 0
	return s, c.Cluster != "" && (ok || len(k.excluded) < maxExcluded)
}

// noteExcluded records a gossip message about c, a server excluded from the pool. It reports whether c must be probed or the cluster
// choices must be updated. If tell is set, the other servers are notified too.
func (k *choices) noteExcluded(c clusterServer, tell bool) bool {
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

// hear records a peer's report about a server excluded from the pool. It returns false if that server has no cluster ID or
// k.excluded is full.
func (k *choices) hear(in excludedReport) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	s, ok := k.renew(in.clusterServer)
	if ok {
		s.learn(in.Evidence)
		k.excluded[in.key()] = s
	}
	return ok
}

// noteProbe records the result of probing c, a server excluded from the pool. news reports whether c's state changed. again reports
// whether to keep probing. A failed probe counts only if c answered earlier, because c may be running but unreachable from this
// server.
func (k *choices) noteProbe(c clusterServer, answered bool) (news, again bool) {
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

// eachExcluded calls visit for each excluded server. visit may modify the record.
func (k *choices) eachExcluded(visit func(s *excludedServer, chosen choice, mayRun bool)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for key, s := range k.excluded {
		visit(&s, k.chosen[s.Datacenter], k.mayRun[s.Datacenter])
		k.excluded[key] = s
	}
}

func (p *Pool) noteExcluded(s clusterServer, tell bool) {
	if addr := s.Addr.Addr(); gossip.IsPlaceholder(addr) && addr != gossip.Placeholder(s.Datacenter, s.ID) {
		// While a server takes over a member name, gossip lists the new server's address with its predecessor's tags.
		// The new server would answer probes meant for the predecessor.
		return
	}
	if p.choices.noteExcluded(s, tell) {
		notify.Signal(p.resync) // triggers updateChoices
	}
}

func (p *Pool) receiveExcluded(payload []byte) {
	var in excludedReport
	if json.Unmarshal(payload, &in) != nil || !in.valid() || !gossip.ValidID(in.Cluster) {
		return
	}
	switch {
	case !p.choices.get(in.Datacenter).duplicate(in.clusterServer):
	case in.Evidence == answering && in.Seen.Before(p.opened):
		// Gossip replays old events to a new member, so the server may have stopped since. If the sender's clock is wrong instead,
		// a probe or further reports show that the server is running.
		p.noteExcluded(in.clusterServer, false)
	case p.choices.hear(in):
		notify.Signal(p.resync)
	}
}

// watchExcluded probes the excluded servers and reports them to the other servers. It also joins any excluded server that may now
// enter the pool.
func (p *Pool) watchExcluded(ctx context.Context) {
	var probes sync.WaitGroup
	defer probes.Wait()
	var again <-chan time.Time
	for {
		select {
		case <-p.excludedChanged:
		case <-again:
			again = nil
		case <-ctx.Done():
			return
		}
		var unsent []excludedReport
		var addrs []string
		p.choices.eachExcluded(func(s *excludedServer, chosen choice, mayRun bool) {
			if duplicate := s.clusterServer; s.probeDue {
				s.probeDue, s.probed = false, true
				probes.Go(func() { p.watchDuplicate(ctx, duplicate) })
			}
			if s.unsent {
				s.unsent, unsent = false, append(unsent, excludedReport{s.clusterServer, s.own})
			}
			if s.own == silent { // report an unresponsive server only once
				s.own = mentioned
			}
			mayEnter := s.Cluster == chosen.Cluster || (chosen.isRestoredCopy(s.clusterServer) && !mayRun)
			if mayEnter && again == nil && s.joins < duplicateJoins {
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

// watchDuplicate probes an excluded server until a probe fails or the server's record is removed.
func (p *Pool) watchDuplicate(ctx context.Context, duplicate clusterServer) {
	for {
		answered := p.answers(ctx, duplicate, duplicateProbeTimeout)
		if ctx.Err() != nil {
			return
		}
		news, again := p.choices.noteProbe(duplicate, answered)
		if news {
			notify.Signal(p.resync)
		}
		if !again || !sleep.For(ctx, duplicateProbePause) {
			return
		}
	}
}
