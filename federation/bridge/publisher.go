package bridge

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"

	"consul.internal/internal/client/consulhttp"
	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
	"golang.org/x/sync/errgroup"
)

const (
	// auditInterval is how often the published entries are read back from the source, to undo
	// changes made by other clients.
	auditInterval = time.Minute
	// secondAudit is the delay between a new leader's first and second audits. By then the previous
	// leader's requests have finished or timed out.
	secondAudit = requestTimeout
)

// publisher registers the local services in the followed Consul cluster during one leadership term.
//
// It adds a suffix to node names, because the original names would cause two conflicts. Consul's leader would keep deregistering a
// node that has left its gossip pool. A Consul agent that still runs under that name would remove the published services.
type publisher struct {
	*Bridge
	in        *session
	nextAudit time.Time
	taken     map[string]bool // names of source nodes that this datacenter did not publish

	state   sync.Mutex           // guards the fields below during concurrent requests
	have    nodes                // published entries; nil forces an audit
	refused map[string]time.Time // when the source last rejected each object
}

// pass brings the published entries up to date. It returns how long to wait before the next pass
// if nothing changes.
func (p *publisher) pass(ctx context.Context) time.Duration {
	const object = "publishing"
	if !p.cfg.Publish && p.have != nil && len(p.have) == 0 && time.Now().Before(p.nextAudit) {
		return time.Until(p.nextAudit)
	}
	source := p.follower.snapshot()
	if wait := p.follower.pause(); source.session == nil || wait > 0 || (p.in == nil && !source.loaded) {
		return max(wait, pingInterval)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(source.session.ctx, cancel)()
	err := p.audit(ctx, source.session)
	if err == nil {
		err = p.write(ctx, p.wanted(source))
		p.count()
	}
	if err != nil {
		needed := p.cfg.Publish || len(p.have) > 0
		p.have = nil // a failed write may still have been applied
		if ctx.Err() == nil && needed {
			p.problems.set(object, fmt.Errorf("could not update the services published in the followed datacenter; retrying: %w", err))
		}
		p.follower.mu.Lock()
		p.follower.throttle(err)
		p.follower.mu.Unlock()
		sleep.For(ctx, pingInterval)
		return 0
	}
	p.problems.set(object, nil)
	if len(p.refused) > 0 {
		return maxBackoff
	}
	return time.Until(p.nextAudit)
}

// count records the number of published instances for Status.
func (p *publisher) count() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.published, p.counted = 0, true
	for _, n := range p.have {
		p.published += len(n.services)
	}
}

func (p *publisher) Do(ctx context.Context, method, path string, in, out any) (consulhttp.Meta, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if method == http.MethodGet {
		path += "?" + fromLeader
	}
	return p.in.agent.Do(ctx, method, path, in, out)
}

// attempt calls request, which must be safe to retry, and reports whether the followed cluster rejected the request's object.
// Consul returns HTTP 500 both for an invalid entry and for a lost connection or leader. After a 500, attempt therefore checks that
// the leader answers and retries once; only the retry can count as a rejection.
func (p *publisher) attempt(ctx context.Context, request func() error) (refused bool, err error) {
	err = request()
	if refuses(err) && consulhttp.Status(err).Code == http.StatusInternalServerError {
		if _, down := p.Do(ctx, http.MethodGet, "/v1/catalog/service/"+catalog.ServiceConsul, nil, nil); down != nil {
			return false, err
		}
		err = request()
	}
	return refuses(err), err
}

