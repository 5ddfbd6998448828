package lan

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/gossip"
	"consul.internal/internal/boottime"
	"consul.internal/internal/durable"
	"consul.internal/internal/sleep"
)

// This file moves an agent without data to the successor of its lost cluster. The package comment has the rules.

const (
	// FollowWait is the time after its start in which an agent follows no other cluster, because it may not have found its own yet.
	FollowWait = 5 * time.Second
	// minSilence is how long a cluster must be silent before it is left. It is longer than a switch between two servers.
	minSilence = 3 * time.Second
	// answerInterval is how often the time of the cluster's last answer is saved. After a crash, that time is older by up to so much.
	answerInterval = time.Minute
	// candidateMemory is how long a refused server that does not answer stays a possible successor.
	candidateMemory = time.Minute
	// identifyTimeout limits a question over a new connection. It leaves an agent that is far from its servers time for TLS.
	identifyTimeout = 3 * time.Second
	// clockSlack is how much the clock of a server of 0.8.0 may lag.
	clockSlack = 2 * time.Minute
	// rejectedPause is the pause between two questions to a cluster that is too old. A restore or a join there makes it a successor.
	rejectedPause = 5 * time.Second
	// peekPerMember times the pool's size is the pause between two reads of a silent server's member list, unless a successor may
	// have appeared. A firewall can cut off thousands of agents, and each list has all of them.
	peekPerMember = time.Second
)

// Answer is what a server says about itself. The durations are 0 for release 0.8.0.
type Answer struct {
	Cluster string
	Age     time.Duration // see Pool.ClusterAge
	Uptime  time.Duration
}

// KeepHome announces and saves the agent's cluster, and follows a successor, until ctx is done. It calls changed after a move.
func (l *ServerList) KeepHome(ctx context.Context, changed func()) {
	h, started := l.pool.home, time.Now()
	var saved time.Time
	var last homeState
	var hasAskedAge bool
	defer func() {
		l.noteHeartbeat()
		h.save()
	}()
	for {
		pause := answerInterval
		if id := h.cluster(); id != "" && !h.isFixed() {
			pause = l.watchCluster(ctx, time.Since(started) >= FollowWait, changed)
		}
		if !hasAskedAge && h.isFixed() && h.age() == boottime.UnknownAge {
			hasAskedAge = l.askOwnAge(ctx)
		}
		if now := h.state(); now != last || time.Since(saved) >= answerInterval || h.file.isUnsaved() {
			h.save()
			saved, last = time.Now(), now
			l.pool.announceHome()
		}
		next := time.After(min(pause, answerInterval-time.Since(saved)))
		// Each refused message wakes this loop, and a pass may ask servers.
		if h.cluster() != "" && !sleep.For(ctx, max(contactPause/2, time.Duration(l.pool.Size())*contactPerMember)) {
			return
		}
		select {
		case <-next:
		case <-durable.RetryTimer(h.file.isUnsaved()):
		case <-h.wake:
		case <-ctx.Done():
			return
		}
	}
}

// askOwnAge lets a server that has joined its cluster learn the age, which would otherwise be lost with the last founder. It reports
// whether another server has answered.
func (l *ServerList) askOwnAge(ctx context.Context) (answered bool) {
	h := l.pool.home
	for id, sv := range l.All() {
		if id == l.self.ID || sv.Status != gossip.StatusAlive || h.age() != boottime.UnknownAge {
			continue
		}
		if a := l.identify(ctx, sv); a.Cluster == h.cluster() {
			h.inheritAge(a.Age)
			answered = true
		}
	}
	return answered
}

func (p *Pool) announceHome() {
	_ = p.EditTags(p.home.announce) // the tags are set even if their broadcast times out
}

// noteHeartbeat counts the last heartbeat as an answer of the cluster. After a rebuild it may come from a former server.
func (l *ServerList) noteHeartbeat() {
	h := l.pool.home
	_, epoch := h.lastAnswer()
	if cluster, at := l.deps.Heartbeat(); cluster != "" && cluster == h.cluster() && epoch == h.siteEpoch() {
		h.noteAnswer(at, epoch)
	}
}

// watchCluster makes one pass, and returns the pause before the next one. While heartbeats arrive, it sends nothing.
func (l *ServerList) watchCluster(ctx context.Context, mayFollow bool, changed func()) time.Duration {
	h := l.pool.home
	l.noteHeartbeat()
	if slices.ContainsFunc(l.known(), func(sv Server) bool { return sv.Cluster == h.cluster() && sv.Origin != "" }) {
		h.forgetFormer() // a restore is no accident
	}
	if !mayFollow {
		return contactPause
	}
	answered, epoch := h.lastAnswer()
	isSilent := h.clock.Since(answered) >= minSilence || epoch != h.siteEpoch()
	isSilent = isSilent && !l.askOwnServers(ctx)
	candidates := l.candidates()
	switch {
	case len(candidates) == 0:
		h.reject(nil)
		return answerInterval
	case !isSilent:
		return contactPause
	}
	var rejected *gossip.Member
	for i, age := range l.askAges(ctx, candidates) {
		switch m := candidates[i]; {
		case age == 0:
		case h.isSuccessor(age):
			l.follow(ctx, m, changed)
			return contactPause
		case rejected == nil:
			rejected = &m
		}
	}
	if h.reject(rejected); rejected != nil {
		return rejectedPause
	}
	return contactPause
}

// known returns the servers that the agent knows, including those from before its restart that gossip has not found again.
func (l *ServerList) known() (servers []Server) {
	l.mu.Lock()
	defer l.mu.Unlock()
	listed := l.All()
	for _, sv := range listed {
		servers = append(servers, sv)
	}
	for id, c := range l.contacts {
		if _, ok := listed[id]; !ok {
			servers = append(servers, c.server)
		}
	}
	return servers
}

