package drainops

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/dnsserver/authdns"
	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/server/answers"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"consul.internal/steer"
)

// awaited is a drain or a maintenance in the leader's state.
type awaited struct {
	key    waitKey
	change arrival.Change // without its position and services
}

// drainArrival serves rpc.DrainArrival.
func (s *Ops) drainArrival(ctx context.Context, in *rpc.DrainArrivalRequest) (*arrival.Report, error) {
	if err := s.authorize(ctx, in.Target); err != nil {
		return nil, err
	}
	v, err := s.Filter(ctx, in.Target)
	if err != nil {
		return nil, err
	}
	return s.arrival(ctx, v, in.Wait, in.Terms, func() *awaited {
		_, all := s.Store.State().Drains(nil)
		for _, d := range catalog.ActiveDrains(all, time.Now()) {
			if d.ID == in.ID {
				return &awaited{waitKey{id: d.ID}, arrival.Change{Drain: catalog.Drain{
					ID: d.ID, Zone: d.Zone, NodeMeta: d.NodeMeta, Service: d.Service, Since: d.Since, Until: d.Until,
				}}}
			}
		}
		return nil
	})
}

// maintenanceArrival serves rpc.MaintenanceArrival.
func (s *Ops) maintenanceArrival(ctx context.Context, in *rpc.MaintenanceArrivalRequest) (*arrival.Report, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if err := s.VerifyLeader(ctx); err != nil {
		return nil, err
	}
	if in.Node == "" {
		return nil, backend.Required("node")
	}
	v, err := s.Filter(ctx, in.Target) // v is nil for a token that only the agent knows
	if err == nil {
		err = s.needMaintenance(v, in)
	}
	if err != nil && in.AgentToken != "" {
		err = s.Authorize(ctx, rpc.Target{Token: in.AgentToken}, acl.Node, in.Node, acl.Write)
	}
	if err != nil {
		return nil, err
	}
	return s.arrival(ctx, v, in.Wait, in.Terms, func() *awaited {
		_, checks := s.Store.State().NodeChecks(nil, in.Node)
		for _, c := range checks {
			if c.IsMaintenance() && c.Status == catalog.Critical && catalog.EqualFold(c.ServiceID, in.ServiceID) {
				selector := (&catalog.DrainOrder{Node: c.Node}).At(time.Now())
				return &awaited{
					waitKey{node: c.Node, id: c.CheckID, createdAt: c.CreateIndex}, arrival.Change{Drain: *selector, ServiceID: c.ServiceID},
				}
			}
		}
		return nil
	})
}

func (s *Ops) needMaintenance(v *authz.Filter, in *rpc.MaintenanceArrivalRequest) error {
	if name := s.Store.State().ServiceNamesOn(in.Node)[catalog.Fold(in.ServiceID)]; name != "" && v.Allowed(acl.Service, name, acl.Write) {
		return nil
	}
	return v.Need(acl.Node, in.Node, acl.Write)
}

// arrival asks the agents about the change that find returns. A report counts only if the change still holds afterwards.
func (s *Ops) arrival(ctx context.Context, v *authz.Filter, name string, terms arrival.Terms, find func() *awaited) (*arrival.Report, error) {
	if err := terms.Validate(); err != nil {
		return nil, err
	}
	caller := sha256.Sum256(fmt.Appendf(nil, "%q %q", cmp.Or(name, rand.Text()), terms.Ignore))
	var asked waitKey
	var report *arrival.Report
	for {
		a, cluster := find(), s.Store.State().Cluster()
		if a == nil {
			return (&arrival.Report{Ended: true}).Judged(), nil
		}
		a.key.cluster, a.key.epoch, a.key.caller = cluster.ID, cluster.Epoch, caller
		if report != nil && a.key == asked {
			return report, nil
		}
		err := s.Store.WaitIndex(ctx, s.Store.State().Index()) // the feed has the change now
		if err == nil {
			report, err = s.poll(ctx, v, a, terms)
		}
		if err = cmp.Or(err, s.VerifyLeader(ctx)); err != nil {
			return nil, err
		}
		asked = a.key
	}
}

// poll returns nil if the wait must begin again.
func (s *Ops) poll(ctx context.Context, v *authz.Filter, a *awaited, terms arrival.Terms) (*arrival.Report, error) {
	w, err := s.waits.join(a.key, func() *wait {
		w := s.beginWait(ctx, a.change)
		w.waiver = waiver{ignore: terms.Ignore, isBranch: s.IsBranch, namer: s.namer(v)}
		w.inherit(terms.Missing)
		return w
	})
	if err != nil {
		return nil, err
	}
	defer s.waits.leave(w)
	r, err := s.waits.advance(ctx, w, s.namer(v))
	if err != nil || r.State == arrival.Degraded {
		return r, err
	}
	nowhere, hasServers := s.nowhere(ctx, &a.change)
	if !s.waits.noteNowhere(w, nowhere) || (r.State == arrival.Arrived && !w.begun.Moves.Covers(s.findMoves(ctx, &w.begun))) {
		s.waits.renew(w)
		return nil, nil
	}
	for _, service := range nowhere {
		if r.Nowhere++; v.QuotesService(service) && len(r.NowhereNames) < maxPreviewed {
			r.NowhereNames = append(r.NowhereNames, service)
		}
	}
	if a.change.IsMaintenance() {
		r.Judged()
		r.Final = r.Final && r.Nowhere == 0 // the alias check of a sidecar follows its service a moment later
		return r, nil
	}
	r.Unmatched = s.selectsNothing(&a.change.Drain)
	if hasServers {
		r.Notes = append(r.Notes, "the service consul has only drained instances")
	}
	r.Notes = append(r.Notes, s.strandedNotes(ctx, v, &a.change.Drain)...)
	r.Notes = append(r.Notes, s.keptNotes(ctx, v, w, r, nowhere)...)
	return r.Judged(), nil
}

