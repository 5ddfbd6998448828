package wan

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/gossip"
	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"go.uber.org/zap"
)

// Pool is the server's membership in the WAN pool.
type Pool struct {
	*gossip.AgentPool
	cfg     Config
	deps    Deps
	removed *removedDatacenters
	events  chan gossip.Event
	nudge   chan struct{}

	forgotten *forgottenServers

	known  *knownServers
	resync chan struct{} // signals a change of the missing servers
	joined chan bool     // a server has joined or restarted; true if it is in the local datacenter

	relinked     chan struct{} // signals a change of the links
	via          string        // the value of gossip.TagVia; used only by joinOverPaths
	newcomer     atomic.Bool   // this server started with no saved remote servers, and has not yet joined over a link
	settingPaths sync.Mutex    // serializes setPaths

	choices         *choices
	retag           chan struct{} // signals that the tagChosen gossip tag may need an update
	excludedChanged chan struct{} // signals that the excluded servers may have changed
	recheck         chan string   // server addresses queued by Recheck
	opened          time.Time

	remembering sync.Mutex // serializes remember, and guards the fields below
	saveFailed  bool
	reported    map[duplicateCluster]bool // duplicate clusters that have already been logged
}

// New returns a Pool that does nothing until Open is called.
func New(cfg Config, deps Deps) (*Pool, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.Identity.Cluster, cfg.Identity.Origin = deps.Cluster()
	p := &Pool{
		cfg: cfg, deps: deps, removed: newRemovedDatacenters(cfg.RemovedPath), forgotten: newForgottenServers(),
		events: make(chan gossip.Event), nudge: make(chan struct{}, 1),
	}
	p.known, p.resync, p.joined = newKnownServers(cfg), make(chan struct{}, 1), make(chan bool, maxKnown)
	p.choices, p.retag, p.excludedChanged = newChoices(cfg), make(chan struct{}, 1), make(chan struct{}, 1)
	p.recheck = make(chan string, maxRechecks)
	p.choices.setOwn(cfg.Identity.Cluster)
	p.relinked = make(chan struct{}, 1)
	pool := gossip.Deps{
		Logger: deps.Logger, Check: p.check, Admit: p.admit, Displaces: p.displaces, Network: deps.Network, MayBeCopy: deps.MayBeCopy,
		Recognizes: p.recognizes,
	}
	if deps.Paths != nil {
		pool.Wrap, pool.Unanswered, pool.ExchangePeer = deps.Paths.Wrap, deps.Paths.Unanswered, deps.Paths.ExchangePeer
	}
	var err error
	p.AgentPool, err = gossip.NewAgentPool(cfg.gossip(), pool,
		gossip.Resolver{Port: cfg.port(), Lookup: deps.Lookup, Expand: deps.Expand},
		gossip.Search{
			Kind: "WAN", Self: cfg.name(), Retry: cfg.Retry, Incomplete: p.isolated, Strangers: p.strangers, Thorough: true,
		})
	return p, err
}

// port returns the port to assume for join addresses that omit one.
func (c Config) port() uint16 { return DefaultPort }

// Open binds the gossip ports and starts joining the pool in the background.
func (p *Pool) Open(ctx context.Context) error {
	if err := p.removed.load(); err != nil {
		return err
	}
	if err := p.known.load(); err != nil {
		p.deps.Logger.Warn(
			"the saved servers of the other datacenters are ignored; use \"consul join -wan\" if a datacenter is not found again",
			zap.Error(err))
	}
	if err := p.choices.load(); err != nil {
		p.deps.Logger.Warn("the saved clusters of the other datacenters are ignored; this server learns them again", zap.Error(err))
	}
	p.opened = time.Now()
	p.newcomer.Store(len(p.known.list(remoteServer.missing)) == 0)
	if err := p.AgentPool.Open(ctx); err != nil {
		return err
	}
	p.remember(seenInterval)
	p.Go(p.keepKnown)
	p.GoUntilLeave(p.joinKnown)
	p.GoUntilLeave(p.reportAfterJoins)
	p.Go(p.forwardEvents)
	p.GoUntilLeave(p.joinOwnServers)
	p.GoUntilLeave(p.announce)
	p.GoUntilLeave(p.watchExcluded)
	p.GoUntilLeave(p.watchForgotten)
	p.GoUntilLeave(p.serveRechecks)
	if p.deps.Paths != nil {
		p.deps.Paths.SetPool(p.Pool)
		p.Go(p.watchLinks)
		p.GoUntilLeave(p.joinOverPaths)
	}
	return nil
}

