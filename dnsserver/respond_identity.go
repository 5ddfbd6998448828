package dnsserver

import (
	"encoding/hex"
	"slices"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
)

// identity returns the name by which a client can tell the agents behind a shared address apart, or "".
func (s *Server) identity(cfg *Config, from client) string {
	const maxText = 255 // of a TXT string
	if cfg.Chaos.Hostname != "" || len(cfg.SharedAddresses) == 0 || s.guards.public(from.addr) {
		return cfg.Chaos.Hostname
	}
	node := s.deps.Agent.Node
	return node[:min(len(node), maxText)]
}

// addNSID adds the agent's identity to r if the query asks for it (RFC 5001). It never displaces a record.
func (s *Server) addNSID(r *dns.Msg, opt *dns.OPT, from client) {
	cfg := &s.live.Load().cfg
	if opt == nil || len(cfg.SharedAddresses) == 0 || !slices.ContainsFunc(opt.Option, isNSID) {
		return
	}
	size := authdns.RoomTCP(r.Question[0].Qtype).Size
	if !from.tcp {
		size, _ = s.guards.sizeFor(&cfg.Guard, opt, from)
		size = authdns.RoomUDP(size, 0).Size
	}
	if name := s.identity(cfg, from); name != "" && r.Len()+optionLen+len(name) <= size {
		own := r.IsEdns0()
		own.Option = append(own.Option, &dns.EDNS0_NSID{Code: dns.EDNS0NSID, Nsid: hex.EncodeToString([]byte(name))})
	}
}

func isNSID(o dns.EDNS0) bool { return o.Option() == dns.EDNS0NSID }
