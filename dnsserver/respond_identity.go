package dnsserver

import (
	"encoding/hex"

	"github.com/miekg/dns"
)

// identity returns the name that lets a client distinguish the agents behind a shared address, or "".
func (s *Server) identity(req *request) string {
	const maxText = 255 // of a TXT string
	cfg := &req.live.cfg
	if cfg.Chaos.Hostname != "" || len(cfg.SharedAddresses) == 0 || s.guards.public(req.from.addr) {
		return cfg.Chaos.Hostname
	}
	node := s.deps.Agent.Node
	return node[:min(len(node), maxText)]
}

// addNSID adds the agent's identity to r if the query asks for it (RFC 5001). It never displaces a record.
func (s *Server) addNSID(req *request, r *dns.Msg) {
	if len(req.live.cfg.SharedAddresses) == 0 || !req.hasOption(isNSID) {
		return
	}
	room, _ := s.room(req)
	if name := s.identity(req); name != "" && r.Len()+optionLen+len(name) <= room.Size {
		own := r.IsEdns0()
		own.Option = append(own.Option, &dns.EDNS0_NSID{Code: dns.EDNS0NSID, Nsid: hex.EncodeToString([]byte(name))})
	}
}

func isNSID(o dns.EDNS0) bool { return o.Option() == dns.EDNS0NSID }
