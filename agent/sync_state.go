package agent

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/agent/tokens"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// job is one write to the catalog: a registration or a deregistration. After the write, its
// pointers are compared with those in the state, so that a concurrent change is not lost.
type job struct {
	node         *catalog.Node // if service and checks are nil, only the node is written
	service      *catalog.Service
	checks       []*catalog.Check
	grace        []string // IDs of checks that have not run yet and must not invalidate sessions
	token        string
	dropService  string
	dropCheck    string
	skipNodeInfo bool
	quiet        bool // do not log a refusal; package containers reports it
}

// jobs returns the changes not yet sent to the servers, and the state version they correspond to.
// Services are deregistered first, so that a new service can reuse a check ID. Checks are deregistered last, so that a failing
// instance stays out of query results while its check is renumbered. Failing checks of the node precede the services, so that a
// machine that rejoins in maintenance is not given out for a moment.
func (s *state) jobs() ([]*job, uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var out []*job
	for _, id := range slices.Sorted(maps.Keys(s.goneServices)) {
		out = append(out, &job{dropService: id, token: s.goneServices[id]})
		if id == catalog.ServiceConsul && s.own != nil && s.services[id] == nil { // restore the entry the leader registered for this server
			out = append(out, &job{node: s.node, service: s.own, skipNodeInfo: true})
		}
	}
	if !s.nodeSynced {
		out = append(out, &job{node: s.node})
	}
	type group struct{ serviceID, token string }
	pending := make(map[group][]*catalog.Check)
	services := unsynced(s.services, func(e *serviceEntry) bool { return e.synced })
	for _, id := range unsynced(s.checks, func(e *checkEntry) bool { return e.synced && !isMaintenanceOf(services, e.check) }) {
		e := s.checks[id]
		svc := s.services[e.check.ServiceID]
		if e.pending && (svc == nil || svc.known) {
			continue // the old result stays in the catalog until there is a new one
		}
		own, from := e.token, e.from
		if svc != nil && (definition.IsMaintenance(id) || from == fromAddress) {
			own, from = svc.token, svc.from // a token that can register the service can also write this check
		}
		g := group{e.check.ServiceID, s.tokenFor(own, from, id == catalog.NodeMaintenance || from == fromAddress)}
		pending[g] = append(pending[g], e.check)
	}
	firstService := len(out)
	for _, id := range services {
		e := s.services[id]
		g := group{id, s.tokenFor(e.token, e.from, false)}
		out = append(out, &job{node: s.node, service: e.service, checks: pending[g], token: g.token, skipNodeInfo: true, quiet: e.container != nil})
		delete(pending, g)
	}
	groups := slices.SortedFunc(maps.Keys(pending), func(a, b group) int {
		return bytes.Compare([]byte(a.serviceID+"\x00"+a.token), []byte(b.serviceID+"\x00"+b.token))
	})
	for _, g := range groups {
		e := s.services[g.serviceID]
		quiet := e != nil && e.container != nil && e.lastRefused
		j := &job{node: s.node, checks: pending[g], token: g.token, skipNodeInfo: true, quiet: quiet}
		if j.failsNode() {
			out = slices.Insert(out, firstService, j)
		} else {
			out = append(out, j)
		}
	}
	var parts []*job
	for _, j := range out {
		parts = append(parts, j.split()...)
	}
	for _, j := range parts {
		j.grace = s.uncheckedOf(j.checks)
	}
	return append(parts, s.checkRemovals()...), s.version
}

// isMaintenanceOf reports whether c is a maintenance that covers one of some services. It is written again with them, because somebody
// may have removed the node from the catalog a moment ago.
func isMaintenanceOf(serviceIDs []string, c *catalog.Check) bool {
	return len(serviceIDs) > 0 && c.IsMaintenance() && (c.ServiceID == "" || slices.Contains(serviceIDs, c.ServiceID))
}

