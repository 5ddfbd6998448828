package dns

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/dnsserver"
	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/recurse"
	"consul.internal/httpapi/edge"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

const (
	// nearNames is how many similar names a verdict suggests.
	nearNames = 3
	// nearDatacenters is how many other datacenters a verdict asks for a missing service.
	nearDatacenters = 16
	// nearTimeout bounds the RPCs that look for similar names. If no server answers in time, the verdict has no suggestions.
	nearTimeout = time.Second
)

// Verdict says in plain words whether a name resolves, and why not. The web UI and "consul explain" show it first.
type Verdict struct {
	State, Title string
	Lines        []string `json:",omitempty"`
	Near         []string `json:",omitempty"` // names that the user may have meant
	Next         Step     `json:"-"`
}

// Step identifies where the user should look next.
type Step int

const (
	NoStep Step = iota
	SeeZone
	SeeDatacenters
	SeeUpstreams
	AddRecord
)

func (d *Verdict) say(format string, args ...any) {
	d.Lines = append(d.Lines, fmt.Sprintf(format, args...))
}

// explainReply is the response body of the explain endpoint.
type explainReply struct {
	*dnsserver.Explanation
	Verdict Verdict
}

func withVerdict(r *http.Request, b *edge.Base, e *dnsserver.Explanation) explainReply {
	return explainReply{e, Diagnose(r, b, e, cmp.Or(edge.Target(r).Datacenter, b.Settings().Datacenter))}
}

// inquiry holds the state for the catalog reads of one verdict. The reads use the request's token.
type inquiry struct {
	*edge.Base
	r  *http.Request
	dc string
	// absent is set if the name's datacenter has no such service.
	absent bool
}

// Diagnose summarizes an explanation. If the name specifies no datacenter, suggestions come from the datacenter argument.
func Diagnose(r *http.Request, b *edge.Base, e *dnsserver.Explanation, datacenter string) Verdict {
	ctx, cancel := context.WithTimeout(r.Context(), nearTimeout)
	defer cancel()
	c := &inquiry{Base: b, r: r.WithContext(ctx), dc: datacenter}
	d := Verdict{State: "warning", Title: "No such name"}
	var last dnsserver.ExplainedStep // the resolution step that determined the answer
	if len(e.Steps) > 0 {
		last = e.Steps[len(e.Steps)-1]
	}
	switch {
	case e.Status == "NOERROR" && e.Records > 0:
		d.State, d.Title = "passing", "The name resolves"
		diagnoseFailover(&d, e)
		if e.Steering != nil && e.Steering.Resort != "" {
			d.State = "warning"
			d.say("The answer contains %s.", e.Steering.Resort)
		}
		if e.Stale {
			d.State, d.Title = "warning", "The name resolves, but the answer is stale"
			d.say("This is the last known answer, because the agent gets no current data for the name. It may be outdated.")
		}
	case last.Asked():
		c.diagnoseUpstream(&d, e, last)
	case e.Status == "REFUSED" && e.KnownZone != "":
		d.Title = "This client may not use other servers"
		d.say("Other servers answer this name. The agent asks them only for the clients in dns_config.recursion_allow.")
	case last.Source == dnszone.FromSecondary && e.Status == "SERVFAIL":
		d.State, d.Title = "critical", "The secondary zone cannot answer"
		d.say("%s", cmp.Or(e.Note, "The agent has no usable copy of "+last.Zone+". The zone's page says whether its primary has answered."))
		d.Next = SeeZone
	case last.Source == dnszone.FromSpecialUse && e.Status == "NXDOMAIN":
		d.say("No node, service or DNS zone has %s. The recursors are not asked for special-use names, "+
			"nor for private ones if dns_config.keep_private_names is set.", dnszone.Display(last.Name))
	case len(e.Steps) > 1 && e.Status != "SERVFAIL" && last.Source != dnszone.FromSpecialUse:
		d.Title = "The name leads to one that does not exist"
		d.say("Its CNAME records end at %s, for which the %s has no answer.", last.Name, last.Who())
	case e.Status == "SERVFAIL":
		d.State, d.Title = "critical", "The agent cannot look up the name"
		d.say("%s", cmp.Or(e.Note, "No server of "+cmp.Or(e.Datacenter, c.dc)+" has answered in time, and the agent has no last known answer."))
		d.Next = SeeDatacenters
	case e.Record != nil && e.Record.Match == "missing":
		d.Title = "No such record"
		d.say("The DNS zone %s has no record with this name.", e.Record.Zone)
		if last.Source == dnszone.FromSecondary {
			d.say("The zone is a read-only copy, so add the record at its primary.")
		} else {
			d.Next = AddRecord
		}
	case len(e.Instances) > 0:
		DiagnoseInstances(&d, e)
	case e.Status == "NOERROR" && (e.Record == nil || e.Label == ""):
		d.Title = "The name has no " + e.Type + " record"
		d.say("The name exists, but has records of other types only, or names below it.")
		if e.Kind == authdns.Empty.String() {
			c.offerServices(&d, e)
		}
	case e.Label != "":
		c.diagnoseAbsent(&d, e)
	case e.Kind == authdns.Outside.String():
		d.Title = "The name is outside this agent's domain"
		d.say("The agent answers for %s and for your DNS zones. It has no recursors that this client may use.", e.Domain)
		c.offerServices(&d, e)
	case e.Kind == authdns.Reverse.String():
		d.say("No node or service has this address.")
	default:
		d.say("The name of a service has the form NAME.service.%s, and that of a node NAME.node.%[1]s.", e.Domain)
		c.offerServices(&d, e)
	}
	c.quoteChecks(&d, e)
	c.recallRemoval(&d, e, last)
	if c.absent { // last, because a silent datacenter uses up the remaining time
		c.offerDatacenters(&d, e)
	}
	if len(e.Warnings) > 0 && d.State == "passing" {
		d.State = "warning"
	}
	return d
}

