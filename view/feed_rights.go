package view

// ZoneSubscribers returns the ACL filters of the agents that subscribe to the list of DNS zones, keyed by node name.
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

// SubscriberTokens returns the secrets with which the agents subscribe to the list of DNS zones, keyed by node name.
func (f *Feed) SubscriberTokens() map[string]string {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := map[string]string{}
	for sub := range f.subscriptions[ZonesSubject()] {
		if node := sub.session.node; node != "" {
			all[node] = sub.secret
		}
	}
	return all
}

// RefusedAgents returns the node names of the subscribers whose token was not valid when it was last checked.
func (f *Feed) RefusedAgents() (nodes []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for s := range f.sessions {
		if s.tokenRefused && s.node != "" {
			nodes = append(nodes, s.node)
		}
	}
	return nodes
}

func (s *feedSession) Renew(from, to string) {
	s.feed.mu.Lock()
	defer s.feed.mu.Unlock()
	for _, sub := range s.subscriptions {
		sub.renew(from, to)
	}
}
