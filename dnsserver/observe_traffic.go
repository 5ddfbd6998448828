package dnsserver

import (
	"time"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/observe"
	"consul.internal/dnsserver/udp"
)

// sample returns a snapshot of the reply counters for the traffic history. Queries update these counters anyway, so the history
// adds no per-query cost.
func (s *Server) sample() observe.Sample {
	out := observe.Sample{At: time.Now()}
	out.Overload = observe.Overload{
		Late: s.count.late.Load(), QueueDropped: s.count.dropped.Load(),
		SocketDropped: s.sumOfSockets((*udp.Socket).Drops), Unsent: s.sumOfSockets((*udp.Socket).Unsent),
	}
	out.Stale = s.count.stale.Load()
	for code := range s.count.rcodes {
		n := s.count.rcodes[code].Load()
		out.Replies += n
		switch code {
		case dns.RcodeSuccess:
		case dns.RcodeNameError:
			out.Missing += n
		default:
			out.Failed += n
		}
	}
	return out
}

// keepHistory adds a sample to the traffic history every observe.Step, until the server is closed.
func (s *Server) keepHistory() {
	tick := time.NewTicker(observe.Step)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			s.history.Add(s.sample())
		case <-s.ctx.Done():
			return
		}
	}
}

// Traffic returns the server's counters over the last hour.
func (d Direct) Traffic() observe.Traffic { return d.s.history.Traffic(d.s.sample) }