// diagnoseFailover says so if the answer does not come from the name's first target. It lists the targets that the token may read.
func diagnoseFailover(d *Verdict, e *dnsserver.Explanation) {
	isShared := e.Datacenter == "all" || e.Datacenter == "any" || (e.Steering != nil && len(e.Steering.Legs) > 1)
	if isShared || len(e.Targets) == 0 || e.Targets[0].Used {
		return
	}
	d.State, d.Title = "warning", "The name resolves, but has failed over"
	for i, t := range e.Targets {
		switch where := cmp.Or(t.Service, e.Label) + " in " + t.Datacenter; {
		case t.Used:
			d.say("The answer comes from %s.", where)
		case i == 0:
			d.say("The agent skips %s: %s.", where, t.Why)
		}
	}
}

// diagnoseUpstream diagnoses a name for which the upstream DNS servers returned no record.
func (c *inquiry) diagnoseUpstream(d *Verdict, e *dnsserver.Explanation, last dnsserver.ExplainedStep) {
	who := "recursors"
	switch last.Source {
	case dnszone.FromForwarded, dnszone.FromDelegation:
		who = "servers of " + last.Zone
	default:
		c.offerServices(d, e)
	}
	switch {
	case last.Error != "":
		d.State, d.Title = "critical", "The "+who+" do not answer"
		d.say("The agent has asked for %s, and has no last known answer: %s.", last.Name, last.Error)
		d.Next = SeeUpstreams
	case e.Status == "SERVFAIL":
		d.State, d.Title = "critical", "The agent cannot look up the name"
		d.say("%s", cmp.Or(e.Note, "The "+who+" have answered, but the agent could not follow the name to its end."))
	case last.Status == "NOERROR" && e.Status != "NOERROR": // a later step failed, but ACLs hide it
		d.Title = "The name leads to one that does not exist"
	default:
		d.Title = "The " + who + " have no answer"
		d.say("The agent does not hold %s, and has asked the %s.", last.Name, who)
	}
	if last.Cache == recurse.CacheHit.String() {
		d.say("This answer is from the cache, and expires in %d s. The command consul dns flush drops it.", last.Left)
	}
}

// DatacenterOf returns the datacenter whose catalog is read for a name.
func DatacenterOf(e *dnsserver.Explanation, otherwise string) string {
	if e.Label == "" || e.Datacenter == "" || e.Datacenter == "any" || e.Datacenter == "all" {
		return otherwise
	}
	return e.Datacenter
}

// DiagnoseInstances says why none of a name's instances is in the answer.
func DiagnoseInstances(d *Verdict, e *dnsserver.Explanation) {
	d.State, d.Title = "critical", "No healthy instance"
	reasons := map[string]int{}
	var order []string
	for _, i := range e.Instances {
		if i.Status != string(catalog.Critical) {
			d.State, d.Title = "warning", "No instance is in the answer"
		}
		if reasons[i.Reason]++; reasons[i.Reason] == 1 {
			order = append(order, i.Reason)
		}
	}
	if !slices.ContainsFunc(e.Instances, func(i dnsserver.ExplainedInstance) bool { return !i.Maintenance }) {
		d.State, d.Title = "maintenance", "All instances are in maintenance"
		d.say("The name resolves again when the maintenance of an instance ends, if its checks pass.")
		return
	}
	all := fmt.Sprint(len(e.Instances), " instance")
	if len(e.Instances) > 1 {
		all += "s"
	}
	for _, reason := range order[:min(len(order), nearNames)] {
		d.say("The answer leaves out %d of %s: %s.", reasons[reason], all, reason)
	}
	if len(order) > nearNames {
		d.say("The table below has the other reasons.")
	}
}

