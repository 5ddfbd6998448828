package view

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

// FeedConfig sets the intervals and limits of a Feed.
type FeedConfig struct {
	Heartbeat   time.Duration // time between heartbeats
	Hold        time.Duration // how long a subscription waits for this server to catch up with the subscriber
	Subjects    int           // maximum number of subscriptions per session
	Sessions    int           // maximum number of sessions
	RingBatches int           // batches of history to keep; a subscriber that is further behind gets a full resend
	RingBytes   int           // approximate memory limit for the batch history
	Full        FullLimits
}

// DefaultFeedConfig returns the default Feed settings for a server.
func DefaultFeedConfig() FeedConfig {
	return FeedConfig{
		Heartbeat:   200 * time.Millisecond, // allows failover within a second after three missed heartbeats, even over a WAN
		Hold:        time.Second,            // if this server lags more, the subscriber should use another
		Subjects:    1<<16 + 512,            // enough for a remote server's subscriptions plus its one-off lookups
		Sessions:    1 << 16,                // more than the number of agents in a datacenter
		RingBatches: 16384,                  // lasts for seconds at the peak write rate, and for hours at a typical one
		RingBytes:   8 << 20,                // small compared with the catalog
		Full:        DefaultFullLimits(),
	}
}

// FeedDeps holds the dependencies of a Feed. Only FilterFor may block; the other functions run
// under the lock that the writer needs.
type FeedDeps struct {
	// Origin returns the cluster and epoch that batch indexes belong to. It must reflect a new epoch
	// before that epoch's first batch is passed to Apply.
	Origin func() (cluster string, epoch uint64)
	// LeaderAge returns the time since this server heard from a leader; 0 on the
	// leader.
	LeaderAge func() time.Duration
	// Applied returns the index of the last applied log entry. That index may exceed the last batch's, because some entries change
	// no names. Applied is nil for a followed Consul cluster, for which there is no log.
	Applied func() uint64
	// FilterFor resolves a subscriber's ACL token to a Filter. It may block. It is nil unless acl.enabled
	// is set; subscribers may then read all names.
	FilterFor FilterFunc
}

// Feed serves subscriptions to the names in a Directory. All writes go through Feed.Apply, so the
// feed knows exactly what each batch changes. Events are built only when a session is ready to
// send them, so a slow subscriber builds up no backlog: repeated changes to a subject are
// coalesced into its latest state.
type Feed struct {
	cfg  FeedConfig
	deps FeedDeps
	dir  *Directory
	wg   sync.WaitGroup // tracks the runMarker goroutine

	mu            sync.Mutex // guards the fields below and all sessions
	life          Position   // Cluster, Epoch and Index of the last batch
	ring          ring
	names         nameAnnouncement
	marker        marker
	full          fullFeed
	counts        map[uint64]int // reference count for each hash in the name index; almost always 1
	replies       replyCache
	allNames      []uint64 // sorted keys of counts; nil after a change
	subscriptions map[Subject]map[*feedSubscription]struct{}
	sessions      map[*feedSession]struct{}
	waiting       map[*feedSession]struct{} // sessions with subscriptions waiting for this server to catch up
	rightsVersion uint64                    // incremented by each Reauthorize call
	closed        bool
}

// NewFeed returns a Feed that serves dir, which need not be empty.
func NewFeed(cfg FeedConfig, deps FeedDeps, dir *Directory) *Feed {
	f := &Feed{
		cfg: cfg, deps: deps, dir: dir,
		subscriptions: map[Subject]map[*feedSubscription]struct{}{},
		sessions:      map[*feedSession]struct{}{},
		waiting:       map[*feedSession]struct{}{},
	}
	if f.life.Index = dir.Index(); f.life.Index != 0 { // an empty directory has no epoch yet
		f.life.Cluster, f.life.Epoch = deps.Origin()
	}
	f.marker.done = f.life
	f.full.sending = map[*feedSubscription]struct{}{}
	f.countNames()
	return f
}

// Apply writes a batch to the directory and notifies subscribers of the changed names. Call it
// instead of Directory.Apply.
func (f *Feed) Apply(b changefeed.Batch) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !b.Reset && b.Index <= f.life.Index {
		return
	}
	cluster, epoch := f.deps.Origin()
	whole := b.Reset || cluster != f.life.Cluster || epoch != f.life.Epoch
	var t *batchSubjects
	if !whole {
		t = f.touch(b)
	}
	before := f.beforeBatch(t)
	f.dir.Apply(b)
	f.life = Position{cluster, epoch, b.Index}
	if whole {
		f.countNames()
		f.replies = replyCache{} // cached replies may refer to indexes from the old epoch
		f.names.changed, f.marker.now, f.marker.next, f.marker.done = 0, nil, nil, f.life
		for s := range f.sessions {
			s.restart()
		}
		return
	}
	added, removed := f.recount(t)
	f.ring.push(b.Index, t, added, removed, f.cfg)
	f.afterBatch(before)
	for subject := range t.present {
		f.markChanged(subject)
	}
	if len(added)+len(removed) > 0 {
		f.names.changed = b.Index
		f.announce()
	}
	f.settle()
}

