package wan

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"consul.internal/gossip"
	"consul.internal/model/capability"
)

const (
	// maxKnown is the maximum number of remote servers that are remembered.
	maxKnown = 4096
	// seenInterval is how often the last-seen times of live servers are written to disk.
	seenInterval = time.Hour
	// lastChance is the time after startup in which no server expires. A server that was off knows nothing about the others yet.
	lastChance = 5 * time.Minute
)

// remoteServer is what is remembered of a server in another datacenter. It fits into a gossip event.
type remoteServer struct {
	Name, ID, Datacenter, Build string
	Addr                        netip.AddrPort   // for gossip
	Port                        uint16           // for calls
	Seen                        time.Time        // when it was last alive, or when it left
	Reach                       string           `json:",omitempty"` // "host:port" at which other datacenters reach the RPC port
	Key                         gossip.KeyRole   `json:",omitempty"`
	Left                        bool             `json:",omitempty"`
	Level                       capability.Level `json:",omitempty"` // capability level when last seen; may be outdated
	// Outlived is when this server saw another server of the datacenter leave by itself, while the recorded one had failed.
	Outlived time.Time `json:",omitzero"`
	// Delisted is set for a server that has left, once the pool has pruned or reaped it. A restart of this server does not set it.
	Delisted bool `json:",omitempty"`

	pooled gossip.Status // last status in the pool; StatusNone if not in the pool since this agent started
}

func toRemote(m gossip.AgentMember, seen time.Time) remoteServer {
	return remoteServer{
		Name: m.Name, ID: m.ID, Datacenter: m.Server.Datacenter, Build: m.Server.Build, Addr: m.AddrPort(), Port: m.Server.Addr.Port(),
		Seen: seen, Left: m.Status == gossip.StatusLeft, Level: m.Server.Level, Reach: m.Server.Reach, pooled: m.Status,
		Key: m.Server.Key,
	}
}

// missing reports whether the server belongs to the federation, but is unknown to the pool.
func (r remoteServer) missing() bool { return r.pooled == gossip.StatusNone && !r.Left }

// failed reports whether the server is missing, or had failed when the pool last listed it.
func (r remoteServer) failed() bool {
	return r.missing() || (r.pooled == gossip.StatusFailed && !r.Left)
}

func (r remoteServer) valid() bool {
	return r.member().Server != nil && gossip.ValidName(r.Name) == nil && strings.HasSuffix(r.Name, "."+r.Datacenter)
}

// member returns the server as a failed member.
func (r remoteServer) member() gossip.AgentMember {
	id := gossip.Identity{ID: r.ID, Datacenter: r.Datacenter, Build: r.Build, Server: true, ServerPort: int(r.Port), Key: r.Key}
	if r.Reach != "" {
		id.Extra = map[string]string{gossip.TagReach: r.Reach}
	}
	return gossip.ReadAgent(gossip.Member{
		Name: r.Name, ID: r.ID, Addr: r.Addr.Addr(), Port: r.Addr.Port(), Tags: id.Tags(), Status: gossip.StatusFailed,
	})
}

// knownServers remembers the servers of other datacenters on disk. The gossip library keeps failed members in memory only, and drops
// them after a timeout, so it would forget a datacenter that is cut off. expiry.go says when a record ends.
//
// The record of a server that has left stays until the table is full, so that peers that missed the leave can be corrected.
type knownServers struct {
	path    string // "" keeps nothing on disk
	own     string // the local datacenter
	timeout time.Duration
	limited bool // Config.ExpireDatacenters
	started time.Time

	mu      sync.Mutex
	servers map[string]remoteServer // by name
	forced  map[string]time.Time    // when an operator last ran force-leave, for the names in servers
	dirty   bool                    // servers differs from the file
	erased  bool                    // this server has left the pool
}

func newKnownServers(cfg Config) *knownServers {
	return &knownServers{
		path: cfg.KnownPath, own: cfg.Identity.Datacenter, timeout: cfg.Gossip.ReconnectTimeout, limited: cfg.ExpireDatacenters,
		started: time.Now(), servers: map[string]remoteServer{}, forced: map[string]time.Time{},
	}
}

