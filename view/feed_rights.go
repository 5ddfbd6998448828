package view

// ZoneSubscribers returns the filters of the agents that follow the list of DNS zones, by the name of their node.
func (f *Feed) ZoneSubscribers() map[string]Filter {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := map[string]Filter{}
	for sub := range f.subscriptions[ZonesSubject()] {
		if node := sub.session.node; node != "" {
			all[node] = sub.filter
		}
	}
	return all
}