// check rejects m unless it has valid server tags, and its name ends in ".<datacenter>".
func (p *Pool) check(m gossip.Member) error {
	s, err := gossip.ParseServer(m)
	if err != nil {
		return fault.With(fault.Denied, err)
	}
	if !strings.HasSuffix(m.Name, "."+s.Datacenter) {
		return fault.Newf(fault.Denied, "Member '%s' must have a name that ends in its datacenter, '.%s'", m.Name, s.Datacenter)
	}
	p.noteSameName(m)
	return nil
}

// recognizes is gossip.Deps.Recognizes. A remote server with the remembered name may have a new cluster, because it may be rebuilt in
// place. It is no rebuild if its pool has another cluster for this datacenter. The LAN pool supplies the new servers of this datacenter.
func (p *Pool) recognizes(name string, found gossip.MemberList) bool {
	dc, cluster, own := found.Self.Tags["dc"], found.Self.Tags[gossip.TagCluster], p.cfg.Identity.Datacenter
	ownCluster, _ := p.deps.Cluster()
	if cluster != "" && (cluster == ownCluster || cluster == p.choices.get(dc).Cluster) {
		return true
	}
	isRival := func(m gossip.Member) bool {
		return m.Tags["dc"] == own && ownCluster != "" && m.Tags[gossip.TagCluster] != "" && m.Tags[gossip.TagCluster] != ownCluster
	}
	return found.Self.Name == name && dc != own && !slices.ContainsFunc(found.Alive, isRival)
}

// strangers is gossip.Search.Strangers. The first join trusts retry_join_wan. Later, a server of a known datacenter must be one that
// this server remembers, or belong to the known cluster or to its restored copy. A new datacenter must not be at the address of a known
// server, unless it is that server under a new name. Any other server has merely got a former server's address.
func (p *Pool) strangers() func(gossip.MemberList) bool {
	known := p.known.list(func(remoteServer) bool { return true })
	if len(known) == 0 {
		return nil
	}
	return func(found gossip.MemberList) bool {
		m := gossip.ReadAgent(found.Self)
		if m.Server == nil {
			return false // the join reports that
		}
		chosen := p.choices.get(m.Server.Datacenter)
		isRemembered := slices.ContainsFunc(known, func(r remoteServer) bool { return r.Name == m.Name || r.ID == m.ID })
		hasUsedAddress := slices.ContainsFunc(known, func(r remoteServer) bool { return !r.Left && r.Addr == m.AddrPort() })
		var expected string
		if isRemembered || chosen.isRestoredCopy(toClusterServer(m)) || (chosen.Cluster == "" && !hasUsedAddress) {
			expected = m.Name
		}
		return !p.recognizes(expected, found)
	}
}

// isolated reports whether the pool has no live server in a remote datacenter. Local servers do
// not count, because they are added automatically.
func (p *Pool) isolated() bool {
	for _, m := range p.Members() {
		if dc := m.Tags["dc"]; m.Status == gossip.StatusAlive && dc != p.cfg.Identity.Datacenter {
			return false
		}
	}
	return true
}

// notice is the name of the gossip event that carries the list of removed datacenters.
const notice = "consul:datacenters"

