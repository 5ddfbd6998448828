package agent

import (
	"cmp"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/agent/tokens"
	"consul.internal/checks"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// state keeps this node's services and checks in memory and tracks which are in sync with the
// servers. The catalog values it stores are shared, so they are replaced rather than modified.
// No method blocks.
type state struct {
	updateInterval time.Duration
	rand           func(int64) int64
	changed        func() // called when something must be synchronised; must not block
	tokens         *tokens.Store
	log            *zap.Logger

	own *catalog.Service // this server's "consul" service; nil on client agents

	mu             sync.RWMutex
	closed         bool
	discardOutput  bool
	containerToken string        // token for registering container services; "" is the anonymous token
	configured     *catalog.Node // like node, but including lost tagged addresses
	lost           []netip.Addr  // addresses that are no longer on any network interface
	node           *catalog.Node
	nodeSynced     bool
	services       map[string]*serviceEntry
	checks         map[string]*checkEntry
	byService      map[string]map[string]*checkEntry // checks by service ID; node checks are under ""
	goneServices   map[string]string                 // service ID to token, for deregistered services the servers may still list
	goneChecks     map[string]goneCheck
	version        uint64        // increases with each change
	updated        chan struct{} // closed and replaced at each change

	defaultsVersion uint64 // incremented when proxy-defaults or service-defaults may have changed
}

type serviceEntry struct {
	service *catalog.Service
	base    *catalog.Service    // as registered, without overridden tags or merged defaults
	sidecar *definition.Sidecar // set only for a service from a sidecar_service block
	token   string
	from    origin
	synced  bool
	refused bool // rejected by the servers; retried when registered again
	known   bool // the catalog has some version of the service
	// lastRefused is like refused, but stays set during a retry, until the servers have the service.
	lastRefused bool
	// changed is true if the definition has changed since the last synchronisation. The definition's tags then override the tags in
	// the catalog.
	changed bool

	container *ContainerInstance // set only for a container service

	defaults        defaults // merged into service
	defaultsVersion uint64   // state.defaultsVersion when defaults was fetched; 0 if not yet fetched
}

// checkEntry is a check, together with what the agent knows about the servers' copy.
//
// Its flags answer three independent questions, so they do not form a single state.
//
// First, must the check be sent? These are the states:
//
//	state     fields              next step
//	held      pending             the first result ends the hold
//	unsynced  !synced             the next pass sends the check
//	synced    synced              a new status makes it unsynced, and a new output makes it deferred
//	deferred  synced, deferred    the timer or a new status makes it unsynced
//	refused   synced, refused     a comparison, a registration or a new status retries it
//
// A new check is held if the agent finds it at startup or in a reloaded file, and it has no status before its first run. The hold keeps
// such a check from turning a healthy instance critical for a moment. If the catalog does not have the check's service, a held check is
// sent with the service, so that the instance never appears without its checks. An unchecked check (see below) is never held.
//
// Second, is a critical status a real failure? Only a real failure invalidates sessions. A check that the agent starts without a
// recent saved result is unchecked, and the agent reports to the servers that it has not run. The check is graced while the catalog
// may still contain that report. If its first run fails, the status is critical before and after, but the check must be sent again to
// end the grace; see unconfirmed.
//
// Third, may a new output wait? Outputs change often, so they are normally deferred. The first output of a definition is sent at once;
// ran and edited identify it.
//
// For example, an agent starts after a long outage, and has an HTTP check without an initial status. The check is critical, unchecked
// and graced. The first pass sends it, so DNS omits the instance, but the check's sessions survive. If the first run fails, the check
// is no longer unchecked and becomes unsynced. The next pass sends the same status without the grace, and the servers invalidate the
// sessions.
type checkEntry struct {
	check         *catalog.Check
	def           *definition.Check // nil if the agent does not run the check, as for maintenance mode
	token         string
	callerToken   string // of the request that began or ends a maintenance; tried if token is denied, and never saved
	from          origin
	ofService     bool      // defined together with its service
	criticalSince time.Time // zero unless the check is critical

	// Whether the check must be sent.
	pending     bool        // no result yet; the check is sent once it has one
	synced      bool        // the next pass has nothing to send
	refused     bool        // the servers rejected the current value
	lastRefused bool        // like refused, but stays set during a retry
	tentative   bool        // the request that registered it is waiting, and rolls it back if the servers refuse it
	deferred    *time.Timer // non-nil while an output update is being delayed
	due         time.Time   // when deferred fires

	// What the servers have.
	known  *catalog.Check // the servers' copy, ignoring status and output; nil if they have none
	listed *catalog.Check // the servers' copy, even if it has an earlier definition; nil if they have none

	// Whether a critical status is a real failure.
	unchecked bool // the agent started without a recent saved result, and the check has not run since
	graced    bool // the servers may still record the check as not yet run
	// heartbeatDenied is when the agent last denied a heartbeat because no server could check its token.
	heartbeatDenied time.Time

	// Whether the next output is the first.
	ran    bool // the check has had a result since it was registered
	edited bool // the output still comes from an earlier definition
}

type goneCheck struct{ serviceID, token, callerToken string }

func newState(node *catalog.Node, updateInterval time.Duration, rand func(int64) int64, changed func()) *state {
	return &state{
		updateInterval: updateInterval, rand: rand, changed: changed, configured: node, node: node, tokens: new(tokens.Store), log: zap.NewNop(),
		services: make(map[string]*serviceEntry), checks: make(map[string]*checkEntry), byService: make(map[string]map[string]*checkEntry),
		goneServices: make(map[string]string), goneChecks: make(map[string]goneCheck),
		version: 1, defaultsVersion: 1, updated: make(chan struct{}),
	}
}

// notify wakes all callers that wait for a change. mu must be held.
func (s *state) notify() {
	s.version++
	close(s.updated)
	s.updated = make(chan struct{})
}

func (s *state) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, e := range s.checks {
		e.cancelDeferred()
	}
}

