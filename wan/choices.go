package wan

import (
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"consul.internal/gossip"
)

// tagChosen is the gossip tag in which a server lists its chosen cluster for each datacenter name that several clusters claim. A
// new server thus learns the choices along with the member list.
const tagChosen = gossip.TagChosen

// choices records which cluster this server has chosen for each datacenter. Its methods must never call the pool, because some of
// them run in memberlist callbacks.
type choices struct {
	path string // "" keeps nothing on disk
	own  string // the local datacenter

	mu           sync.Mutex
	chosen       map[string]choice          // by datacenter; the local datacenter maps to this server's cluster
	mayRun       map[string]bool            // datacenters whose chosen cluster runs, or may not have been reached yet
	excluded     map[string]excludedServer  // by clusterServer.key
	duplicates   map[string][]clusterServer // live servers of duplicate clusters, including excluded servers, by datacenter
	disputed     []string                   // entries for tagChosen, the most urgent first
	remoteChoice announcement               // set if remote servers have chosen a different cluster for the local datacenter
	dirty        bool                       // chosen differs from the file
	erased       bool                       // this server has left the pool
}

func newChoices(cfg Config) *choices {
	return &choices{path: cfg.ChoicesPath, own: cfg.Identity.Datacenter, chosen: map[string]choice{}, excluded: map[string]excludedServer{}}
}

func (k *choices) load() error {
	var saved map[string]choice
	if err := readJSON(k.path, &saved); err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.mayRun = map[string]bool{}
	for dc, c := range saved {
		if dc != k.own {
			k.chosen[dc], k.mayRun[dc] = c, true
		}
	}
	return nil
}

// save writes the file if it is outdated.
func (k *choices) save() error {
	k.mu.Lock()
	if !k.dirty || k.path == "" {
		k.mu.Unlock()
		return nil
	}
	chosen := maps.Clone(k.chosen)
	maps.DeleteFunc(chosen, func(dc string, _ choice) bool { return dc == k.own || k.erased })
	k.dirty = false
	k.mu.Unlock()
	err := writeJSON(k.path, chosen)
	if err != nil {
		k.mu.Lock()
		k.dirty = true
		k.mu.Unlock()
	}
	return err
}

// erase makes all later saves write an empty file.
func (k *choices) erase() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.erased, k.dirty = true, true
}

func (k *choices) get(dc string) choice {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.chosen[dc]
}

// put stores the choice for dc. A new datacenter is ignored once there are maxKnown. The caller holds k.mu.
func (k *choices) put(dc string, c choice) {
	if old, ok := k.chosen[dc]; !old.equal(c) && (ok || len(k.chosen) < maxKnown) {
		k.chosen[dc], k.dirty = c, k.dirty || dc != k.own
	}
}

// setOwn records this server's cluster.
func (k *choices) setOwn(cluster string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.chosen[k.own].Cluster != cluster {
		k.chosen[k.own] = choice{Cluster: cluster}
	}
}

// announcement is a server's choice of cluster for one datacenter, as published in the gossip tag tagChosen.
type announcement struct {
	choice
	datacenter string
	clash      bool   // servers of a duplicate cluster use the names of the chosen cluster's servers
	replaced   string // the shortID of the sender's Replaced
}

// shortID returns a checksum of a cluster ID, or "" for no cluster. The tags have no room for a third whole ID.
func shortID(cluster string) string {
	if cluster == "" {
		return ""
	}
	return strconv.FormatUint(uint64(crc32.ChecksumIEEE([]byte(cluster))), 36)
}

func (a announcement) String() string {
	origin, clash := a.Origin, ""
	if origin == a.Cluster {
		origin = ""
	}
	if a.clash {
		clash = "clash"
	}
	fields := []string{a.datacenter, a.Cluster, origin, strconv.FormatInt(a.Rank, 36), clash}
	if a.Restored != 0 || a.replaced != "" {
		fields = append(fields, strconv.FormatInt(a.Restored, 36))
	}
	if a.replaced != "" {
		fields = append(fields, a.replaced)
	}
	return strings.Join(fields, ",")
}

func parseAnnouncement(entry string) (announcement, bool) {
	f := strings.Split(entry, ",")
	if len(f) < 5 || !gossip.ValidID(f[1]) {
		return announcement{}, false
	}
	const rankBits = 56 // leaves room to increment a rank without overflow
	rank, err := strconv.ParseInt(f[3], 36, rankBits)
	a := announcement{choice{Cluster: f[1], Origin: f[1], Rank: rank}, f[0], f[4] != "", ""}
	if gossip.ValidID(f[2]) {
		a.Origin = f[2]
	}
	if err == nil && len(f) > 5 {
		a.Restored, err = strconv.ParseInt(f[5], 36, rankBits)
	}
	if len(f) > 6 {
		a.replaced = f[6]
	}
	return a, err == nil && rank != 0
}

// parseAnnouncements returns the valid tagChosen entries of the live members, by datacenter. It ignores a server's entry about its
// own datacenter.
func parseAnnouncements(members []gossip.AgentMember) map[string][]announcement {
	all := map[string][]announcement{}
	for _, m := range members {
		for entry := range strings.FieldsSeq(m.Tags[tagChosen]) {
			if a, ok := parseAnnouncement(entry); ok && m.Status == gossip.StatusAlive && a.datacenter != m.Tags["dc"] {
				all[a.datacenter] = append(all[a.datacenter], a)
			}
		}
	}
	return all
}

