package daemon_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/test/memnet"
)

// sites is a federation in fake time. The key of an agent says what it is: "2s1" is the first server of dc2, and "1c1" the
// first client agent of dc1.
type sites struct {
	*cluster
	token string // for the test's own calls
}

// withSites starts the agents, each with the given configuration, and runs test when all datacenters know each other.
func withSites(t *testing.T, keys string, hcl func(key string) string, test func(s *sites)) {
	synctest.Test(t, func(t *testing.T) {
		s := &sites{cluster: newCluster(t)}
		for key := range strings.FieldsSeq(keys) {
			m := spec{key: key, server: key[1] == 's', join: []string{key[:1] + "s1"}, flags: []string{"-datacenter=dc" + key[:1]}}
			if m.server {
				m.expect = strings.Count(keys, key[:2])
				m.flags = append(m.flags, "-retry-join-wan=1s1", "-retry-interval-wan=1s")
			}
			if hcl != nil {
				m.flags, s.token = append(m.flags, "-hcl="+hcl(key)), rootToken
			}
			s.add(m)
		}
		s.up(strings.Fields(keys)...)
		time.Sleep(10 * time.Second)
		test(s)
	})
}

func (s *sites) up(keys ...string) {
	s.t.Helper()
	for _, key := range keys {
		if err := s.start(s.nodes[key]); err != nil {
			s.t.Fatal(err)
		}
	}
}

func (s *sites) down(keys ...string) {
	s.t.Helper()
	for _, key := range keys {
		if err := s.kill(s.nodes[key]); err != nil {
			s.t.Fatal(err)
		}
	}
}

// between calls do for the addresses of each agent whose key begins with a, and each other one whose key begins with b.
func (s *sites) between(a, b string, do func(a, b string)) {
	for _, x := range s.nodes {
		for _, y := range s.nodes {
			if strings.HasPrefix(x.key, a) && strings.HasPrefix(y.key, b) && !strings.HasPrefix(y.key, a) {
				do(x.ip, y.ip)
			}
		}
	}
}

// distance sets the round trip between two groups of agents.
func (s *sites) distance(a, b string, roundTrip time.Duration) {
	s.between(a, b, func(a, b string) { s.net.SetLink(a, b, memnet.Rule{Delay: roundTrip / 2}) })
}

// insist repeats a call at an agent until it succeeds.
func insist[In, Out any](s *sites, key string, m rpc.Method[In, Out], in *In) *Out {
	s.t.Helper()
	var out *Out
	var err error
	if !s.await(time.Minute, func() bool { out, err = rpc.Call(s.t.Context(), s.nodes[key].d.Caller(), m, in); return err == nil }) {
		s.t.Fatalf("%s at %s: %v", m.Name, key, err)
	}
	return out
}

// place registers an instance through an agent. An instance of the same service and tags is replaced.
func (s *sites) place(key, service, addr string, tags ...string) {
	s.t.Helper()
	insist(s, key, rpc.CatalogRegister, &rpc.RegisterRequest{Target: rpc.Target{Token: s.token}, Registration: catalog.Registration{
		Node:    &catalog.Node{Name: "node-" + service + strings.Join(tags, ""), Address: addr},
		Service: &catalog.Service{Name: service, Port: 80, Tags: tags},
	}})
}

func (s *sites) prepare(key, name string, service query.Service) string {
	s.t.Helper()
	in := &rpc.QueryApplyRequest{Target: rpc.Target{Token: s.token}, Query: &query.Query{Name: name, Service: service}}
	return insist(s, key, rpc.QueryApply, in).ID
}

// resolver writes a service-resolver; fields is the rest of its JSON.
func (s *sites) resolver(name, fields string) {
	s.t.Helper()
	e := new(configentry.Entry)
	if err := e.UnmarshalJSON(fmt.Appendf(nil, `{"Kind": "service-resolver", "Name": %q, %s}`, name, fields)); err != nil {
		s.t.Fatal(err)
	}
	insist(s, "1s1", rpc.ConfigApply, &rpc.ConfigApplyRequest{Target: rpc.Target{Token: s.token}, Put: e})
}

// ask returns an agent's answer for a name below "consul", such as "NOERROR stale 10.2.0.1", and the time that it took. A
// name such as "execute/web" executes a prepared query as HTTP does. A name with a final dot is asked as it is.
func (s *sites) ask(key, name string) (string, time.Duration) {
	d, began := s.nodes[key].d, time.Now()
	var rcode int
	var stale bool
	var addrs []string
	if q, ok := strings.CutPrefix(name, "execute/"); ok {
		in := &rpc.QueryExecuteRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{Token: s.token}}, Query: q}
		out, err := rpc.Call(s.t.Context(), d.Caller(), rpc.QueryExecute, in)
		if err != nil {
			return "SERVFAIL", time.Since(began)
		}
		stale = out.Stale
		for _, i := range out.Instances {
			addrs = append(addrs, i.Node.Address)
		}
	} else {
		opt := authdns.Options{Execute: d.Execute, Datacenters: d.Datacenters, Far: d.Far, Joining: d.Joining, LocalTimeout: 100 * time.Millisecond}
		opt.Domain, opt.Datacenter = "consul.", "dc"+key[:1]
		z := authdns.New(opt, d.Names(), func(int, func(i, j int)) {})
		ctx, cancel := context.WithTimeout(s.t.Context(), 500*time.Millisecond)
		defer cancel()
		if !dns.IsFqdn(name) {
			name += ".consul."
		}
		r := z.Answer(ctx, z.Parse(name), dns.TypeA)
		rcode, stale = r.Rcode, r.Stale
		for _, rr := range r.Answer {
			addrs = append(addrs, rr.(*dns.A).A.String())
		}
	}
	words := []string{dns.RcodeToString[rcode]}
	if stale {
		words = append(words, "stale")
	}
	slices.Sort(addrs)
	return strings.Join(append(words, addrs...), " "), time.Since(began)
}

// expect asks each agent for each name once. It returns the longest time that an answer took.
func (s *sites) expect(when, keys, names, want string) (longest time.Duration) {
	s.t.Helper()
	for key := range strings.FieldsSeq(keys) {
		for name := range strings.FieldsSeq(names) {
			got, took := s.ask(key, name)
			longest = max(longest, took)
			if got != want {
				s.t.Errorf("%s: %s answers %q for %s, want %q", when, key, got, name, want)
			}
		}
	}
	return longest
}
