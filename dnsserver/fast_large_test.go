package dnsserver

import (
	"fmt"
	"testing"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/view"
)

// largeSource returns a service "web" with n instances, each on a separate node.
func largeSource(n int) (*view.Local, *view.Directory) {
	d := view.NewDirectory()
	b := changefeed.Batch{Index: 7, Reset: true}
	for i := range n {
		node := &catalog.Node{Name: fmt.Sprintf("node%04d", i), Address: fmt.Sprintf("10.0.%d.%d", i>>8, i&255)}
		b.Changes = append(b.Changes, changefeed.Change{Op: changefeed.NodeSet, Node: node},
			changefeed.Change{Op: changefeed.InstanceSet, Instance: &catalog.Instance{
				Node: node, Service: &catalog.Service{ID: "web", Name: "web", Port: 8000, Weights: catalog.DefaultWeights},
			}})
	}
	d.Apply(b)
	d.SetReady()
	return view.NewLocal("dc1", d), d
}

// BenchmarkInstances measures queries for services with more and more instances.
// "x1000" is the cost relative to 1,000 instances.
func BenchmarkInstances(b *testing.B) {
	for _, tcp := range []bool{false, true} {
		for _, qtype := range []uint16{dns.TypeA, dns.TypeSRV} {
			first := 0.0
			for _, n := range []int{1000, 1100, 5000} {
				b.Run(fmt.Sprintf("%s/tcp=%v/%d", dns.TypeToString[qtype], tcp, n), func(b *testing.B) {
					cfg := DefaultConfig()
					src, _ := largeSource(n)
					s, err := New(cfg, withStubs(Deps{Source: src, Logger: zap.NewNop()}))
					if err != nil {
						b.Fatal(err)
					}
					req, err := withEDNS(question("web.service.consul.", qtype), 1232, false).Pack()
					if err != nil {
						b.Fatal(err)
					}
					from := client{addr: local, tcp: tcp}
					out := make([]byte, 1<<16)
					if !tcp {
						out = out[:udpBuffer]
					}
					for range 2 { // the first answer prepares the fast path
						s.respond(req, out, from)
					}
					for b.Loop() {
						if s.respond(req, out, from) == nil {
							b.Fatal("no reply")
						}
					}
					each := float64(b.Elapsed().Nanoseconds()) / float64(b.N)
					if n == 1000 {
						first = each
					}
					b.ReportMetric(each/first, "x1000")
				})
			}
		}
	}
}

// TestLargeServicesAreFast checks that the fast path answers for any number of
// instances and any reply size, with the same reply as the slow path.
func TestLargeServicesAreFast(t *testing.T) {
	for _, n := range []int{300, 1000, 1100, 5000} {
		src, _ := largeSource(n)
		s, err := New(DefaultConfig(), withStubs(Deps{Source: src, Logger: zap.NewNop(), Shuffle: turned}))
		if err != nil {
			t.Fatal(err)
		}
		for _, qtype := range []uint16{dns.TypeA, dns.TypeSRV} {
			for _, size := range []uint16{0, 1232, 4096} {
				for _, tcp := range []bool{false, true} {
					m := question("web.service.consul.", qtype)
					if size > 0 {
						m = withEDNS(m, size, false)
					}
					req, err := m.Pack()
					if err != nil {
						t.Fatal(err)
					}
					if !samePaths(t, s, req, client{addr: local, tcp: tcp}) {
						t.Errorf("%d instances, %s, size %d, TCP %v: the full path had to answer", n, dns.TypeToString[qtype], size, tcp)
					}
				}
			}
		}
		if t.Failed() {
			return
		}
	}
}

// TestLargeRepliesOverTCP checks that two replies of nearly 64 KiB in a row arrive
// complete.
func TestLargeRepliesOverTCP(t *testing.T) {
	src, _ := largeSource(5000)
	_, addr := opened(t, &testSource{Local: src}, nil)
	client := dns.Client{Net: "tcp"}
	c, err := client.Dial(addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for range 3 {
		for qtype, want := range map[uint16]int{dns.TypeSRV: 900, dns.TypeA: 4000} {
			r, _, err := client.ExchangeWithConn(question("web.service.consul.", qtype), c)
			if err != nil || len(r.Answer) < want {
				t.Fatalf("%s: %v, want at least %d records", dns.TypeToString[qtype], err, want)
			}
		}
	}
}

// TestLargePackingRests checks that a large service that changes all the time is not
// prepared again for each query.
func TestLargePackingRests(t *testing.T) {
	src, dir := largeSource(1000)
	s := newServer(t, &testSource{Local: src}, nil)
	req, err := question("web.service.consul.", dns.TypeA).Pack()
	if err != nil {
		t.Fatal(err)
	}
	packed := func() bool {
		if r := ask(t, s, question("web.service.consul.", dns.TypeA), true); len(r.Answer) == 0 {
			t.Errorf("no answer: %v", r)
		}
		return s.answerFast(req, make([]byte, udpBuffer), client{addr: local}) != nil
	}
	change := func() {
		i := *dir.Service("web").Instances[0]
		changed := *i.Service
		changed.Port++
		i.Service = &changed
		dir.Apply(changefeed.Batch{Index: dir.Index() + 1, Changes: []changefeed.Change{{Op: changefeed.InstanceSet, Instance: &i}}})
	}
	s.fast.packAfter.Store(time.Now().Add(time.Hour).UnixNano())
	if !packed() {
		t.Error("a first answer is not packed")
	}
	s.fast.packAfter.Store(time.Now().Add(time.Hour).UnixNano())
	change()
	if packed() {
		t.Error("packed again during the rest")
	}
	s.fast.packAfter.Store(0)
	if !packed() {
		t.Error("not packed after the rest")
	}
}
