package situation

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/acl"
	"consul.internal/agent/sources"
	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/failing"
	"consul.internal/dnsserver/observe"
	"consul.internal/dnsserver/readiness"
	"consul.internal/federation/setupcheck"
	"consul.internal/httpapi/dns"
	"consul.internal/httpapi/edge"
	"consul.internal/httpapi/steered"
	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/condition"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/view/datacenters"
)

const (
	// callTimeout bounds each step that asks the servers. It is longer than rpc.OverviewWait.
	callTimeout = 3 * time.Second
	// cacheTimeout replaces callTimeout when no server answers, so that results can come only from the agent's memory.
	cacheTimeout = 500 * time.Millisecond
	// probeTimeout replaces callTimeout for components that send probes, which wait for dead DNS servers.
	probeTimeout = 10 * time.Second
)

// Reader builds the status reports for one agent.
type Reader struct {
	*edge.Base
	Members     func(wan bool) []catalog.Member
	Survey      func(context.Context, steered.SurveyRequest) *steered.Survey
	SteeredPort func() steered.PortStatus
	FullCopies  func() []datacenters.FullCopy
	Sources     func() []sources.Source
	DNSState    func(context.Context) readiness.Status
	Setup       func(context.Context) setupcheck.Facts
	DNS         dns.Prober                                 // nil if DNS is off
	Tokens      func(context.Context) (*acl.Review, error) // nil without ACLs
	Enrolment   func() trust.Status                        // nil without identity_dir

	ParseName     func(string) authdns.Name      // nil if DNS is off
	Registrations func() condition.List          // nil if nothing is reported
	Exposure      func() condition.List          // nil if nothing is reported
	Shortages     func() condition.List          // nil if nothing is reported
	CPU           *cpu.Limiter                   // nil if nothing is limited
	Failing       func() []failing.Name          // nil if DNS is off
	Traffic       func() observe.Traffic         // nil if DNS is off
	Configuration func() condition.Configuration // nil if the agent has no command line
}

// Question selects a report.
type Question struct {
	Datacenter string
	Name       string // a service or a node, or its DNS name; "" for the whole datacenter
	Probe      bool   // also send queries to the upstream DNS servers

	nodeOnly   bool   // Name is that of a node
	narrowName string // the DNS name that was asked for, if it selects only some instances
}

// reportBuilder holds the state of one report. Concurrent steps write different fields, except for the findings.
type reportBuilder struct {
	*Reader
	Question
	report    Report
	target    rpc.Target
	local     bool // the datacenter is the agent's own
	loopback  bool
	isolated  string         // the answering server, if its disk fails
	survivors []string       // the stopped servers for which the empty servers wait
	foreign   bool           // its servers answer, but tell this agent nothing about themselves
	who       *acl.Principal // nil if the token could not be resolved
	someStale atomic.Bool    // some agents or datacenters have no current names
	mu        sync.Mutex     // guards report.Findings

	raftServers []*rpc.RaftServer // nil if the token may not read them
	outages     map[string]string // see condition.Setup
}

// Routes returns the routes of the reports.
func (rd *Reader) Routes() []edge.Route {
	serve := func(_ http.ResponseWriter, req *http.Request) (any, error) {
		q := Question{Datacenter: edge.Target(req).Datacenter, Name: req.PathValue("item"), Probe: req.URL.Path == ProbePath}
		return rd.Read(req, q), nil
	}
	return []edge.Route{
		edge.Get(Path, serve).Urgently(), edge.Get(ProbePath, serve).Urgently(), edge.Get(NamePath, serve).Urgently(),
		edge.Get(SetupPath, rd.serveSetup).Urgently(), edge.Get(SingleTagsPath, rd.serveSingleTags),
	}
}

func (rd *Reader) newBuilder(req *http.Request, q Question) *reportBuilder {
	own := rd.Settings().Datacenter
	q.Datacenter = cmp.Or(q.Datacenter, own)
	return &reportBuilder{
		Reader: rd, Question: q, report: Report{Datacenter: q.Datacenter, State: Healthy, Findings: []Finding{}},
		target: rpc.Target{Datacenter: q.Datacenter, Token: edge.Token(req)},
		local:  catalog.EqualFold(q.Datacenter, own), loopback: edge.ClientAddr(req).IsLoopback(),
	}
}

