//go:build linux

package cluster

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/miekg/dns"
)

// lookupTally counts the lookups of one kind of name at all agents of both ends.
type lookupTally struct{ all, stale, slow, failed int }

func (c *lookupTally) add(replies []reply) {
	for _, r := range replies {
		c.all++
		if r.stale {
			c.stale++
		}
		if r.took > 100*time.Millisecond {
			c.slow++
		}
		if r.rcode != dns.RcodeSuccess {
			c.failed++
		}
	}
}

func (c lookupTally) percent(n int) float64 { return 100 * float64(n) / float64(max(1, c.all)) }

func (c lookupTally) String() string {
	return fmt.Sprintf("%d lookups, stale=%.2f%% slow=%.2f%% failed=%d", c.all, c.percent(c.stale), c.percent(c.slow), c.failed)
}

// farLookups are the lookups of a changing service across the path, by its name and by a prepared query.
type farLookups struct{ service, query lookupTally }

// startLookups gives each end a service that changes every three seconds, and a prepared query for it. Each agent asks for both names of
// the other end twice a second, once it knows them. The returned function ends that.
func (e *ends) startLookups() func() farLookups {
	const service = "changing"
	ctx, stop := context.WithCancel(e.ctx)
	var writers sync.WaitGroup
	for dc := range 2 {
		at := e.dcs[dc].servers[0]
		register := func(ctx context.Context) error {
			return at.put(ctx, "/v1/catalog/register", fmt.Appendf(nil,
				`{"Node":"changing","Address":"10.8.8.8","Service":{"Service":%q,"Port":%d}}`, service, 1+time.Now().Second()))
		}
		e.insist("the changing service", register)
		e.insist("its prepared query", func(ctx context.Context) error {
			_, _, err := at.do(ctx, http.MethodPost, "/v1/query", fmt.Appendf(nil, `{"Name":%[1]q,"Service":{"Service":%[1]q}}`, service))
			return err
		})
		writers.Go(func() {
			for ; ctx.Err() == nil; pause(ctx, 3*time.Second) {
				if err := register(ctx); err != nil && ctx.Err() == nil {
					e.t.Errorf("%s: a local write failed: %v", e.title, err)
				}
			}
		})
	}
	var seen farLookups
	streams := map[*stream]*lookupTally{}
	for _, a := range e.endAgents() {
		for kind, tally := range map[string]*lookupTally{"service": &seen.service, "query": &seen.query} {
			name := fmt.Sprintf("%s.%s.dc%d.consul.", service, kind, e.opposite(a)+1)
			e.insist("the first answer for "+name, func(ctx context.Context) error {
				m, err := a.ask(ctx, name)
				if err == nil && len(addresses(m)) == 0 {
					err = fmt.Errorf("%s answers %s", a.name, dns.RcodeToString[m.Rcode])
				}
				return err
			})
			streams[a.stream(500*time.Millisecond, func(int) string { return name })] = tally
		}
	}
	return func() farLookups {
		stop()
		writers.Wait()
		for s := range streams {
			s.stop()
		}
		for s, tally := range streams {
			tally.add(s.end())
		}
		e.t.Logf("%s: a changing service: %v; its prepared query: %v", e.title, seen.service, seen.query)
		return seen
	}
}

// judgeLookups checks that a pushed query is as current as its service, and that both are answered from memory.
func (e *ends) judgeLookups(seen farLookups) {
	s, q := seen.service, seen.query
	if q.percent(q.stale) > s.percent(s.stale)+0.5 {
		e.t.Errorf("the prepared query is stale over half a point more often than its service: %v against %v", q, s)
	}
	for _, c := range []lookupTally{s, q} {
		if c.percent(c.slow) >= 1 || c.failed > 0 {
			e.t.Errorf("known names: %v, want under 1 %% slower than 100 ms, and no failure", c)
		}
	}
}