func (p *Pool) forwardEvents(ctx context.Context) {
	var told time.Time
	for {
		var e gossip.Event
		select {
		case e = <-p.AgentPool.Events():
		case <-p.resync:
			e.Kind = gossip.Resync
		case <-ctx.Done():
			return
		}
		if e.Kind == gossip.User {
			switch e.User.Name {
			case notice:
				p.receive(e.User.Payload)
			case serverNotice:
				p.receiveReport(e.User.Payload)
			case forcedNotice:
				p.known.noteForced(string(e.User.Payload))
			case duplicateEvent:
				p.receiveExcluded(e.User.Payload)
			}
			continue
		}
		p.noteEvent(e)
		if e.Kind == gossip.Joined && time.Since(told) > resendInterval && p.removed.any() {
			told = time.Now()
			p.broadcast()
		}
		select {
		case p.events <- e:
		case <-ctx.Done():
			return
		}
	}
}

// broadcast gossips all known datacenter removals and readmissions to the other servers.
func (p *Pool) broadcast() {
	if err := p.send(p.removed.all()); err != nil {
		p.deps.Logger.Warn(
			"could not send the list of removed datacenters to the other servers; "+
				"repeat \"consul federation forget\" if they still list one", zap.Error(err))
	}
}

// maxNotice is the maximum payload size of a notice. serf limits an encoded event to 512 bytes.
const maxNotice = 400

// send gossips datacenter removals and readmissions, split into as many events as their size requires.
func (p *Pool) send(marks map[string]mark) error {
	payload, err := json.Marshal(marks)
	if err != nil {
		return err
	}
	if len(payload) <= maxNotice || len(marks) == 1 {
		return p.UserEvent(notice, payload, false)
	}
	halves := [2]map[string]mark{{}, {}}
	for i, dc := range slices.Sorted(maps.Keys(marks)) {
		halves[i%2][dc] = marks[dc]
	}
	return errors.Join(p.send(halves[0]), p.send(halves[1]))
}

func (p *Pool) receive(payload []byte) {
	var marks map[string]mark
	if json.Unmarshal(payload, &marks) != nil {
		return // probably sent by an incompatible version
	}
	fresh, err := p.removed.merge(marks, p.cfg.Identity.Datacenter)
	if err != nil {
		p.deps.Logger.Error(
			"could not save the list of removed datacenters; they may be listed again after a restart: "+
				"check the file's disk and permissions", zap.String("file", p.removed.path), zap.Error(err))
	}
	for _, dc := range fresh {
		if !p.isAlive(dc) || p.isBranch(p.cfg.Identity.Datacenter) { // A branch cannot object to a removal.
			p.expel(dc)
			continue
		}
		// The datacenter rejoined before this message arrived. Never remove a datacenter that has live
		// servers.
		p.deps.Logger.Warn(
			"a removed datacenter has live servers again and stays in the WAN pool; "+
				"to remove it, stop them and repeat \"consul federation forget\"", zap.String("datacenter", dc))
		if err := p.removed.set(dc, false); err != nil {
			p.deps.Logger.Error(
				"could not save the list of removed datacenters; they may be listed again after a restart: "+
					"check the file's disk and permissions", zap.String("file", p.removed.path), zap.Error(err))
		}
		p.broadcast()
	}
}

func (p *Pool) isAlive(dc string) bool {
	return slices.ContainsFunc(p.Members(), func(m gossip.AgentMember) bool {
		return m.Tags["dc"] == dc && m.Status == gossip.StatusAlive
	})
}

// expel removes all servers of a datacenter from the pool.
func (p *Pool) expel(dc string) {
	defer p.missingChanged()
	for _, m := range p.AgentPool.Members() {
		if m.Tags["dc"] != dc {
			continue
		}
		p.deps.Logger.Info("removing a server of a removed datacenter from the WAN pool", zap.String("server", m.Name))
		if err := p.AgentPool.ForceLeave(m.Name, true); err != nil {
			p.deps.Logger.Warn("could not remove a server from the WAN pool; use consul force-leave -wan",
				zap.String("server", m.Name), zap.Error(err))
		}
	}
}

