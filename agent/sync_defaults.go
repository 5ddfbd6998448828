package agent

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/definition"
	"consul.internal/rpc"
)

// defaultsPause is the delay between blocking queries for defaults, so that a burst of writes
// causes only a few reads.
const defaultsPause = time.Second

// defaults is a list of proxy-defaults and service-defaults config entries. The agent merges them into the proxies and gateways
// that it reports, as Consul's clients expect. It persists those services without the defaults.
//
// The built-in proxy does its own merge, using the entries pushed to the agent, which stay available while the servers are down.
type defaults []*configentry.Entry

// merge returns svc with the applicable defaults merged in.
func (d defaults) merge(svc *catalog.Service) *catalog.Service {
	if len(d) == 0 {
		return svc
	}
	return configentry.Merge(svc, func(kind, name string) *configentry.Entry {
		for _, e := range d {
			if e.Kind == kind && catalog.EqualFold(e.Name, name) {
				return e
			}
		}
		return nil
	})
}

// defaultsWatch tracks the blocking queries that watch for changed defaults. The queries run only
// while the agent has a proxy or gateway. It is used only by Syncer.run.
type defaultsWatch struct {
	stop context.CancelFunc // nil while the queries are not running
	wg   sync.WaitGroup
}

// mergeDefaults fetches and applies defaults for each proxy or gateway whose defaults are out of
// date, using the token it was registered with.
func (s *Syncer) mergeDefaults(ctx context.Context) error {
	byToken, version, needed := s.state.withoutDefaults()
	switch w := &s.watch; {
	case needed && w.stop == nil:
		watching, stop := context.WithCancel(ctx)
		w.stop = stop
		w.wg.Go(func() { s.watchDefaults(watching, configentry.KindProxyDefaults) })
		w.wg.Go(func() { s.watchDefaults(watching, configentry.KindServiceDefaults) })
	case !needed && w.stop != nil:
		w.stop()
		w.stop = nil
	}
	for token, services := range byToken {
		found, err := s.readDefaults(ctx, token, services)
		if s.logDenied(err, "Reading the defaults of a proxy", "service", services[0].ID) {
			continue
		}
		if err != nil {
			return fmt.Errorf("could not read proxy-defaults and service-defaults for %q: %w", services[0].ID, err)
		}
		s.state.setDefaults(services, found, version)
	}
	return nil
}

// readDefaults fetches the defaults for the given proxies and their upstreams.
func (s *Syncer) readDefaults(ctx context.Context, token string, services []*catalog.Service) (defaults, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	list := func(kind, filter string) (*rpc.ConfigEntriesReply, error) {
		return rpc.Call(ctx, s.deps.Caller, rpc.ConfigList,
			&rpc.ConfigListRequest{Kind: kind, ReadOptions: rpc.ReadOptions{Target: s.target(token), Filter: filter}})
	}
	global, err := list(configentry.KindProxyDefaults, "")
	if err != nil {
		return nil, err
	}
	var names []string
	for _, svc := range services {
		name, _ := configentry.Central(svc)
		names = append(names, regexp.QuoteMeta(name))
		for _, u := range definition.Upstreams(&svc.Proxy) {
			names = append(names, regexp.QuoteMeta(u.Name))
		}
	}
	own, err := list(configentry.KindServiceDefaults, fmt.Sprintf("Name matches %q", "(?i)^("+strings.Join(names, "|")+")$"))
	if errors.Is(err, fault.Invalid) { // the names do not fit into a filter
		own, err = list(configentry.KindServiceDefaults, "")
	}
	if err != nil {
		return nil, err
	}
	return slices.Concat(global.Entries, own.Entries), nil
}

// watchDefaults expires the defaults whenever an entry of the given kind changes, until ctx is
// done. It needs only the index, so its filter matches nothing and its token needs no permissions.
func (s *Syncer) watchDefaults(ctx context.Context, kind string) {
	var index uint64
	for failures, pause := 0, time.Duration(0); sleep.For(ctx, pause); {
		out, err := rpc.Call(ctx, s.deps.Caller, rpc.ConfigList, &rpc.ConfigListRequest{
			Kind: kind, ReadOptions: rpc.ReadOptions{
				Target: s.target(""), Consistency: rpc.Stale, MinIndex: index, Filter: "Kind is empty",
			},
		})
		if err != nil { // the sync loop already logs unreachable servers and invalid tokens
			failures++
			pause = s.backoff(failures)
			continue
		}
		failures, pause = 0, defaultsPause
		if index == 0 {
			pause = 0
		}
		if next := max(out.Index, 1); next != index {
			index = next
			s.state.expireDefaults()
		}
	}
}

// expireDefaults makes the next synchronisation read the defaults again.
func (s *state) expireDefaults() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.defaultsVersion++
	s.changed()
}

// withoutDefaults returns the services whose defaults are out of date, grouped by token, and the
// current defaults version. needed is false if the agent has no proxy or gateway.
func (s *state) withoutDefaults() (byToken map[string][]*catalog.Service, version uint64, needed bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	byToken = map[string][]*catalog.Service{}
	for _, e := range s.services {
		if _, is := configentry.Central(e.base); !is {
			continue
		}
		needed = true
		if e.defaultsVersion != s.defaultsVersion {
			token := s.tokenFor(e.token, e.from, false)
			byToken[token] = append(byToken[token], e.base)
		}
	}
	return byToken, s.defaultsVersion, needed
}

// setDefaults applies the fetched defaults to services, skipping any that have since been replaced.
func (s *state) setDefaults(services []*catalog.Service, found defaults, version uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, base := range services {
		e := s.services[base.ID]
		if e == nil || e.base != base {
			continue
		}
		e.defaults, e.defaultsVersion = found, version
		next := *e.service
		next.Proxy = found.merge(base).Proxy
		if !sameService(e.service, &next) {
			e.service, e.synced = &next, false
			s.notify()
		}
	}
}
