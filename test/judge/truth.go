package judge

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/store/state"
	"consul.internal/test/judge/model"
	"consul.internal/test/memnet"
	"github.com/hashicorp/go-memdb"
)

const (
	// sceneInterval is how often raft's state is read. Faults are recorded when they happen.
	sceneInterval = 100 * time.Millisecond
	// contactLimit is the silence of the leader up to which a follower counts as current.
	contactLimit = 300 * time.Millisecond
)

// committed is the newest state that any server of a datacenter has applied.
type committed struct {
	// cluster grows when the servers lose their disks, because the index may then go back.
	cluster                  int
	state                    *state.State
	index                    uint64
	epoch                    uint64 // grows with each restore
	catalog                  model.Catalog
	backup                   model.Catalog // as in the last backup
	steering, steeringBackup model.Steering
	tokens                   map[string]bool      // by secret
	ends                     map[string]time.Time // of the tokens that expire
	resolvers                int
	primary                  model.Datacenter
}

// watchCatalog records each state that a server applies, until its store closes. It reads the tables
// themselves, which no answer is made from.
func (w *world) watchCatalog(m *machine, agent *Agent) {
	s := agent.Store
	w.mu.Lock()
	cluster := w.truth[m.DC].cluster
	w.mu.Unlock()
	commit := func(index uint64) {
		if !agent.crashed.Load() && !m.forked.Load() {
			w.commit(m.DC, cluster, index, s.State())
		}
	}
	open, closed := context.WithCancel(context.Background())
	w.watchers.Go(func() {
		defer closed()
		for {
			index := s.Index()
			commit(index)
			if s.WaitIndex(open, index+1) != nil {
				return
			}
		}
	})
	w.watchers.Go(func() { // a restore replaces the state and may leave the index as it is
		for open.Err() == nil {
			replaced := memdb.NewWatchSet()
			s.State().Counts(replaced)
			commit(s.Index())
			_ = replaced.WatchCtx(open) // fails only if the store is closed
		}
	})
}

func (w *world) commit(dc model.Datacenter, cluster int, index uint64, s *state.State) {
	w.mu.Lock()
	defer w.mu.Unlock()
	former, epoch := w.truth[dc], s.Cluster().Epoch
	if cluster != former.cluster || index == 0 || epoch < former.epoch || (epoch == former.epoch && index <= former.index) {
		return
	}
	_, nodes := s.Inventory(nil).Nodes("")
	next := committed{cluster: cluster, state: s, index: index, epoch: epoch, catalog: readCatalog(s, nodes), tokens: map[string]bool{}}
	next.backup, next.steeringBackup, next.steering = former.backup, former.steeringBackup, w.readSteering(s, nodes)
	next.ends = map[string]time.Time{}
	_, tokens := s.ACLs(nil).Tokens()
	for _, token := range tokens {
		next.tokens[token.SecretID] = true
		if token.ExpirationTime != nil {
			next.ends[token.SecretID] = *token.ExpirationTime
		}
	}
	_, entries := s.ConfigEntries().List(nil, "service-resolver")
	next.resolvers = len(entries)
	next.primary = datacenterNamed(s.Promotion(nil).Last().Datacenter)
	w.watchSerial(dc, s)
	w.truth[dc] = next
	if !maps.Equal(next.tokens, former.tokens) || next.primary != former.primary {
		w.recordScene()
	}
	restored := (epoch > former.epoch && former.index > 0) || (former.index == 0 && cluster > 0)
	w.recordSteering(dc, former, next, restored)
	if restored { // the agents repair the backup's state so quickly that it may not be read here
		c := former.backup
		c.At, c.Restored, c.Batch = w.now(), true, true
		w.record.Catalogs[dc] = append(w.record.Catalogs[dc], c)
	}
	if restored || !reflect.DeepEqual(next.catalog, former.catalog) {
		c := next.catalog
		c.At, c.Restored = w.now(), former.index == 0 || restored
		c.Batch = index > former.index+1
		w.record.Catalogs[dc] = append(w.record.Catalogs[dc], c)
	}
}

func readCatalog(s *state.State, nodes []*catalog.Inventory) model.Catalog {
	c := model.Catalog{Healthy: map[string][]model.Instance{}, Nodes: map[string]netip.Addr{}, Queries: map[string]bool{}}
	for _, n := range nodes {
		c.Nodes[n.Name] = netip.MustParseAddr(n.Address)
		for _, service := range n.Services {
			fails := func(c *catalog.Check) bool {
				return c.Status == catalog.Critical && (c.ServiceID == "" || c.ServiceID == service.ID)
			}
			addr, err := netip.ParseAddr(service.Address)
			if err != nil || slices.ContainsFunc(n.Checks, fails) {
				continue // the service "consul" has no address of its own
			}
			found := model.Instance{Addr: addr, Version: service.Meta["version"]}
			if len(service.Tags) > 0 {
				found.Tag = service.Tags[0]
			}
			c.Healthy[service.Name] = append(c.Healthy[service.Name], found)
		}
	}
	_, queries := s.Queries().List(nil)
	for _, q := range queries {
		c.Queries[q.Name] = true
	}
	return c
}

