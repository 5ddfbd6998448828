package drainops

import (
	"maps"
	"slices"
	"sync"
	"time"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
	"consul.internal/server/answers"
)

// An answer has one TTL for all its addresses. A drained instance can therefore get the TTL of another service in two ways. That service
// shares the answer, as a leg of a split does. Or its address is a name that leads to the instance, and the answer follows the CNAME.

// referrers caches answers.Resolver.Referrers for all changes of one question.
type referrers struct {
	mu        sync.Mutex
	index     uint64
	byService map[string][]string
}

func (s *Ops) currentReferrers() map[string][]string {
	s.referrers.mu.Lock()
	defer s.referrers.mu.Unlock()
	st := s.Store.State()
	if index := st.Index(); index != s.referrers.index {
		s.referrers.index, s.referrers.byService = index, answers.New(s.Backend, nil, st).Referrers()
	}
	return s.referrers.byService
}

// furtherServices returns the value for arrival.Findings.Leading.
func (s *Ops) furtherServices(c *arrival.Change) (further []string) {
	if len(c.Services) == 0 {
		return nil
	}
	leading := answers.New(s.Backend, nil, s.Store.State()).LeadingTo(c.Services, s.currentReferrers())
	further = slices.DeleteFunc(slices.Sorted(maps.Keys(leading)), c.Names)
	return further[:min(len(further), arrival.MaxServices+1)]
}

// longestMetaTTL returns the longest dns-ttl among this datacenter's instances that can share an answer with a service of the change.
func (s *Ops) longestMetaTTL(c *arrival.Change) (longest time.Duration) {
	st, services := s.Store.State(), slices.Clone(c.Services)
	if c.AllServices {
		for service := range st.EveryService() {
			longest = max(longest, authdns.MetaTTL(service))
		}
		return longest
	}
	seen := map[string]bool{}
	for i := 0; i < len(services); i++ {
		service := catalog.Fold(services[i])
		if service == "" || seen[service] {
			continue
		}
		seen[service] = true
		_, instances := st.CatalogService(nil, service, false)
		longest = max(longest, authdns.LongestMetaTTL(instances))
		for _, t := range st.Rules(service).Targets() {
			services = append(services, t.Service)
		}
	}
	return longest
}
