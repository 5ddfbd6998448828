//go:build linux

package main

import "context"

// A standing is what a load must leave unchanged: the raft term, and the health of the real agents.
type standing struct {
	term       int
	serfHealth map[string]healthCheck // by node; the zero value if the catalog lacks the check
}

type healthCheck struct {
	CheckID, Status string
	ModifyIndex     uint64
}

func (c *cluster) standing(ctx context.Context) (standing, error) {
	type agentSelf struct {
		Stats struct {
			Raft struct {
				Term int `json:",string"`
			}
		}
	}
	s := standing{serfHealth: map[string]healthCheck{}}
	for _, a := range c.agents {
		if a == c.remote {
			continue
		}
		checks, err := decode[[]healthCheck](ctx, c.admin(c.leader), "/v1/health/node/"+a.name)
		if err != nil {
			return s, err
		}
		s.serfHealth[a.name] = healthCheck{}
		for _, check := range checks {
			if check.CheckID == "serfHealth" {
				s.serfHealth[a.name] = check
			}
		}
	}
	self, err := decode[agentSelf](ctx, c.admin(c.leader), "/v1/agent/self")
	s.term = self.Stats.Raft.Term
	return s, err
}

func (c *cluster) awaitStanding() (s standing, err error) {
	err = retry(patience, func(ctx context.Context) error {
		s, err = c.standing(ctx)
		return err
	})
	return s, err
}

// vanishedSince counts the agents whose check has changed. The index also reveals an agent that has failed and returned.
func (s standing) vanishedSince(before standing) (count int) {
	for name, check := range before.serfHealth {
		if s.serfHealth[name] != check {
			count++
		}
	}
	return count
}