// hasLost reports whether the named member was a server, and no server of the agent's cluster is in use.
func (l *ServerList) hasLost(name string) bool {
	servers, own := l.known(), l.pool.Home()
	inUse := func(sv Server) bool {
		return l.All()[sv.ID].Status == gossip.StatusAlive && sv.Cluster != "" && sv.Cluster == own
	}
	return slices.ContainsFunc(servers, func(sv Server) bool { return sv.Name == name }) && !slices.ContainsFunc(servers, inUse)
}

// askOwnServers reports whether a server of the agent's cluster answers.
func (l *ServerList) askOwnServers(ctx context.Context) bool {
	h := l.pool.home
	own, epoch := h.cluster(), h.siteEpoch()
	_, lastEpoch := h.lastAnswer()
	isDue := len(l.candidates()) > 0 || time.Since(l.peeked) >= time.Duration(l.pool.Size())*peekPerMember
	if isDue {
		l.peeked = time.Now()
	}
	var answers atomic.Bool
	var wg sync.WaitGroup
	for _, sv := range l.known() {
		if sv.Cluster != own || sv.Status == gossip.StatusLeft || !h.trusts(sv.Name) {
			continue
		}
		wg.Go(func() {
			cluster := l.identify(ctx, sv).Cluster
			mayPeek := isDue || cluster != ""
			// After a rebuild, only the certificate at the server port tells a former server from a present one.
			if cluster == own || (mayPeek && l.gossips(ctx, sv) && epoch == lastEpoch) {
				answers.Store(true)
			}
		})
	}
	if wg.Wait(); answers.Load() {
		h.noteAnswer(h.clock.Now(), epoch)
	}
	return answers.Load()
}

// identify is ServerListDeps.Identify with a time limit.
func (l *ServerList) identify(ctx context.Context, sv Server) Answer {
	ctx, cancel := context.WithTimeout(ctx, identifyTimeout)
	defer cancel()
	return l.deps.Identify(ctx, sv)
}

// gossips reports whether a live member answers at its gossip port as a server of the agent's cluster. Its replacement may have the
// same name and address, and then answers the probes in its place. That server becomes a candidate.
func (l *ServerList) gossips(ctx context.Context, sv Server) bool {
	m, ok := l.pool.Member(sv.Name)
	if !ok || m.Status != gossip.StatusAlive {
		return false
	}
	list, err := l.pool.Peek(ctx, m.AddrPort())
	if err != nil || l.self.Check(list.Self) != nil {
		return false
	}
	return l.pool.home.admits(list.Self, false) && list.Self.Tags[gossip.TagCluster] == sv.Cluster
}

// candidates returns the servers of other clusters that the pool has refused, or that have founded their cluster as its members.
func (l *ServerList) candidates() []gossip.Member {
	h := l.pool.home
	all, own := h.candidates(), h.cluster()
	for _, sv := range l.All() {
		isKnown := slices.ContainsFunc(all, func(m gossip.Member) bool { return m.ID == sv.ID })
		if sv.Status != gossip.StatusAlive || sv.Cluster == "" || sv.Cluster == own || isKnown {
			continue
		}
		if m, ok := l.pool.Member(sv.Name); ok {
			all = append(all, m)
		}
	}
	return all
}

// askAges returns the age of each candidate's cluster, or 0 for a candidate that is not trusted or does not confirm its cluster.
func (l *ServerList) askAges(ctx context.Context, candidates []gossip.Member) []time.Duration {
	ages := make([]time.Duration, len(candidates))
	asked := make([]time.Time, len(candidates))
	var wg sync.WaitGroup
	for i, m := range candidates {
		sv, err := ParseServer(m)
		if err != nil || !l.pool.home.trusts(m.Name) {
			continue
		}
		wg.Go(func() {
			switch a := l.identify(ctx, sv); {
			case a.Cluster != m.Home():
			case a.Age == 0:
				ages[i] = l.uptime(ctx, m.AddrPort())
			case l.pool.home.wasHome(a.Cluster):
				ages[i] = min(a.Age, max(a.Uptime, time.Nanosecond))
			default:
				ages[i] = a.Age
			}
			asked[i] = time.Now()
		})
	}
	wg.Wait()
	for i := range ages {
		if ages[i] > 0 {
			ages[i] += time.Since(asked[i]) // a silent candidate has delayed the others
		}
	}
	return ages
}

// uptime returns how long the process at an address has run, or 0. It compares two wall clocks, because a server of 0.8.0 reports no
// age. Delete this when 0.8.0 is no longer supported.
func (l *ServerList) uptime(ctx context.Context, at netip.AddrPort) time.Duration {
	list, err := l.pool.Peek(ctx, at)
	if err != nil {
		return 0
	}
	return max(time.Since(list.Started)-clockSlack, time.Nanosecond)
}

// follow moves the agent to the cluster of a server.
func (l *ServerList) follow(ctx context.Context, m gossip.Member, changed func()) {
	was := l.pool.Home()
	if !l.pool.home.move(m.Home()) {
		return
	}
	l.log.Info("this agent now uses the servers of another raft cluster", zap.String("was", was), zap.String("is", m.Home()))
	changed()
	l.pool.announceHome() // the server would refuse a join with the former tag
	if _, err := l.pool.Pool.Join(ctx, []string{m.AddrPort().String()}, true); err != nil {
		l.log.Debug("could not join the server of the new cluster", zap.String("server", m.Name), zap.Error(err))
	}
}
