package wan

import (
	"strconv"
	"strings"
	"time"

	"consul.internal/gossip"
	"consul.internal/model/trust"
)

// TagEpoch is the tag in which an enrolled server announces its trust.Epoch, as a decimal number.
const TagEpoch = "epoch"

// isRevoked reports whether this server's ledger refuses a member. Without a name, only the member's epoch counts.
func (p *Pool) isRevoked(name string, tags map[string]string, status gossip.Status) bool {
	if p.deps.Ledger == nil {
		return false
	}
	s := trust.PoolServer{Datacenter: tags["dc"], Name: strings.TrimSuffix(name, "."+tags["dc"]), Alive: status == gossip.StatusAlive}
	if epoch, err := strconv.ParseInt(tags[TagEpoch], 10, 64); err == nil {
		s.Epoch = new(trust.Epoch(epoch))
	}
	l, _ := p.deps.Ledger()
	return l.Refuses(s)
}

// ledgerChanged returns a channel that is closed at the next change of the ledger.
func (p *Pool) ledgerChanged() (changed <-chan struct{}) {
	if p.deps.Ledger != nil {
		_, changed = p.deps.Ledger()
	}
	return changed
}

// siteRevocations returns trust.Ledger.SiteRevocations, or nil on a server that is not enrolled.
func (p *Pool) siteRevocations() map[string]time.Time {
	if p.deps.Ledger == nil {
		return nil
	}
	l, _ := p.deps.Ledger()
	return l.SiteRevocations()
}