// checkRemovals returns the jobs that deregister checks. mu must be held.
func (s *state) checkRemovals() (out []*job) {
	if len(s.goneChecks) == 0 {
		return nil
	}
	registered := make(map[string]bool, len(s.checks))
	for id := range s.checks {
		registered[catalog.Fold(id)] = true
	}
	for _, id := range slices.Sorted(maps.Keys(s.goneChecks)) {
		g := s.goneChecks[id]
		if _, ok := s.goneServices[g.serviceID]; ok && g.serviceID != "" {
			continue // deregistered with its service
		}
		if registered[catalog.Fold(id)] {
			continue // the catalog ignores case, so the check with the other spelling replaces this one
		}
		out = append(out, &job{dropCheck: id, token: g.token})
	}
	return out
}

// tokenFor returns the ACL token for a registration. In order of preference, that is the registration's own token, the agent token
// (only if agents is true), or the token configured for the registration's origin. mu must be held.
func (s *state) tokenFor(own string, from origin, agents bool) string {
	switch {
	case own != "":
		return s.tokens.Renewed(own)
	case agents:
		return s.tokens.Agent()
	case from == fromFile:
		return s.tokens.FileServices()
	case from == fromContainer:
		return cmp.Or(s.containerToken, s.tokens.Get(tokens.Containers), acl.AnonymousSecret) // "" would select the agent token
	}
	return s.tokens.Default()
}

// removalToken returns the token for the first attempt at a deregistration; "" means the agent token. mu must be held.
func (s *state) removalToken(own string, from origin) string {
	if from == fromContainer {
		return s.tokenFor(own, from, false)
	}
	return own
}

// unsynced returns the IDs of the entries that are not synchronised, sorted.
func unsynced[E any](entries map[string]E, synced func(E) bool) []string {
	var out []string
	for id, e := range entries {
		if !synced(e) {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}

// done records that the servers have accepted a job, or refused it permanently.
func (s *state) done(j *job, refused bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case j.dropService != "":
		delete(s.goneServices, j.dropService)
		for id, g := range s.goneChecks {
			if g.serviceID == j.dropService {
				delete(s.goneChecks, id)
			}
		}
		return
	case j.dropCheck != "":
		delete(s.goneChecks, j.dropCheck)
		return
	case !j.skipNodeInfo:
		s.nodeSynced = s.node == j.node
		return
	}
	if j.service != nil {
		if e := s.services[j.service.ID]; e != nil {
			e.known, e.lastRefused = e.known || !refused, refused
			if e.service == j.service {
				e.synced, e.refused, e.changed = true, refused, false
			}
		}
	}
	for _, c := range j.checks {
		e := s.checks[c.CheckID]
		if e == nil {
			continue
		}
		e.lastRefused = refused
		if !refused {
			e.known, e.listed = c, c
			e.graced = e.unchecked || slices.Contains(j.grace, c.CheckID)
		}
		mayDefer := !e.synced && e.deferred == nil && s.updateInterval > 0
		switch {
		case e.check == c:
			e.synced, e.refused = true, refused
		case e.unconfirmed(), c.Output == "": // send a first failure or a first output without delay
		case !refused && mayDefer && e.check.Status == c.Status && sameButResult(e.check, c):
			e.synced = true // only the output is newer
			s.deferOutput(c.CheckID, e, s.outputWait())
		}
	}
}

// compare diffs the state against the catalog's entries for this node and marks whatever differs
// as out of sync.
func (s *state) compare(node *catalog.Node, services []*catalog.Service, checks []*catalog.Check) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nodeSynced = node != nil && sameNode(node, s.node)
	services, checks = s.withoutFollowed(services, checks)
	s.compareServices(services)
	s.compareChecks(checks)
}

