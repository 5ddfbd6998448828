package authdns_test

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/view"
)

// TestAliasKinds checks that the address of a node or service may be any name in the zone.
func TestAliasKinds(t *testing.T) {
	client := netip.MustParseAddr("10.9.9.9")
	web := inst("n1", "10.0.0.1", "web", "", 80)
	web.Service.Connect.Native = true
	opt := options()
	opt.Execute = func(_ context.Context, q authdns.PreparedQuery) (authdns.Result, error) {
		if q.Client != client {
			t.Errorf("the query %s ran for the client %v", q.Name, q.Client)
		}
		return authdns.Result{Service: "web", Datacenter: "dc1", Instances: []*catalog.Instance{web}, Stale: q.Name == "old"}, nil
	}
	for _, target := range []string{"geo.query.consul.", "old.query.consul.", "web.connect.consul.", "web.service.consul.", "n1.node.consul."} {
		z := newZone(opt, web, inst("n2", "10.0.0.2", "svc", target, 1), inst("host", target, "other", "", 1))
		for _, question := range []string{"svc.service.consul. A", "svc.service.consul. SRV", "host.node.consul. A", "_svc._tcp.consul. PTR"} {
			name, qtype, _ := strings.Cut(question, " ")
			r := z.AnswerTo(t.Context(), z.Parse(name), dns.StringToType[qtype], client)
			if !strings.Contains(lines(r), " IN A 10.0.0.1") || r.Scoped != strings.Contains(target, ".query.") ||
				r.Stale != strings.HasPrefix(target, "old.") {
				t.Errorf("%s to %s: scoped %v, stale %v, %s", question, target, r.Scoped, r.Stale, lines(r))
			}
		}
	}
}

// virtualSource gives each service a virtual address.
type virtualSource struct{ source }

func (*virtualSource) Endpoints(context.Context, string, string) (*view.Service, view.State, error) {
	return &view.Service{Rules: &view.Rules{Mesh: &changefeed.Mesh{Virtual: "240.0.0.1"}}}, view.State{}, nil
}

func TestAliasToVirtual(t *testing.T) {
	svc := &view.Service{Instances: []*catalog.Instance{inst("n", "10.0.0.1", "db", "web.virtual.consul", 1)}}
	checkAnswers(t, authdns.New(options(), &virtualSource{source{service: svc}}, keepOrder), []struct{ question, want string }{
		{"db.service.consul. A", "NOERROR\ndb.service.consul. 5 IN CNAME web.virtual.consul.\nweb.virtual.consul. 5 IN A 240.0.0.1"},
	})
}

// TestAliasUnknown checks that an alias whose target cannot be looked up fails in time, and is not an empty answer.
func TestAliasUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opt := options()
		opt.LocalTimeout = 100 * time.Millisecond
		opt.Execute = func(ctx context.Context, _ authdns.PreparedQuery) (authdns.Result, error) {
			<-ctx.Done()
			return authdns.Result{}, fault.Newf(fault.Unavailable, "down")
		}
		z := newZone(opt, inst("host", "geo.query.consul", "svc", "", 1))
		for _, name := range []string{"svc.service.consul.", "host.node.consul."} {
			began := time.Now()
			r := z.Answer(t.Context(), z.Parse(name), dns.TypeA)
			if took := time.Since(began); r.Rcode != dns.RcodeServerFailure || r.Err == nil || took > opt.LocalTimeout {
				t.Errorf("%s after %v: %s", name, took, lines(r))
			}
		}
	})
}

// TestTargetLoops checks that names whose addresses lead back to each other get a short answer.
func TestTargetLoops(t *testing.T) {
	opt := options()
	opt.Execute = func(_ context.Context, q authdns.PreparedQuery) (authdns.Result, error) {
		next := inst("n", "10.0.0.1", "q", q.Name+"x.query.consul", 1)
		return authdns.Result{Service: "q", Datacenter: "dc1", Instances: []*catalog.Instance{next}}, nil
	}
	z := newZone(opt, inst("n", "10.0.0.1", "a", "b on n._b._tcp.consul", 1), inst("n", "10.0.0.1", "b", "a on n._a._tcp.consul", 1))
	for _, name := range []string{"a.service.consul.", "q.query.consul."} {
		for _, qtype := range []uint16{dns.TypeA, dns.TypeSRV, dns.TypeANY} {
			if r := z.Answer(t.Context(), z.Parse(name), qtype); len(r.Answer) == 0 || len(r.Answer)+len(r.Extra) > 4 {
				t.Errorf("Answer(%s %s) = %s, want an answer and at most 4 records in all", name, dns.Type(qtype), lines(r))
			}
		}
	}
}
