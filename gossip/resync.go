package gossip

// AskToSync tells the named member that its catalog entries were removed by someone else. It sends one packet and does not wait.
// If the packet is lost, the member's periodic synchronisation repairs the entries.
func (p *Pool) AskToSync(name string) {
	if at, known := p.filter.where(name); known && p.usable() == nil {
		p.prober.sendMessage(peer{name, at}, msgSync, probeMessage{From: p.cfg.Name})
	}
}