// audit reloads the published entries from the source if an audit is due.
func (p *publisher) audit(ctx context.Context, s *session) error {
	if s == p.in && p.have != nil && time.Now().Before(p.nextAudit) {
		return nil
	}
	interval := auditInterval
	if p.have == nil || s != p.in {
		interval = secondAudit
	}
	p.in, p.nextAudit, p.taken, p.have = s, time.Now().Add(interval), map[string]bool{}, nodes{}
	var all []catalog.Node
	if _, err := p.Do(ctx, http.MethodGet, "/v1/catalog/nodes", nil, &all); err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(p.cfg.share(maxWrites))
	for _, n := range all {
		if n.Meta[catalog.MetaPublished] != p.cfg.Own {
			p.taken[catalog.Fold(n.Name)] = true
			continue
		}
		g.Go(func() error {
			var found *catalog.Inventory
			refused, err := p.attempt(ctx, func() (err error) {
				found, _, err = ReadNode(ctx, p, n.Name)
				return err
			})
			if refused { // treat the node as empty, so that it is republished
				found, err = &catalog.Inventory{Node: &n}, nil
			}
			if found != nil {
				p.state.Lock()
				defer p.state.Unlock()
				maps.Copy(p.have, index([]*catalog.Inventory{found}))
			}
			return err
		})
	}
	return g.Wait()
}

// wanted returns the entries that should be published in the followed datacenter.
func (p *publisher) wanted(source snapshot) nodes {
	want := nodes{}
	if !p.cfg.Publish {
		return want
	}
	own := index(p.deps.Own.Nodes())
	for _, s := range source.services {
		for _, i := range s.instances {
			if n := own[catalog.Fold(i.Node.Name)]; n != nil && n.hasTwin(i) {
				delete(n.services, catalog.Fold(i.Service.ID))
			}
		}
	}
	for _, n := range own {
		if n.imported() || n.Meta[catalog.MetaPublished] != "" {
			continue
		}
		name := p.cfg.publishedName(n.Name)
		out := newNode(copyNode(n.Node, name, ""))
		out.Locality = nil // Consul before 1.17 refuses the field
		out.Meta[catalog.MetaPublished] = p.cfg.Own
		delete(out.Meta, "external-node") // with this key, consul-esm would add checks to the node
		for _, s := range n.services {
			if crosses(s) && !catalog.EqualFold(s.Name, catalog.ServiceConsul) {
				published := copyService(s)
				published.Locality = nil
				out.put(published)
			}
		}
		for _, c := range n.checks {
			if (c.ServiceID == "" && c.CheckID != agentHealth) || out.services[catalog.Fold(c.ServiceID)] != nil {
				out.put(nil, copyCheck(c, name))
			}
		}
		switch key := catalog.Fold(name); {
		case len(out.services) == 0:
		case p.taken[key]:
			p.problems.set(publishedObject(name, ""),
				errors.New("the node is not published, because the followed datacenter has another one with the same name: "+
					"rename one of them"))
		default:
			want[key] = out
		}
	}
	return want
}

func publishedObject(node, id string) string {
	if id == "" {
		return fmt.Sprintf("publishing node %.100q", node)
	}
	return fmt.Sprintf("publishing %.100q on node %.100q", id, node)
}

// write updates the source to match want. It adds before it removes, so a service that moves
// between nodes always has an instance.
func (p *publisher) write(ctx context.Context, want nodes) error {
	maps.DeleteFunc(p.refused, func(_ string, at time.Time) bool { return time.Since(at) >= maxBackoff })
	for key := range want {
		if p.have[key] == nil {
			p.have[key] = newNode(&catalog.Node{})
		}
	}
	for _, step := range []func(ctx context.Context, have, want *node) error{p.add, p.remove} {
		g, ctx := errgroup.WithContext(ctx)
		g.SetLimit(p.cfg.share(maxWrites))
		for key, have := range p.have {
			g.Go(func() error { return step(ctx, have, want[key]) })
		}
		if err := g.Wait(); err != nil {
			return err
		}
	}
	maps.DeleteFunc(p.have, func(_ string, n *node) bool { return n.Name == "" })
	return nil
}

// add registers one node's missing or changed services and checks, and records them in have.
func (p *publisher) add(ctx context.Context, have, want *node) error {
	if want == nil {
		return nil
	}
	for _, r := range want.additions(have) {
		id := ""
		if r.Service != nil {
			id = r.Service.ID
		}
		done, err := p.send(ctx, publishedObject(want.Name, id), "/v1/catalog/register", registration(p.cfg.Datacenter, r))
		if err != nil || (!done && r.Service == nil) {
			return err
		}
		if done {
			have.Node = r.Node
			have.put(r.Service, r.Checks...)
		}
	}
	return nil
}

