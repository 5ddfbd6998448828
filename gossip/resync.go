package gossip

// AskToSync tells the named member that somebody else has removed its entries from the catalog. It sends one packet and does not
// wait. If that is lost, or the member runs release 0.3.0, the member's periodic synchronisation repairs the entries.
func (p *Pool) AskToSync(name string) {
	if at, known := p.filter.where(name); known && p.usable() == nil {
		p.prober.sendMessage(peer{name, at}, msgSync, probeMessage{From: p.cfg.Name})
	}
}
