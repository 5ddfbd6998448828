package dnsserver

import (
	"cmp"
	"errors"
	"net/netip"
	"time"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/observe"
	"consul.internal/internal/fault"
	"consul.internal/internal/metrics"
	"consul.internal/model/lookups"
	"consul.internal/view"
)

// openObserver opens the query log and dnstap according to the configuration.
func (s *Server) openObserver(cfg *Config) (*observe.Observer, error) {
	return observe.Open(cfg.Observe, observe.Deps{Logger: s.deps.Logger, Identity: s.deps.Identity, Version: s.deps.Version})
}

// report passes a query and its reply to the observer.
func report(o *observe.Observer, w observe.Outputs, query, reply []byte, from client, queryTime time.Time) {
	o.Record(w, &observe.Exchange{
		From: netip.AddrPortFrom(from.addr, from.port), Protocol: cmp.Or(from.protocol, observe.UDP),
		QueryTime: queryTime, ReplyTime: time.Now(), Query: query, Reply: reply,
	})
}

// handler answers a message like Server.respond.
type handler func(req, out []byte, from client) []byte

// observe calls handler h and, if the query is sampled, reports the query and its reply to the observer. It skips the report if h
// returns nil and is not the last handler, because the next handler will answer the query.
func (s *Server) observe(h handler, last bool, req, out []byte, from client) []byte {
	o := s.live.Load().observer
	w := o.Sample()
	if !w.Any() {
		return h(req, out, from)
	}
	queryTime := time.Now()
	resp := h(req, out, from)
	if resp != nil || last {
		report(o, w, req, resp, from, queryTime)
	}
	return resp
}

// countName records a slow-path query in the top-names statistics, and counts it if its answer is stale.
func (s *Server) countName(r *dns.Msg, stale bool) {
	if stale {
		s.count.stale.Add(1)
	}
	var name [maxQueryName]byte
	if n := len(packedName(r, &name)); n > 0 {
		q := r.Question[0].Qtype
		s.count.top.Add(append(name[:n], byte(q>>8), byte(q)), r.Rcode, stale, 1, time.Now())
	}
}

// publishAges registers the data-age and lost-datacenter gauges for each datacenter that clients have queried, and that still exists.
func (s *Server) publishAges(r *metrics.Registry) {
	each := func(name string, read func(view.State, error) (value float64, known bool)) {
		r.GaugeSet(name, func() (out []metrics.GaugeSeries) {
			list := []string{""}
			if s.fast != nil {
				list = *s.fast.datacenters.Load()
			}
			seen := map[string]bool{}
			for _, dc := range list {
				st, err := s.deps.Source.State(s.ctx, dc)
				dc = cmp.Or(dc, s.live.Load().cfg.Datacenter)
				if value, known := read(st, err); known && !errors.Is(err, fault.NotFound) && !seen[dc] {
					out, seen[dc] = append(out, metrics.GaugeSeries{Labels: []metrics.Label{{Name: "datacenter", Value: dc}}, Value: value}), true
				}
			}
			return out
		})
	}
	each(metrics.DNSDatacenterLost, func(st view.State, _ error) (float64, bool) {
		if st.Lost {
			return 1, true
		}
		return 0, true
	})
	// An error means that the datacenter's view is not loaded yet.
	each(metrics.DNSDataAge, func(st view.State, err error) (float64, bool) { return st.Age.Seconds(), err == nil })
}

// Top returns the n most frequent queries.
func (d Direct) Top(n int) observe.Summary { return d.s.count.top.Summary(n, time.Now()) }

// noteLookup records the names that a client has used on the slow path.
func (s *Server) noteLookup(from client, a *authdns.Reply) {
	if from.real {
		s.deps.Lookups.Note(lookups.ByDNS, from.addr, a.Hits[:]...)
	}
}
