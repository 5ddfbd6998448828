package judge

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"consul.internal/model/catalog"
)

// syncLimit is the time within which the catalog has an agent's services and checks, once that agent can write. The manual gives it
// one second after a new leader (docs/reference/api.md). The limit must stay far below the minute between two full comparisons,
// which repair everything.
const syncLimit = 3 * time.Second

// serviceEntry and checkEntry are the fields that the judge compares. They leave out a check's output, which may follow minutes later.
type (
	serviceEntry struct {
		Service, Address string
		Port             int
		Tags             []string
		Meta             map[string]string
	}
	checkEntry struct {
		ServiceID, Name, Notes string
		Status                 catalog.Status
	}
)

// holdings is the services and checks of a node, by ID.
type holdings struct {
	services map[string]serviceEntry
	checks   map[string]checkEntry
}

// settleRegistrations checks that each agent has what it has acknowledged, and that the catalog has the same (G9).
func (w *world) settleRegistrations() {
	w.change(func() { w.registrations.held = true })
	defer w.change(func() { w.registrations.held = false })
	w.registrations.changing.Wait()
	waiting := w.where(func(m *machine) bool { return w.running(m) != nil })
	// An agent's time begins with its first write, because TCP may resume long after a cut.
	deadlines := map[*machine]time.Duration{}
	w.await(func() (open error) {
		waiting = slices.DeleteFunc(waiting, func(m *machine) bool {
			late := deadlines[m] > 0 && w.now() > deadlines[m]
			err := w.matchesCatalog(m)
			switch {
			case err == nil:
				return true
			case late:
				w.abort(Registrations, "%v, although it could write %v ago", err, w.now()-deadlines[m]+syncLimit)
			case deadlines[m] == 0 && w.takesWrites(m) == nil:
				deadlines[m] = w.now() + syncLimit
			}
			open = err
			return false
		})
		return open
	})
}

// registerWithoutServerPort cuts all client agents off from the server port, and then checks their registrations. Gossip notices most
// other faults, and an agent compares everything with the catalog when a server returns to its pool. After this fault only the
// agent's own retry delivers its changes, so every run ends with it.
func (w *world) registerWithoutServerPort() {
	clients := w.where(func(m *machine) bool { return !m.Server })
	end := w.cutPort(w.apart(clients), serverPort)
	w.sleep(6, 12)
	end()
	w.settleRegistrations()
}

// matchesCatalog returns an error unless the catalog has exactly the services and checks of an agent. It ends the run if the agent
// differs from its receipts or its file.
func (w *world) matchesCatalog(m *machine) error {
	agent := w.running(m)
	if agent == nil {
		return fmt.Errorf("%s does not run", m.Name)
	}
	own := agent.holdings()
	for id, possible := range w.possibleListings(m) {
		if !slices.ContainsFunc(possible, func(l listing) bool { return own.has(id, l) }) {
			w.abort(Registrations, "%s was last given %s as one of %+v, but has %+v", m, id, possible, own)
		}
	}
	listed := w.catalogHoldings(m)
	if err := differ(m, "service", own.services, listed.services); err != nil {
		return err
	}
	return differ(m, "check", own.checks, listed.checks)
}

// possibleListings returns the listings that an agent may have, for each ID of the workload.
func (w *world) possibleListings(m *machine) receipts {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := w.readReceipts(m)
	for n := range requestedIDs {
		all[requestedID(n)] = all.of(requestedID(n))
	}
	for n, l := range w.registrations.files[m] {
		all[fileID(n)] = []listing{l}
	}
	return all
}

// has reports whether a service and its checks are those of a listing.
func (h holdings) has(id string, l listing) bool {
	want, got := map[string]string{}, map[string]string{}
	for n := range l.Checks {
		want[listedCheck(id, n)] = l.label()
	}
	for check, c := range h.checks {
		if c.ServiceID == id {
			got[check] = c.Notes
		}
	}
	s, exists := h.services[id]
	if !exists {
		return l.Version == 0 && len(got) == 0
	}
	labelled := slices.Equal(s.Tags, []string{l.label()}) && s.Meta["v"] == l.label()
	return s.Service == l.service() && s.Port == l.Version && labelled && maps.Equal(got, want)
}

// holdings returns what the agent has. It does not ask /v1/agent, which hides entries from a token without rights: for acl.token_ttl,
// a client agent keeps the rights that it got from servers which had lost their policies.
func (a *Agent) holdings() holdings {
	h := holdings{map[string]serviceEntry{}, map[string]checkEntry{}}
	for id, s := range a.Local.Services() {
		h.services[id] = serviceEntry{s.Service, s.Address, s.Port, s.Tags, s.Meta}
	}
	for id, c := range a.Local.Checks() {
		h.checks[id] = checkEntry{c.ServiceID, c.Name, c.Notes, c.Status}
	}
	return h
}

// catalogHoldings returns what the catalog has for the node of a machine, apart from the leader's own entries.
func (w *world) catalogHoldings(m *machine) holdings {
	h := holdings{map[string]serviceEntry{}, map[string]checkEntry{}}
	_, nodes := w.stateOf(m.DC).Inventory(nil).Nodes(m.node)
	for _, n := range nodes {
		for _, s := range n.Services {
			h.services[s.ID] = serviceEntry{s.Name, s.Address, s.Port, s.Tags, s.Meta}
		}
		for _, c := range n.Checks {
			h.checks[c.CheckID] = checkEntry{c.ServiceID, c.Name, c.Notes, c.Status}
		}
	}
	delete(h.services, catalog.ServiceConsul)
	delete(h.checks, catalog.SerfHealth)
	return h
}

// differ returns an error for the first ID that an agent and the catalog disagree about.
func differ[E any](m *machine, what string, own, listed map[string]E) error {
	text := func(all map[string]E, id string) string {
		if e, ok := all[id]; ok {
			return fmt.Sprintf("%+v", e) // an empty list reads like a missing one
		}
		return "nothing"
	}
	for _, id := range slices.Concat(slices.Sorted(maps.Keys(own)), slices.Sorted(maps.Keys(listed))) {
		if a, b := text(own, id), text(listed, id); a != b {
			return fmt.Errorf("for the %s %s, the catalog has %s, and %s has %s", what, id, b, m, a)
		}
	}
	return nil
}
