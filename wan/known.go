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
	// lastChance is the minimum time after startup for which the saved servers are remembered.
	lastChance = 5 * time.Minute
)

// remoteServer is what is remembered of a server in another datacenter. It fits into a gossip event.
type remoteServer struct {
	Name, ID, Datacenter, Build string
	Addr                        netip.AddrPort   // for gossip
	Port                        uint16           // for calls
	Seen                        time.Time        // when it was last alive, or when it left
	Reach                       string           `json:",omitempty"` // "host:port" at which other datacenters reach the RPC port
	Left                        bool             `json:",omitempty"`
	Level                       capability.Level `json:",omitempty"` // capability level when last seen; may be outdated

	pooled gossip.Status // last status in the pool; StatusNone if not in the pool since this agent started
}

func toRemote(m gossip.AgentMember, seen time.Time) remoteServer {
	return remoteServer{
		Name: m.Name, ID: m.ID, Datacenter: m.Server.Datacenter, Build: m.Server.Build, Addr: m.AddrPort(), Port: m.Server.Addr.Port(),
		Seen: seen, Left: m.Status == gossip.StatusLeft, Level: m.Server.Level, Reach: m.Server.Reach, pooled: m.Status,
	}
}

// missing reports whether the server belongs to the federation, but is unknown to the pool.
func (r remoteServer) missing() bool { return r.pooled == gossip.StatusNone && !r.Left }

func (r remoteServer) valid() bool {
	return r.member().Server != nil && gossip.ValidName(r.Name) == nil && strings.HasSuffix(r.Name, "."+r.Datacenter)
}

// member returns the server as a failed member.
func (r remoteServer) member() gossip.AgentMember {
	id := gossip.Identity{ID: r.ID, Datacenter: r.Datacenter, Build: r.Build, Server: true, ServerPort: int(r.Port)}
	if r.Reach != "" {
		id.Extra = map[string]string{gossip.TagReach: r.Reach}
	}
	return gossip.ReadAgent(gossip.Member{
		Name: r.Name, ID: r.ID, Addr: r.Addr.Addr(), Port: r.Addr.Port(), Tags: id.Tags(), Status: gossip.StatusFailed,
	})
}

// knownServers remembers the servers of other datacenters on disk. The gossip library keeps failed members in memory only, so a
// restart would forget a datacenter that is cut off.
//
// A server is forgotten once it has not been seen for reconnect_timeout_wan. A server that left is remembered just as long, so that
// peers that missed the leave can be corrected.
type knownServers struct {
	path    string // "" keeps nothing on disk
	own     string // the local datacenter
	timeout time.Duration

	mu      sync.Mutex
	servers map[string]remoteServer // by name
	dirty   bool                    // servers differs from the file
	erased  bool                    // this server has left the pool
}

func newKnownServers(cfg Config) *knownServers {
	return &knownServers{
		path: cfg.KnownPath, own: cfg.Identity.Datacenter, timeout: cfg.Gossip.ReconnectTimeout, servers: map[string]remoteServer{},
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
	// A server that was off for longer than the timeout knows nothing about the others, so it tries to reach them before forgetting them.
	oldest := time.Now().Add(min(lastChance, k.timeout) - k.timeout)
	for _, r := range saved {
		if !r.Left && r.Seen.Before(oldest) {
			r.Seen = oldest
		}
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

// put stores r if there is room. The caller holds k.mu.
func (k *knownServers) put(r remoteServer) {
	if _, ok := k.servers[r.Name]; ok || len(k.servers) < maxKnown {
		k.servers[r.Name], k.dirty = r, true
	}
}

// adopt stores a record from disk or from another server. It ignores a record that is invalid or expired, or if this server has
// newer or first-hand information.
func (k *knownServers) adopt(r remoteServer) {
	if !r.valid() || r.Datacenter == k.own || time.Since(r.Seen) > k.timeout {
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

// markLeft marks a server as left if it is known from disk but missing from the pool.
func (k *knownServers) markLeft(name string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if r, ok := k.servers[name]; ok && r.missing() {
		r.Left, r.Seen = true, time.Now()
		k.put(r)
	}
}

// update brings the records up to date with the pool's members and the removed datacenters. It refreshes a live server's Seen time
// once that time is older than renewAfter.
func (k *knownServers) update(members []gossip.AgentMember, removed func(dc string) bool, renewAfter time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	names, ids := map[string]bool{}, map[string]bool{}
	for _, m := range members {
		names[m.Name], ids[m.ID] = true, true
		if m.Server == nil || m.Server.Datacenter == k.own {
			continue
		}
		old := k.servers[m.Name]
		if toRemote(m, old.Seen) != old || (m.Status == gossip.StatusAlive && now.Sub(old.Seen) >= renewAfter) {
			k.put(toRemote(m, now))
		}
	}
	for name, r := range k.servers {
		switch {
		case names[name]:
		case now.Sub(r.Seen) > k.timeout:
			delete(k.servers, name)
			k.dirty = true
		case r.pooled != gossip.StatusNone, r.missing() && (ids[r.ID] || removed(r.Datacenter)): // pruned, renamed or forgotten
			if !r.Left {
				r.Left, r.Seen = true, now
			}
			r.pooled = gossip.StatusNone
			k.put(r)
		}
	}
}