func (s *state) setNode(node *catalog.Node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.configured = node
	s.showNode()
}

func (s *state) setOptions(set *Set) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.discardOutput, s.containerToken = set.DiscardCheckOutput, set.ContainerToken
}

// service returns a copy of the service entry with the given ID.
func (s *state) service(id string) (serviceEntry, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	e, ok := s.services[id]
	if !ok {
		return serviceEntry{}, false
	}
	return *e, true
}

// check returns a copy of the check entry with the given ID.
func (s *state) check(id string) (checkEntry, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	e, ok := s.checks[id]
	if !ok {
		return checkEntry{}, false
	}
	return *e, true
}

// allServices returns copies of all service entries, keyed by ID.
func (s *state) allServices() map[string]serviceEntry {
	s.mu.RLock()
	defer s.mu.RUnlock()
	out := make(map[string]serviceEntry, len(s.services))
	for id, e := range s.services {
		out[id] = *e
	}
	return out
}

// servicesNamed returns the services with a name, sorted by ID.
func (s *state) servicesNamed(name string) (list []*catalog.Service) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, e := range s.services {
		if e.service.Name == name {
			list = append(list, e.service)
		}
	}
	slices.SortFunc(list, func(a, b *catalog.Service) int { return cmp.Compare(a.ID, b.ID) })
	return list
}

// checksAffecting returns the checks of a service and those of the node, sorted by ID.
func (s *state) checksAffecting(serviceID string) (list []*catalog.Check) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, owner := range []string{"", serviceID} {
		for _, e := range s.byService[owner] {
			list = append(list, e.check)
		}
	}
	slices.SortFunc(list, func(a, b *catalog.Check) int { return cmp.Compare(a.CheckID, b.CheckID) })
	return list
}

// allChecks returns copies of all check entries, keyed by ID.
func (s *state) allChecks() map[string]checkEntry {
	s.mu.RLock()
	defer s.mu.RUnlock()
	out := make(map[string]checkEntry, len(s.checks))
	for id, e := range s.checks {
		out[id] = *e
	}
	return out
}