// RemoveDatacenter expels dc from the WAN pool. Every server drops dc's members and rejects
// them until an operator explicitly joins one of them again. A datacenter that is enrolled or has left need not have members.
func (p *Pool) RemoveDatacenter(dc string, enrolled bool) error {
	if dc == p.cfg.Identity.Datacenter {
		return fault.Newf(fault.Invalid, "%s is this server's own datacenter: only remote datacenters can be removed", dc)
	}
	known := enrolled || slices.ContainsFunc(p.ended(), func(r remoteServer) bool { return r.Datacenter == dc })
	for _, m := range p.Members() {
		if m.Tags["dc"] == dc {
			known = true
			if m.Status == gossip.StatusAlive {
				return fault.Newf(fault.Conflict,
					"server %s of datacenter %s is alive; stop the datacenter's servers (or cut them off) first", m.Name, dc)
			}
		}
	}
	if !known && p.removed.has(dc) {
		p.broadcast() // a server that was cut off may have missed the removal
		return nil
	}
	if !known {
		return fault.Newf(fault.NotFound, "no datacenter %q is known: \"consul catalog datacenters\" lists them", dc)
	}
	if err := p.removed.set(dc, true); err != nil {
		return err
	}
	p.broadcast()
	p.expel(dc)
	return nil
}

// Forgotten returns the datacenters that were removed, and have not been readmitted.
func (p *Pool) Forgotten() (names []string) {
	for dc, m := range p.removed.all() {
		if m.Gone {
			names = append(names, dc)
		}
	}
	return names
}

// ReadmitDatacenter undoes RemoveDatacenter.
func (p *Pool) ReadmitDatacenter(dc string) error {
	if !p.removed.has(dc) {
		return nil
	}
	defer p.broadcast()
	return p.removed.set(dc, false)
}

// Nudge triggers a check for servers of the agent's datacenter that are not in the pool.
func (p *Pool) Nudge() { notify.Signal(p.nudge) }

// joinOwnServers adds the servers of the agent's datacenter to the pool.
func (p *Pool) joinOwnServers(ctx context.Context) {
	tick := time.NewTicker(joinInterval)
	defer tick.Stop()
	for {
		p.joinMissing(ctx)
		select {
		case <-p.nudge:
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func (p *Pool) joinMissing(ctx context.Context) {
	here := map[string]gossip.Status{}
	for _, m := range p.Members() {
		here[m.ID] = m.Status
	}
	var targets []string
	for _, s := range p.deps.OwnServers() {
		if s.Status == gossip.StatusAlive && s.WAN.Port() > 0 && s.ID != p.cfg.Identity.ID && here[s.ID] != gossip.StatusAlive {
			targets = append(targets, s.WAN.String())
		}
	}
	if len(targets) == 0 {
		return
	}
	p.setPaths()
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	if _, err := p.Pool.Join(ctx, targets, true); err != nil && ctx.Err() == nil {
		p.deps.Logger.Warn(
			"could not add servers of this datacenter to the WAN pool; retrying. Check that their ports.serf_wan can be reached",
			zap.Strings("servers", targets), zap.Error(err))
	}
}

// Join contacts the given addresses, which use the retry_join_wan format. It returns how many
// responded, and an error if none did or if the other datacenters shut this server out.
// Any removed datacenter reached this way is readmitted on all servers.
func (p *Pool) Join(ctx context.Context, items []string) (int, error) {
	p.removed.beginJoin()
	n, err := p.AgentPool.Join(ctx, items)
	back, serr := p.removed.endJoin()
	if serr != nil {
		p.deps.Logger.Error(
			"could not save the list of removed datacenters; they may be listed again after a restart: "+
				"check the file's disk and permissions", zap.String("file", p.removed.path), zap.Error(serr))
	}
	if len(back) > 0 {
		p.deps.Logger.Info("datacenters that were removed have joined the WAN pool again", zap.Strings("datacenters", back))
		p.broadcast()
	} else if err == nil {
		err = p.checkAdmitted(ctx)
	}
	return n, err
}

// Events returns the channel on which pool events are delivered. A slow reader may miss
// intermediate changes but always sees each member's latest state.
func (p *Pool) Events() <-chan gossip.Event { return p.events }
