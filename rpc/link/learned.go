package link

import (
	"net"
	"slices"
)

// AnyHub is the key of Deps.Learned for the addresses of a hub whose name is not known.
const AnyHub = ""

// maxLearned is how many learned addresses of one hub are dialed.
const maxLearned = 8

// HubAddresses returns, for each hub with a responsive link, the addresses of the hub's live servers and the federation.link
// entries that lead to the hub. Deps.Learned should return these addresses after a restart.
func (s *Links) HubAddresses() map[string][]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string][]string{}
	for _, sv := range s.servers {
		if sv.Alive && sv.Address != "" && s.reaches(sv.Datacenter) {
			all[sv.Datacenter] = append(all[sv.Datacenter], sv.Address)
		}
	}
	for _, e := range s.entries {
		if i := slices.IndexFunc(e.addrs, s.leads); i >= 0 {
			hub := s.targets[e.addrs[i]].peer.Datacenter
			all[hub] = append(all[hub], e.text)
		}
	}
	return all
}

// reaches reports whether an outgoing link to a datacenter, which may be AnyHub, is up.
func (s *Links) reaches(hub string) bool {
	return slices.ContainsFunc(s.All(), func(l *Link) bool { return !l.Incoming && l.Up() && (hub == AnyHub || hub == l.Peer.Datacenter) })
}

func (s *Links) learned() map[string][]string {
	if s.deps.Learned == nil {
		return nil
	}
	return s.deps.Learned()
}

func (s *Links) isRevoked(sv Server) bool {
	return s.deps.IsRevoked != nil && s.deps.IsRevoked(sv)
}

// wantLearned adds the learned addresses of the hubs that have no link. Once a hub has a link, its other servers are discovered
// through gossip.
func (s *Links) wantLearned(want map[string]string) {
	for hub, addrs := range s.learned() {
		if s.reaches(hub) {
			continue
		}
		for _, addr := range addrs[:min(len(addrs), maxLearned)] {
			if !slices.Contains(s.cfg.Hubs, addr) { // an entry may have to be resolved first
				want[addr], _, _ = net.SplitHostPort(addr)
			}
		}
	}
}

// isFormer reports whether an entry used to lead to a hub that is now reached at other addresses and has no server at the
// entry's address. Such an entry is not a fault: it came from an invitation, and its server has since been replaced. The caller
// holds s.mu.
func (s *Links) isFormer(e *entry) bool {
	inUse := func(sv Server) bool { return slices.Contains(e.addrs, sv.Address) && !s.isRevoked(sv) }
	if slices.ContainsFunc(e.addrs, s.leads) || slices.ContainsFunc(s.servers, inUse) {
		return false
	}
	for hub, addrs := range s.learned() {
		if slices.Contains(addrs, e.text) && s.reaches(hub) {
			return true
		}
	}
	return false
}

// isFormerAddress reports whether addr belongs to an entry for which isFormer holds. The caller holds s.mu.
func (s *Links) isFormerAddress(addr string) bool {
	return slices.ContainsFunc(s.entries, func(e *entry) bool { return slices.Contains(e.addrs, addr) && s.isFormer(e) })
}
