package recurse

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/condition"
)

// This file finds out which recursors validate DNSSEC. A validator rejects a forged answer with SERVFAIL, and the agent then asks the
// next recursor. One recursor that does not validate therefore cancels the protection of the others.

// Validation says whether a recursor validates DNSSEC. It is empty if nobody has asked.
type Validation string

const (
	Validating        Validation = "validating"
	NotValidating     Validation = "not-validating"
	ValidationUnknown Validation = "unknown" // the recursor gave no records for the root
)

// ProbeDNSSEC sets Status.DNSSEC for the recursors in a result of Probe. Concurrent calls are serialized.
func (r *Recursor) ProbeDNSSEC(ctx context.Context, all []Status) {
	select {
	case r.probing <- struct{}{}:
		defer func() { <-r.probing }()
	case <-ctx.Done():
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	var wg sync.WaitGroup
	for i := range all {
		if s := &all[i]; s.Recursor {
			wg.Go(func() { r.probeValidation(ctx, s) })
		}
	}
	wg.Wait()
}

// probeValidation asks for the root's NS records, for which a validator sets the AD flag (RFC 4035, section 3.2.3).
func (r *Recursor) probeValidation(ctx context.Context, s *Status) {
	defer r.recovered(".", new(error))
	s.DNSSEC = ValidationUnknown
	if s.Health != Up {
		return
	}
	now := time.Now()
	q := &Query{Question: dns.Question{Name: ".", Qtype: dns.TypeNS, Qclass: dns.ClassINET}, RD: true, DO: true}
	x := exchange{r: r, u: r.remotes.get(s.Address, now), q: q, end: now.Add(r.settings.Load().cfg.Timeout)}
	switch m, _, err := x.ask(ctx, "."); {
	case err != nil, len(m.Answer) == 0:
	case m.AuthenticatedData:
		s.DNSSEC = Validating
	default:
		s.DNSSEC = NotValidating
	}
}

// validation says which recursors validate. It is advice if only some of them are known to.
func (all Statuses) validation() (l condition.List) {
	by := map[Validation][]string{}
	for _, s := range all {
		if s.Health == Up { // the others have a condition of their own
			by[s.DNSSEC] = append(by[s.DNSSEC], s.Address.String())
		}
	}
	var parts []string
	add := func(v Validation, verdict string) {
		if len(by[v]) > 0 {
			parts = append(parts, verdict+" at "+strings.Join(by[v], ", "))
		}
	}
	add(Validating, "on")
	add(NotValidating, "off")
	add(ValidationUnknown, "unknown")
	text := "the recursors' DNSSEC validation is " + strings.Join(parts, ", and ")
	switch {
	case len(by[Validating]) > 0 && len(parts) > 1:
		l.Add(condition.UpstreamValidationMixed, "%s; a forged answer that one recursor rejects may be served from another", text)
	case len(parts) > 0:
		l.Pass("upstreams", "%s; the agent itself does not validate", text)
	}
	return l
}