// selectsNothing reports whether d may be mistyped. A node without services can be drained on purpose.
func (s *Ops) selectsNothing(d *catalog.Drain) bool {
	_, isNode := s.Store.State().Node(d.Node())
	return !(isNode && d.Service == "") && !s.coversInstance(d)
}

// beginWait derives the question for the agents from the catalog.
func (s *Ops) beginWait(ctx context.Context, c arrival.Change) *wait {
	w := &wait{run: rand.Text()}
	w.nowhere, _ = s.nowhere(ctx, &c) // before the position, which then includes whatever has given the services a way
	c.Datacenter, c.Position = s.Config.Datacenter, arrival.Position(s.deps.Position())
	var services []string
	for service, instances := range s.selected(&c) {
		services, w.ttl = append(services, service), max(w.ttl, authdns.LongestMetaTTL(instances))
	}
	leading := answers.New(s.Backend, nil, s.Store.State()).Dependents(services)
	if c.AllServices = len(leading) > arrival.MaxServices; !c.AllServices {
		c.Services = slices.Sorted(maps.Keys(leading))
	}
	c.Moves = s.findMoves(ctx, &c)
	w.change, w.begun = c, c
	return w
}

func (s *Ops) findMoves(ctx context.Context, c *arrival.Change) arrival.Moves {
	ctx, cancel := context.WithTimeout(ctx, previewTimeout)
	defer cancel()
	return s.deps.FindMoves(ctx, c)
}

// selected yields the services that have a selected instance or mesh endpoint, with all their instances and endpoints.
func (s *Ops) selected(c *arrival.Change) iter.Seq2[string, []*catalog.Instance] {
	return func(yield func(string, []*catalog.Instance) bool) {
		st := s.Store.State()
		for service := range st.ServicesUnder(&c.Drain) {
			_, instances := st.ServiceInstances(nil, service, false)
			_, endpoints := st.ServiceInstances(nil, service, true)
			if all := slices.Concat(instances, endpoints); slices.ContainsFunc(all, c.Selects) && !yield(service, all) {
				return
			}
		}
	}
}

// nowhere returns the sorted services that give out a selected instance although they have the change. It reports the service consul
// apart, because the drain of an only server could otherwise never succeed.
func (s *Ops) nowhere(ctx context.Context, c *arrival.Change) (services []string, hasServers bool) {
	defer func() { slices.Sort(services) }()
	if c.IsMaintenance() {
		for service, instances := range s.selected(c) {
			if slices.ContainsFunc(instances, func(i *catalog.Instance) bool { return c.Selects(i) && steer.HealthOf(i, false) == steer.Healthy }) {
				services = append(services, service)
			}
		}
		return services, false
	}
	d := c.Drain
	d.Since = time.Now() // the time for which the names are resolved
	effects := s.effects(nil, &d)
	s.predictAll(ctx, nil, &d, effects)
	for _, e := range effects {
		switch {
		case e.Outcome != catalog.DrainNowhere && e.Outcome != catalog.DrainUnknown:
		case catalog.EqualFold(e.Service, catalog.ServiceConsul):
			hasServers = true
		default:
			services = append(services, e.Service)
		}
	}
	return services, hasServers
}

// strandedNotes names the tags, subsets, records and prepared queries that an active drain leaves without another instance.
func (s *Ops) strandedNotes(ctx context.Context, v *authz.Filter, d *catalog.Drain) (notes []string) {
	ctx, cancel := context.WithTimeout(ctx, previewTimeout)
	defer cancel()
	st := s.Store.State()
	count, names, err := answers.New(s.Backend, v, st).StrandedBy(ctx, d, slices.Collect(st.ServicesUnder(d)))
	for _, name := range names {
		notes = append(notes, arrival.StrandedNote(name))
	}
	if count > len(names) {
		notes = append(notes, fmt.Sprintf("further names have only drained instances: %d", count-len(names)))
	}
	if err != nil {
		notes = append(notes, "not all tags, records and prepared queries were checked: "+err.Error())
	}
	return notes
}

// namer returns, for each datacenter, the test for the nodes that a token may read there. v may be nil.
func (s *Ops) namer(v *authz.Filter) func(datacenter string) func(node string) bool {
	return func(datacenter string) func(string) bool {
		var who *acl.Principal
		switch {
		case v == nil:
		case datacenter == s.Config.Datacenter:
			who = v.Principal
		default:
			who, _ = v.InRemote(datacenter) // nil for a token that is unknown there
		}
		return func(node string) bool { return who != nil && who.Allowed(acl.Node, node, acl.Read) }
	}
}