// nameAnnouncement rate-limits notifications to subscribers of the name index.
type nameAnnouncement struct {
	changed uint64      // index of the last batch that added or removed a name
	next    time.Time   // earliest time of the next announcement
	later   *time.Timer // timer of a delayed announcement, or nil
}

const (
	// nameCost paces the announcements of added or removed names. The pause between announcements is nameCost per subscriber, or
	// one second for 10,000 subscribers. The value is ten times the cost of notifying one subscriber.
	nameCost = 100 * time.Microsecond
	// nameBurst is the subscriber count up to which announcements are never delayed.
	nameBurst = 50
)

// announce informs the subscribers of the name index about added or removed names, now
// or after a pause.
func (f *Feed) announce() {
	subject := Subject{Kind: KindIndex}
	n := len(f.subscriptions[subject])
	now := time.Now()
	if n <= nameBurst || !now.Before(f.names.next) {
		f.names.next = now.Add(time.Duration(n) * nameCost)
		f.markChanged(subject)
		return
	}
	if f.names.later == nil && !f.closed {
		f.names.later = time.AfterFunc(f.names.next.Sub(now), func() {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.names.later = nil
			f.announce()
		})
	}
}

// batchSubjects collects the subjects that a batch changes.
type batchSubjects struct {
	present map[Subject]bool // whether each subject existed before the batch
	members []member         // changed instances and rules; may contain duplicates
}

// touch returns the names that a batch will change, including former names of
// instances.
func (f *Feed) touch(b changefeed.Batch) *batchSubjects {
	t := &batchSubjects{present: make(map[Subject]bool, len(b.Changes))}
	for _, c := range b.Changes {
		if !validChange(c) {
			continue
		}
		switch c.Op {
		case changefeed.NodeSet, changefeed.NodeGone:
			f.touchNode(t, c)
		case changefeed.InstanceSet, changefeed.InstanceGone:
			node, id := catalog.Fold(c.Instance.Node.Name), catalog.Fold(c.Instance.Service.ID)
			if old := f.dir.instance(node, id); old != nil {
				f.touchInstance(t, old)
			}
			if c.Op == changefeed.InstanceSet {
				f.touchInstance(t, c.Instance)
			}
		case changefeed.ResolverSet, changefeed.ResolverGone:
			f.touchRules(t, ServiceSubject(c.Resolver.Service))
		case changefeed.MeshSet, changefeed.MeshGone:
			f.touchRules(t, EndpointsSubject(c.Mesh.Service))
		case changefeed.DocumentSet, changefeed.DocumentGone:
			f.note(t, documentSubject(c.Document))
		}
	}
	return t
}

func (f *Feed) touchRules(t *batchSubjects, s Subject) {
	f.note(t, s)
	t.members = append(t.members, member{service: s})
}

func (f *Feed) touchNode(t *batchSubjects, c changefeed.Change) {
	name := catalog.Fold(c.Node.Name)
	f.note(t, Subject{KindNode, name})
	if old := f.dir.Node(name); old != nil {
		f.noteAddr(t, old.Node.Address)
	}
	if c.Op == changefeed.NodeSet {
		f.noteAddr(t, c.Node.Address)
		return
	}
	for _, i := range f.dir.instancesOn(name) {
		f.touchInstance(t, i)
	}
}

func (f *Feed) touchInstance(t *batchSubjects, i *catalog.Instance) {
	s := Subject{KindService, catalog.Fold(i.Service.Name)}
	f.note(t, s)
	if m := (member{s, instanceKey(i)}); !slices.Contains(t.members[max(0, len(t.members)-1):], m) {
		// an instance's old and new versions usually map to the same member
		t.members = append(t.members, m)
	}
	if endpoints, ok := endpointsOf(i); ok {
		f.note(t, endpoints)
		t.members = append(t.members, member{endpoints, instanceKey(i)})
	}
	f.noteAddr(t, i.Service.Address)
}

func (f *Feed) noteAddr(t *batchSubjects, s string) {
	if a, ok := parseAddr(s); ok {
		f.note(t, AddressSubject(a))
	}
}

func (f *Feed) note(t *batchSubjects, s Subject) {
	if _, known := t.present[s]; !known {
		t.present[s] = f.present(s)
	}
}

// present reports whether a subject exists.
func (f *Feed) present(s Subject) bool {
	switch s.Kind {
	case KindService, KindEndpoints:
		return f.dir.service(s) != nil
	case KindNode:
		return f.dir.Node(s.Name) != nil
	case KindAddress:
		a, ok := parseAddr(s.Name)
		return ok && f.dir.Address(a) != nil
	}
	return f.dir.documents.load(s) != nil
}

