package transfer

import (
	"iter"
	"maps"
	"net/netip"

	"go.uber.org/zap"

	"consul.internal/model/changefeed"
	"consul.internal/model/dnszone"
)

// history is this server's transfer state for one user-defined zone. It outlives the zone's deletion, and is guarded by Server.mu.
type history struct {
	zone *dnszone.Zone // the latest version; nil if the zone was deleted
	// reused is the highest ambiguous serial, or 0 if there is none. After a zone is recreated or restored, an old serial may stand
	// for different records. A secondary at or below this serial therefore gets a full transfer instead of an incremental one.
	reused uint32
	sent   uint32              // the serial number of the last transfer
	served map[netip.Addr]bool // the secondaries on the notify list that have transferred the zone from this server
	// checked is the latest version known to have no records that transfers omit.
	checked *dnszone.Zone
	warned  bool // the warning about records omitted from transfers has been logged
}

// reusedBy returns the value that h.reused must have once z replaces h.zone. Both h and z may be nil.
func (h *history) reusedBy(z *dnszone.Zone) uint32 {
	switch {
	case h == nil:
		return 0
	case h.zone != nil && z.Version(h.zone.Sum()) == nil && dnszone.Later(h.zone.Serial, h.reused):
		return h.zone.Serial
	}
	return h.reused
}

// noteZones updates s.histories with a batch's changes to user-defined zones. The caller holds s.mu.
func (s *Server) noteZones(b changefeed.Batch) {
	changed := map[string]*dnszone.Zone{}
	if b.Reset {
		for name := range s.histories {
			changed[name] = nil
		}
	}
	for _, c := range b.Changes {
		switch {
		case c.Document == nil || c.Document.Zone == nil:
		case c.Op == changefeed.DocumentSet:
			changed[c.Document.Zone.Name] = c.Document.Zone
		default:
			changed[c.Document.Zone.Name] = nil
		}
	}
	for name, z := range changed {
		h := s.histories[name]
		if h == nil {
			h = new(history)
			s.histories[name] = h
			if b.Reset && z != nil { // this server has not seen the zone's earlier versions
				h.reused = z.Serial
			}
		}
		if z.Sum() != h.zone.Sum() {
			s.noteZone(h, z)
		}
	}
	if len(s.histories) > 2*dnszone.MaxZones {
		maps.DeleteFunc(s.histories, func(_ string, h *history) bool { return h.zone == nil })
	}
}

// noteZone records z as the zone's latest version and queues its NOTIFY messages. A nil z means that the zone was deleted. The
// caller holds s.mu.
func (s *Server) noteZone(h *history, z *dnszone.Zone) {
	h.reused, h.zone = h.reusedBy(z), z
	if z == nil {
		h.checked, h.warned = nil, false
		return
	}
	if h.sent != 0 && !dnszone.Later(h.sent, h.reused) && !dnszone.Later(z.Serial, h.sent) {
		s.deps.Logger.Warn("a DNS zone was created again or restored, and its serial number is not above that of a secondary, "+
			"which therefore keeps its old copy; set the zone's SOA record with a higher number, or force a transfer at the secondary",
			zap.String("zone", dnszone.Display(z.Name)), zap.Uint32("serial", z.Serial), zap.Uint32("secondary_has", h.sent))
		h.sent = 0
	}
	s.announce(z)
}

// noteTransfer records that z is being transferred to a secondary. If the transfer omits records, it logs a warning once per zone.
func (s *Server) noteTransfer(z *dnszone.Zone, to netip.Addr) {
	s.mu.Lock()
	h := s.histories[z.Name]
	if h == nil { // Apply has not yet received the zone's first batch
		h = new(history)
		s.histories[z.Name] = h
	}
	served := map[netip.Addr]bool{}
	for _, at := range notifyList(z) {
		if a := plain(at.Addr()); a == plain(to) || h.served[a] {
			served[a] = true
		}
	}
	checked, warned, domain := h.checked, h.warned, s.domain
	h.sent, h.served = z.Serial, served
	s.mu.Unlock()
	if warned {
		return
	}
	n, first := dnszone.Withheld(changedSets(checked, z), domain)
	s.mu.Lock()
	warned, h.checked = h.warned, z
	if n > 0 {
		h.warned, h.checked = true, nil
	}
	s.mu.Unlock()
	if n > 0 && !warned {
		s.warnOfWithheld(z.Name, n, first)
	}
}

// changedSets iterates over the record sets of z that were added or changed since old. Either zone may be nil.
func changedSets(old, z *dnszone.Zone) iter.Seq[*dnszone.Set] {
	return func(yield func(*dnszone.Set) bool) {
		more := true
		z.Changes(old, func(_, now *dnszone.Set) { more = more && (now == nil || yield(now)) })
	}
}

func (s *Server) warnOfWithheld(apex string, n int, first *dnszone.Set) {
	s.deps.Logger.Warn("secondaries do not get ALIAS records, records of one datacenter and a wildcard for the agent's whole domain, "+
		"so they answer differently; ask an agent for these names",
		zap.String("zone", dnszone.Display(apex)), zap.Stringer("first", first.Key()), zap.Int("left_out", n))
}

func plain(a netip.Addr) netip.Addr { return a.Unmap().WithZone("") }
