package identity

import (
	"crypto/x509"
	"time"

	"consul.internal/model/trust"
	"consul.internal/rpc/enroll"
)

// This file notices servers whose disks were put back. Package trust has the rules.
//
// Old keys or an old root prove that only on a server with a leader. Any other server may merely have been off, and catches up when
// its peers return.

// rootDue is how long a server may lack a root that one of its client agents has, before the status reports that.
const rootDue = 30 * time.Second

// laterRoot is the evidence that the root with the ID replaced has a successor.
type laterRoot struct {
	replaced, machine string
	since             time.Time
}

// keyReport returns what a client agent tells a server about its keys. It tells nothing while a server is alive in its pool, so that
// one old disk cannot draw the agents away from the intact servers.
func (k *Keeper) keyReport(s *State) trust.KeyReport {
	if len(k.deps.LivePorts()) > 0 {
		return trust.KeyReport{}
	}
	return s.Ledger.LAN.Report()
}

// checkReport returns a client agent's report if the leader must see it, and otherwise the zero report. New keys are useless while
// the agent has a later root, because it takes no keys from a server that is behind.
func (k *Keeper) checkReport(s *State, peer *trust.Machine, chain []*x509.Certificate, r trust.KeyReport) trust.KeyReport {
	if !r.IsAheadOf(s.Ledger.LAN, s.LAN) {
		return trust.KeyReport{}
	}
	if !s.Ledger.IsAhead(chain) {
		return r
	}
	old, root := k.laterRoot.Load(), s.Ledger.RootID()
	if k.deps.HasLeader() && (old == nil || old.replaced != root) {
		k.laterRoot.Store(&laterRoot{root, peer.Name, time.Now()})
	}
	return trust.KeyReport{}
}

// noteAge remembers whether the last server that has answered this client agent had a leader, and yet an older root or older keys
// than the agent.
func (k *Keeper) noteAge(peer *source, answer *enroll.Answer) {
	s := k.State()
	older := s.Ledger.LAN.Report().IsAheadOf(answer.Ledger.LAN, s.Ledger.LAN.Exposures) || peer.isBehind(s.Identity)
	if older && !answer.Leaderless {
		k.olderServer.Store(&peer.Name)
	} else {
		k.olderServer.Store(nil)
	}
}

// describeRollback adds the signs of a disk that was put back to the status.
func (k *Keeper) describeRollback(s *State, out *trust.Status) {
	if s.Ledger.Rollback.IsOpen() {
		out.Rollback = s.Ledger.Rollback
	}
	if later := k.laterRoot.Load(); later != nil && later.replaced == out.Root && time.Since(later.since) >= rootDue {
		out.LaterRootAt = later.machine
	}
	if server := k.olderServer.Load(); server != nil && len(k.deps.LivePorts()) == 0 {
		out.OlderServer = *server
	}
	// A server with a leader is in good standing, so the server that refuses it has gone its own way.
	if refusing := k.refusing.Load(); refusing != nil && s.Self.Server && k.deps.HasLeader() {
		for _, m := range *refusing {
			if !s.Ledger.IsRevoked(m) {
				out.RefusingServers = append(out.RefusingServers, m.Name)
			}
		}
	}
}