// checkIDsOf returns the IDs of a service's checks, sorted.
func (s *state) checkIDsOf(serviceID string) []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Sorted(maps.Keys(s.byService[serviceID]))
}

// change is the effect of one registration or deregistration. It is applied atomically,
// so that a service is never visible without its checks.
type change struct {
	from       origin
	service    *servicePlan // service to register; its checks go in the checks field
	checks     []*checkPlan
	restored   map[string]savedState // states from before a restart
	dropChecks []string
	// predecessors are the checks whose results the new checks keep. If it is nil, registrar.start finds them.
	predecessors map[string]*checkEntry
	// requested is true for a registration over HTTP. It restarts the timers of its checks, even if they are unchanged.
	requested bool
	// dropService is the ID of a service to remove along with its checks.
	dropService string
}

// has reports whether c comes from the configuration files and applying it would be a no-op.
func (s *state) has(c change) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	removes := len(c.dropChecks) > 0 || c.dropService != ""
	if c.from != fromFile || c.service == nil || len(c.restored) > 0 || removes {
		return false
	}
	e := s.services[c.service.service.ID]
	if e == nil || e.refused || e.from != c.from || e.token != c.service.token {
		return false
	}
	if !e.base.SameContent(c.service.service) || !reflect.DeepEqual(e.sidecar, c.service.sidecar) {
		return false
	}
	for _, p := range c.checks {
		old := s.checks[p.id]
		if old == nil || old.refused || old.from != c.from || old.token != p.token {
			return false
		}
		if old.ofService != p.ofService || !reflect.DeepEqual(old.def, p.def) {
			return false
		}
	}
	return true
}

func (s *state) apply(c change) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.dropService != "" {
		e := s.services[c.dropService]
		if e != nil {
			delete(s.services, c.dropService)
			if e.known || !e.refused {
				s.goneServices[c.dropService] = s.removalToken(e.token, e.from)
			}
		}
		for id := range maps.Clone(s.byService[c.dropService]) {
			s.dropCheck(id)
			if e != nil && e.container != nil && e.refused && !e.known {
				delete(s.goneChecks, id) // the catalog never had the check; avoid a deregistration on every retry
			}
		}
	}
	for _, id := range c.dropChecks {
		if e := s.checks[id]; e != nil && e.from != fromAddress {
			s.dropCheck(id)
		}
	}
	if c.service != nil {
		s.putService(c.service, c.from)
		s.markLost(c.service.service.ID)
	}
	for _, p := range c.checks {
		last, ok := s.lastResult(&c, p)
		s.putCheck(p, c.from, last, ok)
		e := s.checks[p.id]
		e.tentative = c.requested
		if c.requested && e.check.Status == catalog.Critical {
			e.criticalSince = time.Now()
		}
		// Checks from the HTTP API are sent immediately, even without a result.
		mayHold := c.from == fromFile || c.restored != nil
		neverSent := !e.synced && e.known == nil
		if mayHold && neverSent && !ok && !e.unchecked {
			e.pending = p.runsLater()
		}
	}
	s.notify()
	s.changed()
}

// putService adds a service and updates the service name and tags in its checks. mu must
// be held.
func (s *state) putService(p *servicePlan, from origin) {
	svc := p.service
	e := &serviceEntry{service: svc, base: svc, sidecar: p.sidecar, token: p.token, from: from, container: p.container}
	old := s.services[svc.ID]
	e.known, e.lastRefused = old != nil && old.known, old != nil && old.lastRefused
	switch {
	case old == nil:
		e.changed = svc.ID == catalog.ServiceConsul // override the tags of an entry that the leader registered
	case old.base.SameContent(svc) && old.token == p.token:
		e.service, e.base, e.synced, e.changed = old.service, old.base, old.synced && !old.refused, old.changed
		e.defaults, e.defaultsVersion = old.defaults, old.defaultsVersion
	default:
		e.changed = true
		e.service, e.defaults = old.defaults.merge(svc), old.defaults // keep the old defaults until they are refetched
	}
	s.services[svc.ID] = e
	delete(s.goneServices, svc.ID)
	for _, c := range s.byService[svc.ID] {
		s.setServiceInfo(c, e.service)
	}
}

