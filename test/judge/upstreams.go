package judge

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/sleep"
	"consul.internal/test/judge/model"
	"github.com/miekg/dns"
)

// This file has the name servers outside the cluster, their faults, and the queries that agents forward to them.

const (
	privateZone = "private.example."
	// The recursor is always right. It gives each name its own address, and so do the two servers of privateZone.
	recursorIP, firstPrivateIP, secondPrivateIP = "10.9.9.1", "10.9.9.2", "10.9.9.3"
	forgedIP                                    = "10.6.6.6"
	outsidePause                                = 2 * time.Second
	slowDelay                                   = 1500 * time.Millisecond
)

// conduct is how a name server answers.
type conduct int32

const (
	honest conduct = iota
	slow
	silent
	garbling
	lying // leads to a public name, and gives that a forged address
)

func (c conduct) String() string {
	return [...]string{"honest", "slow", "silent", "garbling", "lying"}[c]
}

// nameServer answers all names with its own address.
type nameServer struct {
	ip      string
	conduct atomic.Int32
}

// startUpstreams runs the name servers until ctx is done.
func (w *world) startUpstreams(ctx context.Context, wg *sync.WaitGroup) {
	w.upstreams = []*nameServer{{ip: recursorIP}, {ip: firstPrivateIP}, {ip: secondPrivateIP}}
	for _, s := range w.upstreams {
		c, err := w.net.Host(s.ip).ListenPacket(ctx, s.ip+":53")
		if err != nil {
			w.abort(Simulation, "could not start a name server: %v", err)
		}
		context.AfterFunc(ctx, func() { _ = c.Close() })
		wg.Go(func() {
			for {
				query := make([]byte, dns.MinMsgSize)
				n, from, err := c.ReadFrom(query)
				if err != nil {
					return
				}
				wg.Go(func() {
					if reply := s.answer(ctx, query[:n]); reply != nil {
						_, _ = c.WriteTo(reply, from) // fails only at the end
					}
				})
			}
		})
	}
	source := &nameServer{ip: sourceIP}
	w.upstreams = append(w.upstreams, source)
	w.startSource(ctx, wg, source)
}

func (w *world) forwardPrivateZone() {
	if _, z := w.stateOf(w.primary).Zone(nil, privateZone); z == nil {
		servers := object{"Servers": []string{firstPrivateIP, secondPrivateIP}}
		w.must(w.servers(w.primary)[0], http.MethodPut, "/v1/dns/zones/"+privateZone, object{"Forward": servers})
	}
}

func addressRecord(name, ip string) dns.RR {
	return &dns.A{Hdr: dns.RR_Header{Name: name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 5}, A: net.ParseIP(ip)}
}

func (s *nameServer) answer(ctx context.Context, query []byte) []byte {
	var q dns.Msg
	if q.Unpack(query) != nil {
		return nil
	}
	name, r := q.Question[0].Name, new(dns.Msg).SetReply(&q)
	r.RecursionAvailable, r.Answer = true, []dns.RR{addressRecord(name, s.ip)}
	switch conduct(s.conduct.Load()) {
	case slow:
		sleep.For(ctx, slowDelay)
	case silent:
		return nil
	case garbling:
		return append(query[:2:2], "garbage, and long enough for a header"...)
	case lying:
		target := outsideName(0, "public.example.")
		alias := &dns.CNAME{Hdr: dns.RR_Header{Name: name, Rrtype: dns.TypeCNAME, Class: dns.ClassINET, Ttl: 5}, Target: "lie." + target}
		r.Answer, r.Extra = []dns.RR{alias, addressRecord(alias.Target, forgedIP)}, []dns.RR{addressRecord(target, forgedIP)}
	}
	reply, _ := r.Pack() // it has only the query's name, which was packed
	return reply
}

// upstreamFails lets a server of privateZone or the source of copiedZone misbehave.
func (w *world) upstreamFails() undo {
	s, c := pick(w.random, w.upstreams[1:]), pick(w.random, []conduct{slow, silent, garbling, lying})
	if !s.conduct.CompareAndSwap(int32(honest), int32(c)) {
		return nil
	}
	return w.begin("upstream "+c.String(), s.ip, func() { s.conduct.Store(int32(honest)) })
}

func outsideName(n int, zone string) string { return fmt.Sprintf("host%d.%s", n, zone) }

// startOutsideAskers asks every agent for public and private names until ctx is done.
func (w *world) startOutsideAskers(ctx context.Context, wg *sync.WaitGroup) {
	for _, m := range w.machines {
		var knows *setup // what the machine had when its agent last used privateZone
		w.every(ctx, wg, outsidePause, func(r *rand.Rand) {
			w.mu.Lock()
			agent, usable, freezes, now := m.agent, !m.frozen, m.freezes, setup{m.disks, m.token}
			w.mu.Unlock()
			if agent == nil || !usable {
				return
			}
			private := r.IntN(2) == 0
			name := outsideName(r.IntN(20), map[bool]string{true: privateZone, false: "public.example."}[private])
			got := resolve(agent, name)
			w.count(&w.counts.Outside, fmt.Sprintf("private: %t, answer: %s", private, got))
			w.mu.Lock()
			undisturbed := m.freezes == freezes // a frozen machine loses the upstream's reply
			w.mu.Unlock()
			if w.running(m) != agent || ctx.Err() != nil || (!undisturbed && got == "SERVFAIL") {
				return
			}
			if private && (got == firstPrivateIP || got == secondPrivateIP) {
				knows = &now
			}
			if wrong := w.judgeOutside(private, got, now, knows); wrong != "" {
				text := fmt.Sprintf("%s: at %s %s answered %s with %s\n", wrong, model.Clock(w.now()), m, name, got)
				w.fail(Failure{G13, text + w.timeline(nil, w.now()-2*timelineLength, w.now())})
			}
		})
	}
}

// setup is what an agent's list of zones belongs to.
type setup struct {
	disks int
	token string
}

// judgeOutside returns what is wrong with an answer for a public or private name. known is the setup with which the agent has last
// used privateZone; optional.
func (w *world) judgeOutside(private bool, got string, now setup, known *setup) string {
	switch {
	case strings.Contains(got, forgedIP):
		return "a server was believed for a name outside its zone"
	case !private && got != recursorIP:
		return "a public name has no answer, although the recursor works"
	case !private || got != recursorIP:
	case !w.exempt(model.NoZoneList, known == nil || *known != now) && !w.exempt(model.NoDNSToken, now.token == ""):
		return "a private name has gone to the recursors"
	}
	return ""
}

// resolve returns the address in an agent's answer, after "CNAME" if there is one, or else the code.
func resolve(agent *Agent, name string) string {
	query, _ := new(dns.Msg).SetQuestion(name, dns.TypeA).Pack() // the name is valid
	var reply dns.Msg
	if err := reply.Unpack(agent.exchange(query)); err != nil || len(reply.Answer) == 0 {
		return dns.RcodeToString[reply.Rcode]
	}
	last := dns.Field(reply.Answer[len(reply.Answer)-1], 1)
	if _, err := netip.ParseAddr(last); err != nil || len(reply.Answer) > 1 {
		return "CNAME " + last
	}
	return last
}