// SavedDatacenters returns the sorted names of the remote datacenters that a Pool with this configuration will start with. If a
// file cannot be read, it returns nil and leaves the error for Pool.Open to report.
func SavedDatacenters(cfg Config) []string {
	known, removed := newKnownServers(cfg), newRemovedDatacenters(cfg.RemovedPath)
	if known.load() != nil || removed.load() != nil {
		return nil
	}
	var names []string
	for _, r := range known.list(remoteServer.missing) {
		if !removed.has(r.Datacenter) {
			names = append(names, r.Datacenter)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (k *knownServers) load() error {
	var saved []remoteServer
	if err := readJSON(k.path, &saved); err != nil {
		return err
	}
	for _, r := range saved {
		k.adopt(r)
	}
	return nil
}

// save writes the file if it is outdated.
func (k *knownServers) save() error {
	k.mu.Lock()
	if !k.dirty || k.path == "" {
		k.mu.Unlock()
		return nil
	}
	var servers []remoteServer
	if !k.erased {
		servers = slices.Collect(maps.Values(k.servers))
	}
	k.dirty = false
	k.mu.Unlock()
	err := writeJSON(k.path, servers)
	if err != nil {
		k.mu.Lock()
		k.dirty = true
		k.mu.Unlock()
	}
	return err
}

// erase makes all later saves write an empty file.
func (k *knownServers) erase() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.erased, k.dirty = true, true
}

// list returns the servers that match, sorted by name.
func (k *knownServers) list(match func(remoteServer) bool) (out []remoteServer) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, r := range k.servers {
		if match(r) {
			out = append(out, r)
		}
	}
	slices.SortFunc(out, func(a, b remoteServer) int { return strings.Compare(a.Name, b.Name) })
	return out
}

func (k *knownServers) get(name string) (remoteServer, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	r, ok := k.servers[name]
	return r, ok
}

// put stores r. A full table drops its oldest record of a server that has left, or else r. The caller holds k.mu.
func (k *knownServers) put(r remoteServer) {
	if _, ok := k.servers[r.Name]; !ok && len(k.servers) >= maxKnown {
		var oldest remoteServer
		for _, other := range k.servers {
			if other.Left && (!oldest.Left || other.Seen.Before(oldest.Seen)) {
				oldest = other
			}
		}
		if !oldest.Left {
			return
		}
		k.drop(oldest.Name)
	}
	k.servers[r.Name], k.dirty = r, true
}

// drop deletes a record. The caller holds k.mu.
func (k *knownServers) drop(name string) {
	delete(k.servers, name)
	delete(k.forced, name)
	k.dirty = true
}

// adopt stores a record from disk or from another server. It ignores a record that is invalid or expired, or if this server has
// newer or first-hand information.
func (k *knownServers) adopt(r remoteServer) {
	if !r.valid() || r.Datacenter == k.own || (k.limited && k.overdue(r)) {
		return
	}
	if now := time.Now(); r.Seen.After(now) { // a timestamp in the future must not delay expiry
		r.Seen = now
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	old, ok := k.servers[r.Name]
	if !ok || (old.pooled == gossip.StatusNone && r.Seen.After(old.Seen)) {
		k.put(r)
	}
}

// markLeft marks a failed server as left. The next update undoes that if the pool still lists the server.
func (k *knownServers) markLeft(name string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if r, ok := k.servers[name]; ok && r.failed() {
		r.Left, r.Seen = true, time.Now()
		k.put(r)
	}
}

// markDelisted sets Delisted for a server that has left. The next update undoes that if the pool still lists the server.
func (k *knownServers) markDelisted(name string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if r, ok := k.servers[name]; ok && r.Left {
		r.Delisted = true
		k.put(r)
	}
}

// poolFacts is what knownServers.update learns from the pool.
type poolFacts struct {
	members []gossip.AgentMember
	removed func(dc string) bool
	chosen  func(dc string) choice
}

// inChosen reports whether m is a server of the cluster that is used for its datacenter.
func (f poolFacts) inChosen(m gossip.AgentMember) bool {
	return m.Server != nil && m.Server.Cluster == f.chosen(m.Server.Datacenter).Cluster
}

// update brings the records up to date with the pool. It refreshes a live server's Seen time once that time is older than renewAfter.
func (k *knownServers) update(f poolFacts, renewAfter time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	names, ids := map[string]bool{}, map[string]bool{}
	for _, m := range f.members {
		names[m.Name], ids[m.ID] = true, true
		if m.Server == nil || m.Server.Datacenter == k.own {
			continue
		}
		old := k.servers[m.Name]
		if k.leftByItself(old, m) && f.inChosen(m) {
			k.markOutlived(m.Server.Datacenter)
		}
		same := toRemote(m, old.Seen)
		same.Outlived = old.Outlived
		if same != old || (m.Status == gossip.StatusAlive && now.Sub(old.Seen) >= renewAfter) {
			k.put(toRemote(m, now))
		}
	}
	for name, r := range k.servers {
		if names[name] {
			continue
		}
		// A failed server that vanishes from the pool was reaped, and is now missing. If it was pruned, Pool.noteEvent finds out.
		next := r
		next.pooled = gossip.StatusNone
		pruned, renamed := !r.failed(), ids[r.ID]
		if !r.Left && (pruned || renamed || f.removed(r.Datacenter)) {
			next.Left, next.Seen, next.Delisted = true, now, true
		}
		if next != r {
			k.put(next)
		}
	}
}