// Read reports what the request's token may see. Whatever cannot be checked becomes a finding with the state Unknown.
func (rd *Reader) Read(req *http.Request, q Question) *Report {
	q = rd.fromDNSName(q)
	ctx, r := req.Context(), rd.newBuilder(req, q)
	together(ctx, callTimeout, r.readLeader)
	limit := callTimeout
	if !r.report.Servers.Reached {
		ctx, limit = acl.NoWait(ctx), cacheTimeout
	}
	together(ctx, limit, func(ctx context.Context) { r.readToken(req.WithContext(ctx)) })
	together(ctx, limit, r.readVoters)
	steps := []func(context.Context){r.readServices}
	if q.Name != "" {
		steps[0] = r.readDetail
	} else {
		steps = append(steps, r.readRemovals, r.noteUnsupported)
		if q.Probe {
			limit = probeTimeout
		}
	}
	for _, c := range Components() {
		if q.Name == "" || c.everyName {
			steps = append(steps, func(ctx context.Context) { r.readComponent(ctx, c) })
		}
	}
	together(ctx, limit, steps...)
	if q.Name == "" {
		together(ctx, callTimeout, r.readDefaults, r.readRedirects)
	}

	r.addOutages()

	// Within a state, the topics that explain other failures come first.
	weight := func(f Finding) int {
		return slices.Index([]string{TopicChecks, TopicPolicy, TopicWAN, TopicServers}, f.Topic)
	}
	all := r.report.Findings
	slices.SortStableFunc(all, func(a, b Finding) int {
		return cmp.Or(a.State.rank()-b.State.rank(), weight(b)-weight(a), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Title, b.Title))
	})
	linkCauses(all)
	if len(all) > 0 && all[0].State != Note {
		r.report.State = all[0].State
	}
	return &r.report
}

func together(ctx context.Context, limit time.Duration, steps ...func(context.Context)) {
	ctx, cancel := rpc.WithTimeout(ctx, limit)
	defer cancel()
	var wg sync.WaitGroup
	for _, step := range steps {
		wg.Go(func() {
			cpu.Pace(ctx)
			step(ctx)
		})
	}
	wg.Wait()
}

func (r *reportBuilder) add(f Finding) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.report.Findings = append(r.report.Findings, f.completed())
}

// linkCauses marks the findings that follow from others.
func linkCauses(all []Finding) {
	var found condition.List
	for _, f := range all {
		found = append(found, condition.Condition{Problem: f.problem})
	}
	for i := range all {
		if cause := found.CauseOf(all[i].problem); cause != "" {
			all[i].Cause, all[i].Next = cause, RepairFirst(cause)
		}
	}
}

// RepairFirst returns the remedy of a consequence, whose own remedy would lead away from the cause.
func RepairFirst(cause condition.Code) string { return "first repair the cause: " + string(cause) }

// remoteName returns the value of -datacenter for the commands in remedies, which is empty for the agent's own datacenter.
func (r *reportBuilder) remoteName() string {
	if r.local {
		return ""
	}
	return r.Datacenter
}

// unchecked records that an error prevented a check.
func (r *reportBuilder) unchecked(topic, what string, err error) {
	why, p := err.Error(), condition.Unchecked
	switch {
	case errors.Is(err, fault.NotFound):
		why, p = "a server runs an earlier release", condition.ServersOutdated
	case errors.Is(err, fault.Denied):
		p = condition.TokenNotValidThere.With(r.Datacenter)
	}
	r.add(Finding{problem: p.Under(topic), Text: "could not check " + what + ": " + why})
}

// stale returns the options of a read that needs no leader.
func (r *reportBuilder) stale() rpc.ReadOptions {
	return rpc.ReadOptions{Target: r.target, Consistency: rpc.Stale}
}

// reads reports whether the token may read a resource. It asks the Authorizer directly, so that an ACL dry run does not report a denial.
func (r *reportBuilder) reads(what acl.Resource, name string) bool {
	return r.who != nil && r.who.Authorizer.Allowed(what, name, acl.Read)
}

// readToken resolves the token, and records what the token may not see.
func (r *reportBuilder) readToken(req *http.Request) {
	f := Finding{problem: condition.TokenInsufficient}
	who, err := r.Principal(req)
	if err == nil && !r.local && r.Guard != nil && r.report.Servers.Reached {
		who, err = r.Guard.PrincipalIn(req.Context(), r.Datacenter, r.target.Token)
	}
	switch {
	case errors.Is(err, fault.Denied):
		f.Text = "most checks were skipped, because the token was refused: " + err.Error()
	case err != nil || acl.Assumed(who.Rules):
		f.Text, f.problem = "most checks were skipped, because no server can verify the token", condition.TokenUnverified
	default:
		r.who = who
		var lacks []string
		for _, p := range who.Authorizer.Lacks(
			acl.Permission{Resource: acl.Service, Access: acl.Read, Scope: acl.AllNames},
			acl.Permission{Resource: acl.Node, Access: acl.Read, Scope: acl.AllNames},
			acl.Permission{Resource: acl.Operator, Access: acl.Read},
			acl.Permission{Resource: acl.Agent, Access: acl.Read, Name: r.Settings().NodeName},
		) {
			lacks = append(lacks, p.String())
		}
		if lacks == nil {
			return
		}
		f.Text = "failures may be hidden, because the token lacks " + phrase(lacks)
	}
	r.add(f)
}