// isToken reports whether the primary datacenter has a token.
func (w *world) isToken(secret string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.truth[w.primary].tokens[secret]
}

// watchScenes records the scenes until the world closes.
func (w *world) watchScenes() {
	var ctx context.Context
	ctx, w.unwatch = context.WithCancel(context.Background())
	w.watchers.Go(func() {
		var indexes [model.Datacenters]uint64
		for w.rest(ctx, sceneInterval) {
			w.change(func() {
				w.due = indexes
				for dc, truth := range w.truth {
					indexes[dc] = truth.index
				}
			})
		}
	})
}

// change alters the state of the machines or the network, and records the scene.
func (w *world) change(alter func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	alter()
	w.recordScene()
}

// recordScene appends the present scene, unless it equals the last one. The caller holds w.mu.
func (w *world) recordScene() {
	scene := model.Scene{At: w.now(), Standing: model.Standing{
		HasTokens: w.copies, Forgotten: w.forgotten, MayReturn: w.mayReturn, Rebuilding: w.rebuilding,
	}}
	for dc, truth := range w.truth {
		scene.Primary[dc] = truth.primary
	}
	for _, m := range w.machines {
		m.leads = m.agent != nil && m.Server && m.agent.Store.IsLeader()
		scene.Machines = append(scene.Machines, w.observe(m))
	}
	if n := len(w.record.Scenes); n > 0 {
		last := w.record.Scenes[n-1]
		if last.Standing == scene.Standing && slices.Equal(last.Machines, scene.Machines) {
			return
		}
	}
	w.record.Scenes = append(w.record.Scenes, scene)
}

func (w *world) observe(m *machine) model.Machine {
	seen := model.Machine{Up: m.agent != nil, Frozen: m.frozen, Departing: m.departing, Starts: m.starts, Resets: m.resets}
	seen.Awaited = m.agent == nil && m.announced > 0
	seen.Spare, seen.Astray, seen.Unlisted = m.spare.Load(), m.astray, m.unlisted
	seen.Asleep, seen.Crashed, seen.Node = m.asleep, m.programDown, m.node
	seen.Entering, seen.Stranded = m.unannounced, m.stranded
	seen.Replaced = m.Server && w.linked(m) && m.disks != m.pooled && !w.rebuilding[m.DC]
	if m.agent != nil && w.layout.Enrolled {
		m.dnsSecret = m.agent.dnsSecret()
	}
	if _, expires := w.truth[m.DC].ends[m.dnsSecret]; expires {
		m.replacedSecret = m.dnsSecret
	}
	seen.OldSecret = m.dnsSecret != "" && m.dnsSecret == m.replacedSecret
	for dc := range model.Datacenters {
		seen.Accepted[dc] = w.truth[w.truth[dc].primary].tokens[m.token] && (!w.copies[dc] || w.truth[dc].tokens[m.token])
		if w.layout.Enrolled {
			seen.Accepted[dc], seen.Unreplicated[dc] = w.acceptsEnrolled(m, dc), w.lacksNewSecret(dc, m)
		}
	}
	if m.agent == nil || m.frozen {
		return seen
	}
	if s := m.agent.Store; s != nil {
		seen.Leads, seen.HasLeader, seen.Empty = s.IsLeader(), s.LeaderID() != "", s.Index() == 0
		seen.InContact = seen.HasLeader && s.CaughtUp() && s.LastContact() < contactLimit && s.Index() >= w.due[m.DC]
		seen.Missed = w.missedTokens(m)
	}
	for _, to := range w.machines {
		if to.agent == nil || to.frozen || w.cuts[cut{m, to, allPorts}] > 0 {
			continue
		}
		dialed := cut{m, to, serverPort}
		if w.isLink(to, m) {
			dialed = cut{to, m, serverPort}
		}
		if to.Server && w.cuts[cut{to, m, allPorts}] == 0 && w.cuts[dialed] == 0 {
			seen.Calls.Add(to.index)
		}
		if w.holds(m, to) {
			seen.Holds.Add(to.index)
		}
		if w.cuts[cut{m, to, lanPort}] == 0 {
			seen.Gossips.Add(to.index)
		}
		if w.cuts[cut{m, to, wanPort}] > 0 {
			seen.WANBlocked.Add(to.index)
		}
	}
	return seen
}

// dialRecorder is an agent's network, and records its attempts to connect to servers.
type dialRecorder struct {
	*memnet.Host
	w     *world
	agent int
}

func (r dialRecorder) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if to, err := netip.ParseAddrPort(addr); err == nil && to.Port() == serverPort {
		r.w.mu.Lock()
		r.w.record.Dials = append(r.w.record.Dials, model.Dial{Agent: r.agent, At: r.w.now()})
		r.w.mu.Unlock()
	}
	return r.Host.Dial(ctx, addr)
}