// runsLater reports whether the check has no status before its first run.
func (p *checkPlan) runsLater() bool {
	return p.def != nil && p.def.Status == "" && p.def.Kind() != definition.TTLCheck
}

// setServiceInfo sets the service name and tags of a check. mu must be held.
func (s *state) setServiceInfo(c *checkEntry, svc *catalog.Service) {
	if c.check.ServiceName == svc.Name && slices.Equal(c.check.ServiceTags, svc.Tags) {
		return
	}
	next := *c.check
	next.ServiceName, next.ServiceTags = svc.Name, svc.Tags
	c.check, c.synced = &next, false
}

// putCheck adds a check. It starts with the result last if hasLast is true, and otherwise with the status in its definition. mu must
// be held.
func (s *state) putCheck(p *checkPlan, from origin, last savedState, hasLast bool) {
	check := *p.check
	check.Node = s.node.Name
	old := s.checks[p.id]
	edited := old != nil && !reflect.DeepEqual(old.def, p.def)
	if hasLast {
		check.Status, check.Output = last.Status, last.Output
	}
	if s.discardOutput {
		check.Output = ""
	}
	if svc := s.services[check.ServiceID]; svc != nil {
		check.ServiceName, check.ServiceTags = svc.service.Name, svc.service.Tags
	}
	e := &checkEntry{check: &check, def: p.def, token: p.token, from: from, ofService: p.ofService, unchecked: last.Unchecked}
	e.callerToken = p.callerToken
	e.graced = e.unchecked || (old != nil && old.graced)
	e.edited = edited || (old != nil && old.edited)
	if check.Status == catalog.Critical {
		e.criticalSince = time.Now()
		if old != nil && !edited && !old.criticalSince.IsZero() {
			e.criticalSince = old.criticalSince
		}
	}
	if old != nil {
		s.unindex(p.id, old)
	}
	s.checks[p.id] = e
	if s.byService[check.ServiceID] == nil {
		s.byService[check.ServiceID] = make(map[string]*checkEntry)
	}
	s.byService[check.ServiceID][p.id] = e
	if old != nil {
		e.known, e.listed, e.lastRefused = old.known, old.listed, old.lastRefused
		waits := old.deferred != nil
		old.cancelDeferred()
		if old.check.SameContent(&check) && old.token == p.token {
			e.check, e.synced = old.check, old.synced && !old.refused && !e.unconfirmed()
			// Re-registering a service must not postpone a delayed output update.
			if waits {
				s.deferOutput(p.id, e, time.Until(old.due))
			}
		}
	}
	delete(s.goneChecks, p.id)
}

// unindex removes a check from byService. mu must be held.
func (s *state) unindex(id string, e *checkEntry) {
	of := s.byService[e.check.ServiceID]
	delete(of, id)
	if len(of) == 0 {
		delete(s.byService, e.check.ServiceID)
	}
}

// dropCheck removes a check. mu must be held.
func (s *state) dropCheck(id string) {
	e, ok := s.checks[id]
	if !ok {
		return
	}
	e.cancelDeferred()
	s.unindex(id, e)
	delete(s.checks, id)
	if e.known != nil || !e.refused {
		s.goneChecks[id] = goneCheck{e.check.ServiceID, s.removalToken(e.token, e.from), e.callerToken}
	}
}

// UpdateCheck records a result. A status change is synchronised immediately; a change to the
// output alone is delayed by the update interval, unless it is the first output.
func (s *state) UpdateCheck(id string, status catalog.Status, output string) {
	s.mu.Lock()
	e, ok := s.checks[id]
	if !ok || s.closed {
		s.mu.Unlock()
		return
	}
	before, isFirst := e.check, !e.ran
	s.recordResult(id, e, status, output)
	s.mu.Unlock()
	if before.Status != status || (isFirst && status != catalog.Passing) { // a new check is critical before it has failed
		checks.LogStatus(s.log, id, before.ServiceID, status)
	}
}

