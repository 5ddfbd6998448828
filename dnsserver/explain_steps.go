package dnsserver

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/recurse"
	"consul.internal/model/dnszone"
)

// ExplainedStep describes how one name in a CNAME chain was answered.
type ExplainedStep = dnszone.ChainStep

// stepTrace records the steps taken to resolve one query, for Explain. Its methods do nothing on a nil receiver.
type stepTrace struct {
	steps []ExplainedStep
	err   error // why the CNAME chain was abandoned even though the upstream servers answered
}

// add records a query to upstream servers, and its result.
func (t *stepTrace) add(x *resolution, q *recurse.Query, via authdns.Via, a *recurse.Answer) {
	if t == nil {
		return
	}
	s := ExplainedStep{
		Name: q.Question.Name, Type: dns.Type(q.Question.Qtype).String(), Source: dnszone.FromRecursors, InFile: via.InFile,
		Cache: a.Cache.State.String(), Age: int(a.Cache.Age.Seconds()), Left: int(a.Cache.Left.Seconds()),
	}
	if via.Zone != "" {
		s.Source, s.Zone = dnszone.FromDelegation, dnszone.Display(via.Zone)
	}
	if len(via.Servers) > 0 {
		s.Source = dnszone.FromForwarded
	}
	if len(x.finding) > 0 {
		s.ServerOf = dnszone.Display(x.finding[len(x.finding)-1])
	}
	if a.Msg != nil {
		s.Server, s.Status = a.Server.String(), dns.RcodeToString[a.Msg.Rcode]
	} else {
		s.Status, s.Error = dns.RcodeToString[dns.RcodeServerFailure], strings.ReplaceAll(a.Err.Error(), "\n", "; ")
	}
	t.steps = append(t.steps, s)
}

// addOwn records that the CNAME chain continues at a name that this agent answers itself.
func (t *stepTrace) addOwn(x *resolution, name string, qtype uint16) {
	if t != nil && len(x.finding) == 0 {
		t.steps = append(t.steps, ExplainedStep{Name: name, Type: dns.Type(qtype).String()})
	}
}

// addSpecial records that the agent has answered a special-use name.
func (t *stepTrace) addSpecial(x *resolution, name string, qtype uint16, rcode int) {
	if t != nil && len(x.finding) == 0 {
		step := ExplainedStep{Name: name, Type: dns.Type(qtype).String(), Source: dnszone.FromSpecialUse, Status: dns.RcodeToString[rcode]}
		t.steps = append(t.steps, step)
	}
}

// end records err if it concerns the CNAME chain as a whole; err may be nil. Other errors mention specific servers or services, and
// belong to the step that caused them.
func (t *stepTrace) end(err error) {
	if t != nil && (errors.Is(err, errLongChain) || errors.Is(err, errLookups) || errors.Is(err, errTruncated)) {
		t.err = err
	}
}

// explainSteps fills in the details of the traced steps. CNAMEs within the agent's own zones are resolved in a single step, so
// explainSteps queries those names again to produce one step for each.
func (x *resolution) explainSteps(ctx context.Context, src authdns.Source, traced []ExplainedStep) (steps []ExplainedStep) {
	ctx, cancel := context.WithTimeout(ctx, x.live.cfg.Limits.RemoteTimeout)
	defer cancel()
	for _, s := range traced {
		if s.Source == dnszone.FromSpecialUse {
			steps = append(steps, s)
			continue
		}
		for range dnszone.MaxChain + 1 {
			w := &authdns.Tracer{Source: src}
			name, qtype := x.live.zone.Parse(s.Name), dns.StringToType[s.Type]
			a := x.live.zone.With(w, unshuffled).AnswerTo(ctx, name, qtype, x.from.addr)
			if !s.Asked() && goesUpstream(name, qtype, &a, true) && len(steps) > 0 {
				break
			}
			x.addSource(ctx, src, &s, &a)
			if len(steps) > 0 && s.ServerOf == "" && (!s.Asked() || s.Source == dnszone.FromDelegation) {
				for _, l := range w.Lookups {
					s.Reads = append(s.Reads, dnszone.StepRead{Kind: l.Kind, Name: l.Subject})
				}
			}
			steps = append(steps, s)
			at := slices.IndexFunc(a.Answer, func(rr dns.RR) bool { return isCNAMEOf(rr, s.Name) })
			if s.Asked() || a.Own == nil || at < 0 || !chases(qtype) {
				break
			}
			s = ExplainedStep{Name: a.Answer[at].(*dns.CNAME).Target, Type: s.Type}
		}
	}
	return steps
}

// addSource records in step s which zone or other source answered its name. The argument a is the agent's local reply for that
// name.
func (x *resolution) addSource(ctx context.Context, src authdns.Source, s *ExplainedStep, a *authdns.Reply) {
	listed, inFile, inZone := x.live.zone.ZoneOf(ctx, s.Name)
	if s.Asked() {
		switch {
		case s.Source != dnszone.FromRecursors || !inZone:
		case listed.Forward != nil && slices.Contains(listed.Forward.In(x.live.cfg.Datacenter), dnszone.Recursors):
			s.Source, s.Zone, s.InFile = dnszone.FromException, dnszone.Display(listed.Name), inFile
		case listed.FallThrough && a.Outside:
			s.Source, s.Zone = dnszone.FromFallThrough, dnszone.Display(listed.Name)
		}
		return
	}
	s.Source, s.Status = dnszone.FromCatalog, dns.RcodeToString[a.Rcode]
	apex := ""
	if a.Own != nil {
		apex = a.Own.Zone
	} else if failed, ok := errors.AsType[*authdns.ZoneError](a.Err); ok {
		apex = failed.Zone
	} else if inZone && listed.Forward == nil && x.live.zone.Parse(s.Name).Kind == authdns.Outside {
		apex = listed.Name
	}
	if apex == "" {
		return
	}
	s.Source, s.Zone = dnszone.FromWritable, dnszone.Display(apex)
	if z, _, _ := src.Zone(ctx, apex, apex); z != nil { // a.Err already holds any lookup error
		s.Source = dnszone.StepSource(z.Settings.Type())
	}
}