// recount updates the name index after a batch.
func (f *Feed) recount(t *batchSubjects) (added, removed []uint64) {
	var gone []uint64
	for s, was := range t.present {
		is := f.present(s)
		switch {
		case is == was:
		case is:
			for h := range s.hashes() {
				f.counts[h]++
				if f.counts[h] == 1 {
					added = append(added, h)
				}
			}
		default:
			gone = slices.AppendSeq(gone, s.hashes())
		}
	}
	// Process removals last, so that a hash that is both removed and added appears in neither list.
	for _, h := range gone {
		f.counts[h]--
		if f.counts[h] <= 0 {
			delete(f.counts, h)
			removed = append(removed, h)
		}
	}
	if len(added)+len(removed) > 0 {
		f.allNames = nil
	}
	return added, removed
}

// countNames rebuilds the name index from the directory, and empties the ring.
func (f *Feed) countNames() {
	f.counts, f.allNames = map[uint64]int{}, nil
	addrs := map[netip.Addr]struct{}{}
	for s := range f.dir.Services() {
		f.counts[Subject{KindService, catalog.Fold(s.Name)}.hash()]++
		for _, i := range s.Instances {
			if a, ok := parseAddr(i.Service.Address); ok {
				addrs[a] = struct{}{}
			}
		}
	}
	for s := range f.dir.endpoints.values() {
		f.counts[EndpointsSubject(s.Name).hash()]++
	}
	for d := range f.dir.documents.values() {
		f.counts[documentSubject(d).hash()]++
	}
	for n := range f.dir.Nodes() {
		for h := range (Subject{KindNode, catalog.Fold(n.Node.Name)}).hashes() {
			f.counts[h]++
		}
		if a, ok := parseAddr(n.Node.Address); ok {
			addrs[a] = struct{}{}
		}
	}
	for a := range addrs {
		f.counts[AddressSubject(a).hash()]++
	}
	f.ring.reset(f.life.Index, maps.Keys(f.counts))
}

// everyName returns the whole name index. All subscribers share the slice.
func (f *Feed) everyName() []uint64 {
	if f.allNames == nil {
		f.allNames = make([]uint64, 0, len(f.counts))
		for h := range f.counts {
			f.allNames = append(f.allNames, h)
		}
		slices.Sort(f.allNames)
	}
	return f.allNames
}

// Session opens a session with a blocking Recv. The session ends when ctx is done or when it or
// the Feed is closed.
func (f *Feed) Session(ctx context.Context) (Session, error) {
	return sessionOf(newPollSession(ctx, f.cfg.Heartbeat, func(wake func()) (Subscriber, error) { return f.Subscribe(ctx, wake) }))
}

// Subscribe opens a non-blocking session for a transport to drive. The wake callback signals that
// an event may be ready. It runs with the Feed locked, so it must not block or call the session.
func (f *Feed) Subscribe(ctx context.Context, wake func()) (Subscriber, error) {
	return f.SubscribeAs(ctx, "", wake)
}

// SubscribeAs is like Subscribe, but also records the subscriber's node name.
func (f *Feed) SubscribeAs(ctx context.Context, node string, wake func()) (Subscriber, error) {
	s := &feedSession{feed: f, ctx: ctx, node: node, subscriptions: map[Subject]*feedSubscription{}}
	s.wake, s.ended = wake, make(chan struct{})
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return nil, errFeedClosed
	}
	if len(f.sessions) >= f.cfg.Sessions {
		const after = 5 * time.Second // sessions are long-lived, so retrying sooner is unlikely to help
		return nil, &LaterError{fault.Newf(fault.RateLimited,
			"this server sends catalog updates to %d subscribers, which is its limit; add a server with read_replica = true",
			len(f.sessions)), after}
	}
	f.sessions[s] = struct{}{}
	return s, nil
}

var errFeedClosed = fault.Newf(fault.Unavailable, "this server is shutting down and sends no more catalog updates; use another server")

// Close ends all sessions. Apply still updates the directory afterwards.
func (f *Feed) Close() error {
	f.mu.Lock()
	f.closed = true
	if f.names.later != nil {
		f.names.later.Stop()
	}
	if f.full.timer != nil {
		f.full.timer.Stop()
	}
	var all []*feedSession
	for s := range f.sessions {
		all = append(all, s)
	}
	f.mu.Unlock()
	for _, s := range all {
		_ = s.Close() // never fails
	}
	f.wg.Wait()
	return nil
}

// FeedStats describes the current load on a Feed.
type FeedStats struct {
	Sessions int
	Subjects int // subjects with at least one subscriber
	Batches  int // batches retained for reconnecting subscribers
}

func (f *Feed) Stats() FeedStats {
	f.mu.Lock()
	defer f.mu.Unlock()
	return FeedStats{Sessions: len(f.sessions), Subjects: len(f.subscriptions), Batches: len(f.ring.entries)}
}

// instance returns the instance with the given case-folded node name and service ID, or nil.
func (d *Directory) instance(node, id string) *catalog.Instance {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.instances[node][id]
}

// instancesOn returns all instances on a node.
func (d *Directory) instancesOn(node string) []*catalog.Instance {
	d.mu.Lock()
	defer d.mu.Unlock()
	var out []*catalog.Instance
	for _, i := range d.instances[node] {
		out = append(out, i)
	}
	return out
}

// Position returns the position of the last batch.
func (f *Feed) Position() Position {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.life
}