// quoteChecks adds the output of the service's failing checks, which the agent's in-memory view omits.
func (c *inquiry) quoteChecks(d *Verdict, e *dnsserver.Explanation) {
	fails := func(i dnsserver.ExplainedInstance) bool {
		return i.Status == string(catalog.Critical) && !i.Maintenance
	}
	if e.Kind != authdns.Service.String() || e.Stale || !slices.ContainsFunc(e.Instances, fails) {
		return
	}
	in := &rpc.ServiceRequest{Service: e.Label, ReadOptions: staleRead(c.r)}
	in.Datacenter = DatacenterOf(e, c.dc)
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.HealthService, in)
	if err != nil {
		return
	}
	quoted := map[string]bool{}
	for _, i := range out.Instances {
		for _, check := range i.Checks {
			output := strings.Join(strings.Fields(check.Output), " ")
			if check.Status == catalog.Critical && output != "" && !quoted[output] && len(quoted) < nearNames {
				quoted[output] = true
				d.say("The check %s on %s says: %.200s", check.CheckID, i.Node.Name, output)
			}
		}
	}
}

// recallRemoval reports who removed the service or the record that the name would resolve to.
func (c *inquiry) recallRemoval(d *Verdict, e *dnsserver.Explanation, last dnsserver.ExplainedStep) {
	answered := e.Status == "NOERROR" && e.Records > 0
	if answered || e.Status == "SERVFAIL" || len(e.Instances) > 0 || last.Asked() {
		return
	}
	var service, record string
	if e.Kind == authdns.Service.String() || e.Kind == authdns.Mesh.String() {
		service = e.Label
	}
	if e.Record != nil {
		record = cmp.Or(last.Name, e.Name)
	}
	if service == "" && record == "" {
		return
	}
	target := rpc.Target{Datacenter: DatacenterOf(e, c.dc), Token: edge.Token(c.r)}
	if removal := c.RemovedName(c.r.Context(), target, service, record); removal != "" {
		d.say("%s%s.", strings.ToUpper(removal[:1]), removal[1:])
		d.Near = nil // the name is not misspelled
	}
}

// diagnoseAbsent diagnoses the name of a service, node or prepared query that matched nothing.
func (c *inquiry) diagnoseAbsent(d *Verdict, e *dnsserver.Explanation) {
	dc := DatacenterOf(e, c.dc)
	if e.Record != nil {
		d.say("The name is an ALIAS of the %s %s.", e.Kind, e.Label)
	}
	known := c.datacenters()
	isSwapped := e.Tag != "" && e.Record == nil && slices.Contains(known, e.Label)
	if known != nil && !slices.Contains(known, dc) {
		d.Title = "No such datacenter"
		d.say("This agent knows no datacenter named %s.", dc)
		c.offerInstead(d, e, dc, nearest(dc, slices.Sorted(slices.Values(known))))
		return
	}
	noun, resource := "service", acl.Service
	switch e.Kind {
	case authdns.Node.String():
		noun, resource = "node", acl.Node
	case authdns.Query.String():
		noun, resource = "prepared query", acl.Query
	}
	names, err := c.namesOf(resource, dc)
	switch {
	case len(e.Targets) > 0 || e.Steering != nil:
		d.State, d.Title = "critical", "No healthy instance"
		d.say("The name leads to other services or datacenters, and none of them has an instance to answer with.")
	case err != nil:
		d.say("The agent knows no %s named %s in %s. The servers could not be asked for similar names.", noun, e.Label, dc)
	case slices.Contains(names, e.Label) && resource == acl.Node:
		d.Title = "DNS does not see the node"
		d.say("The node %s exists. The DNS token of this agent may not read it, or the agent has not heard of it yet.", e.Label)
	case slices.Contains(names, e.Label):
		d.Title = "No instance is in the answer"
		d.say("The %s %s exists in %s, but DNS sees no instance for this name.", noun, e.Label, dc)
	case resource == acl.Service && slices.Contains(names, e.Tag+"."+e.Label):
		d.Title = "DNS cannot name this service"
		d.say("The service %s.%s exists, but DNS takes the part before the last dot for a tag. Register it under a name without dots.",
			e.Tag, e.Label)
	default:
		who, err := c.Principal(c.r)
		if err == nil && resource == acl.Service {
			if refusal, remedy := c.RefusedService(c.r.Context(), who, dc, e.Label); refusal != "" {
				d.State, d.Title = "critical", "This agent may not register the service"
				d.say("The agent has the service %s, but %s.", e.Label, refusal)
				d.say("Next step: %s", remedy)
				return
			}
		}
		d.Title, c.absent = "No such "+noun, resource == acl.Service && e.Record == nil
		if err != nil || !who.Authorizer.Allowed(resource, e.Label, acl.Read) {
			noun += " that your token may read"
		}
		d.say("%s has no %s with the name %s.", dc, noun, e.Label)
		if isSwapped {
			d.Near = append(d.Near, e.Tag+".service."+e.Label+"."+e.Domain)
		}
		c.offerInstead(d, e, e.Label, nearest(e.Label, nameable(resource, names)))
	}
}