// inherit handles another local server's report about a remote server. If this server has not chosen a cluster for the remote
// datacenter yet, it adopts the sender's choice. It also adds the remote server to Servers, so that a clone cannot take that server's
// name.
func (k *choices) inherit(in serverReport) {
	a, ok := parseAnnouncement(in.Chosen)
	if !ok || a.datacenter == k.own {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	c, s := k.chosen[a.datacenter], in.Server
	if c.Rank == 0 {
		c = a.choice
	}
	_, recorded := c.Servers[s.Name]
	inChosen := in.InChosen && c.Cluster == a.Cluster && s.Datacenter == a.datacenter
	if inChosen && !recorded && s.valid() {
		records := map[string]serverRecord{s.Name: {s.ID, s.Addr}}
		maps.Copy(records, c.Servers)
		c.Servers = records
	}
	k.put(a.datacenter, c)
}

// poolState is the snapshot of the WAN pool that choices.update works from.
type poolState struct {
	servers   map[string][]clusterServer // alive, leaving or failed; by datacenter
	announced map[string][]announcement  // the other servers' choices, by datacenter
	left      func(name string) bool
	removed   func(dc string) bool
	revoked   map[string]time.Time // when a site was last revoked, by datacenter
	starting  bool                 // this server has just started, and may not have reached every chosen cluster
}

// update recomputes the chosen cluster of each datacenter, and reports whether the list of remote servers changes as a result.
func (k *choices) update(now poolState) (changed bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	excluded := map[string][]clusterServer{}
	for key, s := range k.excluded {
		member := func(m clusterServer) bool { return m.Name == s.Name && m.Cluster == s.Cluster }
		if time.Since(s.Seen) > excludedLife || now.removed(s.Datacenter) || slices.ContainsFunc(now.servers[s.Datacenter], member) {
			changed = changed || s.Cluster == k.chosen[s.Datacenter].Cluster
			delete(k.excluded, key)
			continue
		}
		excluded[s.Datacenter] = append(excluded[s.Datacenter], s.clusterServer)
	}
	names := slices.Concat(slices.Collect(maps.Keys(k.chosen)), slices.Collect(maps.Keys(now.servers)))
	slices.Sort(names)
	k.mayRun, k.duplicates, k.disputed, k.remoteChoice = map[string]bool{}, map[string][]clusterServer{}, nil, announcement{}
	for _, dc := range slices.Compact(names) {
		c, servers := k.chosen[dc], now.servers[dc]
		all := slices.Concat(servers, excluded[dc])
		if dc != k.own && c.madeBefore(now.revoked[dc]) && !c.running(servers) { // this server may have missed the site's removal
			c = c.end()
		}
		if dc != k.own && len(all) > 0 {
			c = c.next(servers, now.starting, now.announced[dc]...)
		}
		c = c.withServers(servers, now.left)
		if dc != k.own && (now.removed(dc) || (c.Left && len(all) == 0)) {
			c = c.end()
		}
		changed = changed || c.Cluster != k.chosen[dc].Cluster
		k.put(dc, c)
		k.mayRun[dc] = now.starting || c.running(servers)
		for _, s := range all {
			if s.alive() && c.duplicate(s) {
				k.duplicates[dc] = append(k.duplicates[dc], s)
			}
		}
		k.dispute(dc, all, now.announced[dc])
	}
	return changed
}

// dispute adds this server's choice of cluster for dc to k.disputed, which is announced in gossip. It does so if several clusters
// claim the name dc, or if another server announces a different cluster with a lower rank. For the local datacenter, it sets
// k.remoteChoice instead. The caller holds k.mu.
func (k *choices) dispute(dc string, servers []clusterServer, announced []announcement) {
	c := k.chosen[dc]
	if c.Cluster == "" {
		return
	}
	if dc == k.own {
		var best announcement
		for _, a := range announced {
			if best.Rank == 0 || a.Rank > best.Rank || (a.Rank == best.Rank && a.clash) {
				best = a
			}
		}
		if best.Cluster != c.Cluster {
			k.remoteChoice = best
		}
		return
	}
	entry := announcement{c, dc, slices.ContainsFunc(k.duplicates[dc], c.clashes), shortID(c.Replaced)}.String()
	switch {
	case slices.ContainsFunc(announced, func(a announcement) bool { return a.Cluster != c.Cluster && c.outranks(a.choice) }):
		k.disputed = slices.Insert(k.disputed, 0, entry)
	case slices.ContainsFunc(servers, c.duplicate):
		k.disputed = append(k.disputed, entry)
	}
}

// admits reports whether the server s may enter the pool. If two clusters share a datacenter name, the servers of both are normally
// admitted. The exception is a server that would take the member name of a server in the chosen cluster, and so keep that server
// from rejoining. If such a server has no cluster ID yet, it must wait until it has one.
func (k *choices) admits(s clusterServer) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	c := k.chosen[s.Datacenter]
	takesOver := c.isRestoredCopy(s) && (!k.mayRun[s.Datacenter] || c.onLink(s))
	return s.Cluster == c.Cluster || !c.clashes(s) || takesOver
}