// recordResult is UpdateCheck for an entry. mu must be held.
func (s *state) recordResult(id string, e *checkEntry, status catalog.Status, output string) {
	if s.discardOutput {
		output = ""
	}
	first, wasUnchecked := e.pending, e.unchecked
	firstOutput := e.edited || (!e.ran && e.check.Output == "")
	e.ran, e.edited = true, false
	e.pending, e.unchecked = false, status == catalog.Critical && s.aliasesUnchecked(id, e)
	e.graced = e.graced || e.unchecked
	confirms := wasUnchecked && e.unconfirmed()
	if !first && !confirms && e.check.Status == status && e.check.Output == output {
		return
	}
	same := e.check.Status == status && !confirms && (!first || e.known != nil)
	next := *e.check
	next.Status, next.Output = status, output
	e.check = &next
	s.notify()
	if same && !firstOutput && s.updateInterval > 0 {
		if e.synced && e.deferred == nil {
			s.deferOutput(id, e, s.outputWait())
		}
		return
	}
	switch {
	case status != catalog.Critical:
		e.criticalSince = time.Time{}
	case e.criticalSince.IsZero(), first && e.known == nil:
		e.criticalSince = time.Now()
	}
	e.cancelDeferred()
	e.synced = false
	s.changed()
}

// outputWait returns how long to delay an output update: the update interval plus up to 25% jitter,
// so that many checks do not send their output at once.
func (s *state) outputWait() time.Duration {
	return s.updateInterval + time.Duration(s.rand(int64(s.updateInterval/4)+1))
}

// deferOutput schedules a check's output to be synchronised after a delay. mu must be held.
func (s *state) deferOutput(id string, e *checkEntry, wait time.Duration) {
	e.due = time.Now().Add(wait)
	e.deferred = time.AfterFunc(wait, func() { s.outputDue(id, e) })
}

// outputDue triggers the synchronisation of a delayed output update.
func (s *state) outputDue(id string, e *checkEntry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.checks[id] != e || e.deferred == nil {
		return
	}
	e.cancelDeferred()
	e.synced = false
	s.changed()
}

func (e *checkEntry) cancelDeferred() {
	if e.deferred != nil {
		e.deferred.Stop()
		e.deferred = nil
	}
}

// overdue finds checks that have been critical for longer than their definitions allow. It returns
// a map from service ID to the ID of such a check.
func (s *state) overdue(now time.Time) map[string]string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	out := make(map[string]string)
	for id, e := range s.checks {
		if e.overdue(now) {
			out[e.check.ServiceID] = id
		}
	}
	return out
}

// overdue reports whether the check has been critical for so long that its service must be deregistered.
func (e *checkEntry) overdue(now time.Time) bool {
	if e.def == nil || e.def.DeregisterCriticalServiceAfter <= 0 || e.check.ServiceID == "" || e.criticalSince.IsZero() {
		return false
	}
	return now.Sub(e.criticalSince) >= max(e.def.DeregisterCriticalServiceAfter, minDeregisterAfter)
}

// watch returns the version of the state, and a channel that is closed at the next
// change.
func (s *state) watch() (uint64, <-chan struct{}) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.version, s.updated
}

// aliased returns the checks that an alias check depends on. self is the ID of the alias
// check.
func (s *state) aliased(self, serviceID string) (found []*catalog.Check, exists bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, id := range slices.Sorted(maps.Keys(s.checks)) {
		e := s.checks[id]
		if id == self || !inAlias(e.check, serviceID) || !s.counts(e) {
			continue
		}
		found = append(found, e.check)
	}
	_, exists = s.services[serviceID]
	return found, exists || serviceID == ""
}

// inAlias reports whether an alias check for serviceID depends on c, that is, whether c belongs to
// that service or to its node. Node-level alias checks are excluded, because two of them would
// keep each other critical.
func inAlias(c *catalog.Check, serviceID string) bool {
	if c.ServiceID == "" {
		return c.Type != string(definition.AliasCheck)
	}
	return c.ServiceID == serviceID
}
