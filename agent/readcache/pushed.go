package readcache

import (
	"context"
	"time"

	"consul.internal/acl"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/view"
)

// MaxTrust is the longest time for which a reply is repeated while the servers answer.
const MaxTrust = 30 * time.Second

// Pushed tells from the names that the servers push for DNS whether a service has changed. Until it does, Replies repeats the last reply
// about it without a call. That reply is a server's own, so it has the check definitions that the views lack, and it is filtered for its
// token. The zero value confirms nothing.
type Pushed struct {
	Views Views
	// HasRoom reports whether a further name would displace none that DNS uses. Without room, the names that are followed fall idle.
	HasRoom func() bool
	// DNSToken returns the token of the views. It is nil if ACLs are disabled.
	DNSToken func() string
	// Trust is how long a server's decision about a token holds.
	Trust time.Duration
}

// Views is the part of datacenters.Views that Pushed uses.
type Views interface {
	Service(ctx context.Context, datacenter, name string) (*view.Service, view.State, error)
	Queries(ctx context.Context, datacenter string) (*query.List, view.State)
}

// source identifies the session and the cluster that keep a name current. Only indexes of one source can be compared.
type source struct {
	session uint64
	cluster string
	queries *query.List // set only for the execution of a prepared query
}

// sighting is what the views say about a service. The zero value means nothing.
type sighting struct {
	source
	changed uint64 // the index of its last change; 0 if the views do not have it, or it is stale
	listed  uint64 // the index at which source.queries was current
	age     time.Duration
}

// look subscribes to the service of a request if its reply depends on nothing else. It waits neither for the name nor for a token.
func (c *Replies) look(ctx context.Context, datacenter string, in *rpc.ServiceRequest) sighting {
	p := &c.pushed
	if p.Views == nil || !isPlain(in) || !p.HasRoom() || !c.mayFollow(ctx, datacenter, in) {
		return sighting{}
	}
	svc, st, err := p.Views.Service(view.NoWait(), datacenter, in.Service)
	s := sighting{source: source{session: st.Session, cluster: st.Cluster}, age: st.Age}
	if err == nil && svc != nil && !st.Stale && st.Session != 0 {
		s.changed = svc.Index
	}
	return s
}

// lookAtQuery is like look for the execution of a prepared query, whose reply also depends on the pushed definition.
func (c *Replies) lookAtQuery(ctx context.Context, datacenter string, in *rpc.QueryExecuteRequest) sighting {
	if c.pushed.Views == nil || in.Limit != 0 || datacenter != c.datacenter { // with a limit, each execution draws other instances
		return sighting{}
	}
	list, st := c.pushed.Views.Queries(view.NoWait(), datacenter)
	if list == nil || st.Stale {
		return sighting{}
	}
	found, _ := list.Find(in.Query)
	if found == nil || found.AtServer {
		return sighting{}
	}
	q, err := found.Query(), error(nil)
	if q.IsTemplate() {
		q, err = q.Render(query.TemplateInput{Name: in.Query, Regexps: &c.regexps})
	}
	if err != nil || q.Service.Near != "" {
		return sighting{}
	}
	s := c.look(ctx, datacenter, &rpc.ServiceRequest{ReadOptions: in.ReadOptions, Service: q.Service.Service, Connect: in.Connect || q.Service.Connect})
	s.queries, s.listed = list, st.Index
	return s
}

// isSettled reports whether a query's result changes only with its service, and not with time or with other datacenters.
func isSettled(r *rpc.QueryExecuteReply) bool {
	return len(r.Instances) > 0 && r.Failovers == 0 && r.Candidates == nil && len(r.Reasons) == 0 && !r.Stale
}

// mayFollow reports whether the request's token may read the service, and the views get all changes of it.
func (c *Replies) mayFollow(ctx context.Context, datacenter string, in *rpc.ServiceRequest) bool {
	if c.tokens.Principal == nil {
		return true
	}
	if datacenter != c.datacenter { // only its servers know which tokens it has blocked
		return false
	}
	now, cancel := context.WithCancel(acl.NoWait(ctx))
	cancel() // a token that is not cached is fetched for the next read
	reader := func(secret string) *acl.Authorizer {
		who, err := c.tokens.Principal(now, secret)
		if err != nil || acl.Assumed(who.Rules) || !who.Authorizer.Allowed(acl.Service, in.Service, acl.Read) {
			return nil
		}
		return who.Authorizer
	}
	own, dns := reader(in.Token), reader(c.pushed.DNSToken())
	return own != nil && dns != nil && dns.Under(acl.Node, "", acl.Read)
}

// confirms reports whether e has the last change of its service, and no later one. The views never see a change that is undone at once.
func (s sighting) confirms(e *entry) bool {
	last := max(s.changed, e.listed)
	return s.changed != 0 && s.source == e.source && e.index <= last && last <= e.applied
}

// isPlain reports whether the reply to a request depends only on the instances of its service.
func isPlain(in *rpc.ServiceRequest) bool {
	return !in.Connect && !in.Ingress && !in.Central && in.Near == "" && view.ServiceSubject(in.Service).Valid()
}
