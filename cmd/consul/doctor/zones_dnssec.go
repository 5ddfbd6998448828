package doctor

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sync/errgroup"

	"consul.internal/cmd/consul/command"
	"consul.internal/dnsserver"
	"consul.internal/model/condition"
	"consul.internal/model/dnszone"
)

const (
	// dsLookups is how many DS records are looked up at a time.
	dsLookups = 16
	// dsTimeout bounds all these lookups together, so that dead recursors leave time for the other checks.
	dsTimeout = 10 * time.Second
)

// signedDelegations reports the zones that agents answer without signatures, although a DS record makes validators expect them.
func (p *checker) signedDelegations(ctx context.Context, all []dnszone.Description) {
	if p.self == nil { // the token may lack agent:read, which is reported already
		return
	}
	ctx, cancel := context.WithTimeout(ctx, dsTimeout)
	defer cancel()
	signed, errs := make([]bool, len(all)), make([]error, len(all))
	var g errgroup.Group
	g.SetLimit(dsLookups)
	for i, z := range all {
		if z.Type() != dnszone.Forwarded {
			g.Go(func() error {
				signed[i], errs[i] = p.hasDS(ctx, z)
				return nil
			})
		}
	}
	_ = g.Wait() // the errors are in errs
	var failed []string
	for i, z := range all {
		if errs[i] != nil {
			failed = append(failed, fmt.Sprintf("%s: %v", z.Name, errs[i]))
		}
		if signed[i] {
			p.found.Add(condition.ZoneUnsigned, "the parent of DNS zone %s has a DS record for it, but agents do not sign their answers, "+
				"so clients that validate DNSSEC get SERVFAIL for its names", z.Name)
		}
	}
	if len(failed) > 0 {
		p.found.Add(condition.Unchecked.Under("zones"), "could not look up the DS record for %d of the DNS zones, such as %s",
			len(failed), failed[0])
	}
}

// hasDS has the agent look up the DS record of a zone.
func (p *checker) hasDS(ctx context.Context, z dnszone.Description) (bool, error) {
	var e dnsserver.Explanation
	switch err := p.get(ctx, "/v1/internal/dns/explain/"+z.Name+"/DS", &e); {
	case command.HTTPStatus(err) == http.StatusNotFound, command.HTTPStatus(err) == http.StatusForbidden:
		return false, nil // DNS is off, or the parent is a zone of the cluster that the token may not read
	case err != nil:
		return false, err
	case e.Status == dns.RcodeToString[dns.RcodeServerFailure]:
		return false, fmt.Errorf("the answer is %s", e.Status)
	}
	records := dns.NewZoneParser(strings.NewReader(e.Answer), ".", "")
	first, _ := records.Next()
	_, found := first.(*dns.DS)
	return found, nil
}