func (s *state) compareServices(services []*catalog.Service) {
	remote := make(map[string]*catalog.Service, len(services))
	for _, svc := range services {
		remote[svc.ID] = svc
		if _, ok := s.services[svc.ID]; !ok && (svc.ID != catalog.ServiceConsul || svc.EnableTagOverride) {
			// Deregister a service that this agent does not have. The leader's "consul" service is exempt. A "consul" service with
			// EnableTagOverride came from a local definition instead (see Config.completeServerService).
			if _, ok := s.goneServices[svc.ID]; !ok {
				s.goneServices[svc.ID] = ""
			}
		}
	}
	for id, e := range s.services {
		r := remote[id]
		e.refused, e.known = false, r != nil
		if r == nil {
			e.synced = false
			continue
		}
		if e.base.EnableTagOverride && !e.changed && !slices.Equal(e.service.Tags, r.Tags) {
			next := *e.service
			next.Tags = append([]string{}, r.Tags...)
			e.service = &next
			for _, c := range s.byService[id] {
				s.setServiceInfo(c, e.service)
			}
			s.notify()
		}
		e.synced = sameService(e.service, r)
	}
}

func (s *state) compareChecks(checks []*catalog.Check) {
	remote := make(map[string]*catalog.Check, len(checks))
	for _, c := range checks {
		remote[c.CheckID] = c
		// The leader manages serfHealth and the checks of the service "consul".
		if c.CheckID == catalog.SerfHealth || c.ServiceID == catalog.ServiceConsul {
			continue
		}
		if _, ok := s.checks[c.CheckID]; !ok {
			if _, ok := s.goneChecks[c.CheckID]; !ok {
				s.goneChecks[c.CheckID] = goneCheck{serviceID: c.ServiceID}
			}
		}
	}
	for id, e := range s.checks {
		r := remote[id]
		if e.pending && r != nil && (r.Status != e.check.Status || r.Output != e.check.Output) {
			next := *e.check // keep the result from before the restart
			next.Status, next.Output = r.Status, r.Output
			e.check = &next
			e.criticalSince = time.Time{}
			if r.Status == catalog.Critical {
				e.criticalSince = time.Now()
			}
			s.notify()
		}
		if e.unchecked && r != nil && e.known == nil && e.check.Status != catalog.Critical {
			next := *e.check // the check existed before the restart, so its initial status does not apply
			next.Status = catalog.Critical
			e.check, e.criticalSince = &next, time.Now()
			s.notify()
		}
		e.synced, e.refused = r != nil && sameCheck(e.check, r, e.deferred != nil) && !e.unconfirmed(), false
		e.known, e.listed = nil, r
		if r != nil && sameResults(e.check, r) {
			e.known = e.check
		}
		if !e.synced && (r == nil || r.Status != e.check.Status) {
			e.cancelDeferred() // the output is sent with the status
		}
	}
}

func sameNode(remote, own *catalog.Node) bool {
	r := *remote
	r.Datacenter = own.Datacenter
	return own.SameContent(&r)
}

// sameService reports whether two services are equivalent. Proxy settings are compared as JSON,
// because equal numbers may have different Go types.
func sameService(own, remote *catalog.Service) bool {
	a, b := *own, *remote
	a.Proxy, b.Proxy = catalog.Proxy{}, catalog.Proxy{}
	a.TaggedAddresses, b.TaggedAddresses = withoutVirtual(own), withoutVirtual(remote)
	if !a.SameContent(&b) {
		return false
	}
	if own.SameContent(remote) {
		return true
	}
	x, errX := json.Marshal(own.Proxy)
	y, errY := json.Marshal(remote.Proxy)
	return errX == nil && errY == nil && bytes.Equal(x, y)
}

// sameCheck reports whether two checks are equal, ignoring fields that agents do not set. Callers
// set ignoreOutput while an output update is being delayed.
func sameCheck(own, remote *catalog.Check, ignoreOutput bool) bool {
	r := *remote
	r.Definition, r.Node = own.Definition, own.Node
	if ignoreOutput {
		r.Output = own.Output
	}
	return own.SameContent(&r)
}

// sameResults reports whether two checks are equal apart from status and output.
func sameResults(own, remote *catalog.Check) bool {
	r := *remote
	r.Status = own.Status
	return sameCheck(own, &r, true)
}
