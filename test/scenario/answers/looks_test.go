package answers_test

import (
	"fmt"
	"strings"
	"time"

	"consul.internal/test/lab"
)

const (
	// saveTime is the time in which an agent writes a new answer to its disk.
	saveTime = time.Second
	// lossTime is an outage after which names are stale, and a remote datacenter is lost (R2).
	lossTime = 10 * time.Second
	// longOutage is an outage that gossip notices too.
	longOutage = time.Minute
)

// contains looks at whether the answer of each agent contains a text, with or without the stale mark.
func contains(s *lab.Sites, keys, name, text string) lab.Look {
	return s.Each(keys, func(n *lab.Node) error {
		if got := n.Ask(name); !strings.Contains(got, text) {
			return fmt.Errorf("it answers %q for %s, want %s", got, name, text)
		}
		return nil
	})
}

// lacks looks at whether the answer of each agent lacks a text.
func lacks(s *lab.Sites, keys, name, text string) lab.Look {
	return s.Each(keys, func(n *lab.Node) error {
		if got := n.Ask(name); strings.Contains(got, text) {
			return fmt.Errorf("it answers %q for %s, want no %s", got, name, text)
		}
		return nil
	})
}

// leaderless looks at whether the servers know no leader.
func leaderless(s *lab.Sites, keys string) lab.Look {
	return s.Each(keys, func(n *lab.Node) error {
		if id := n.Store.LeaderID(); id != "" {
			return fmt.Errorf("it has the leader %s, want none", id)
		}
		return nil
	})
}