// remove deregisters one node's surplus services and checks, and deletes them from have. If want is
// nil, it deregisters the whole node and clears have.Name.
func (p *publisher) remove(ctx context.Context, have, want *node) error {
	deregister := func(field, id string, then func()) error {
		body := map[string]string{"Datacenter": p.cfg.Datacenter, "Node": have.Name}
		if field != "" {
			body[field] = id
		}
		done, err := p.send(ctx, publishedObject(have.Name, id), "/v1/catalog/deregister", body)
		if done {
			then()
		}
		return err
	}
	if want == nil {
		return deregister("", "", func() { have.Node = &catalog.Node{} })
	}
	services, checks := have.surplus(want)
	for _, s := range services {
		if err := deregister("ServiceID", s.ID, func() {
			delete(have.services, catalog.Fold(s.ID))
			maps.DeleteFunc(have.checks, func(_ string, c *catalog.Check) bool { return catalog.EqualFold(c.ServiceID, s.ID) })
		}); err != nil {
			return err
		}
	}
	for _, c := range checks {
		if err := deregister("CheckID", c.CheckID, func() { delete(have.checks, catalog.Fold(c.CheckID)) }); err != nil {
			return err
		}
	}
	return nil
}

// send writes one object to the source. If the source rejects only this object, send records a
// problem and returns false with a nil error, so that the remaining objects are still written.
func (p *publisher) send(ctx context.Context, object, path string, body any) (done bool, err error) {
	p.state.Lock()
	_, wait := p.refused[object]
	p.state.Unlock()
	if wait {
		return false, nil
	}
	refused, err := p.attempt(ctx, func() error {
		_, err := p.Do(ctx, http.MethodPut, path, body, nil)
		return err
	})
	if err != nil && !refused {
		return false, err
	}
	p.problems.set(object, err)
	if err != nil {
		p.state.Lock()
		defer p.state.Unlock()
		p.refused[object] = time.Now()
	}
	return err == nil, nil
}

// refuses reports whether err may be the rejection of a single object rather than a general failure.
// That includes HTTP 500, which Consul returns for invalid entries.
func refuses(err error) bool {
	status := consulhttp.Status(err)
	if status.Code == 0 || status.Code > http.StatusInternalServerError || status.Code == http.StatusTooManyRequests {
		return false
	}
	return !strings.Contains(status.Text, "ACL not found") && !strings.Contains(status.Text, "No cluster leader")
}

// registration returns the request body for /v1/catalog/register. Newer fields are omitted when
// empty, because Consul rejects unknown fields.
func registration(datacenter string, r catalog.Registration) map[string]any {
	checks := []any{}
	for _, c := range r.Checks {
		checks = append(checks, map[string]any{
			"Node": c.Node, "CheckID": c.CheckID, "Name": c.Name, "Status": c.Status,
			"Notes": c.Notes, "Output": c.Output, "ServiceID": c.ServiceID,
		})
	}
	body := map[string]any{
		"Datacenter": datacenter, "Node": r.Node.Name, "Address": r.Node.Address,
		"TaggedAddresses": r.Node.TaggedAddresses, "NodeMeta": r.Node.Meta, "Checks": checks,
	}
	if s := r.Service; s != nil {
		service := map[string]any{
			"ID": s.ID, "Service": s.Name, "Tags": s.Tags, "Address": s.Address, "Port": s.Port, "Meta": s.Meta, "Weights": s.Weights,
		}
		if len(s.TaggedAddresses) > 0 {
			service["TaggedAddresses"] = s.TaggedAddresses
		}
		if s.EnableTagOverride {
			service["EnableTagOverride"] = true
		}
		if s.SocketPath != "" {
			service["SocketPath"] = s.SocketPath
		}
		body["Service"] = service
	}
	return body
}
