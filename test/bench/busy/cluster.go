//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
)

// A side says which of the two binaries a cluster measures.
type side string

const (
	current side = "current"
	former  side = "former"
)

// A cluster is the agents of one side in one setting.
type cluster struct {
	bench     *bench
	plan      plan
	side      side
	binary    string
	transport *http.Transport // for the calls that are no part of a load

	agents  []*agent
	servers []*agent // those of dc1
	leader  *agent
	client  *agent // nil while costs are measured
	remote  *agent // the server of dc2, if a load needs it

	firstQueries int    // how many first-time names the prober has used
	snapshot     []byte // what the load "restore" restores
}

func (b *bench) newCluster(p plan, s side) *cluster {
	c := &cluster{bench: b, plan: p, side: s, binary: b.current, transport: newTransport(b.roots)}
	if s == former {
		c.binary = b.former
	}
	return c
}

func (c *cluster) dir() string { return filepath.Join(c.bench.workDir, c.plan.name+"-"+string(c.side)) }

func (c *cluster) stop() {
	c.transport.CloseIdleConnections()
	for _, a := range c.agents {
		a.kill()
	}
	_ = os.RemoveAll(c.dir()) // The work folder is removed later anyway.
}

// token returns the secret if the cluster has ACLs.
func (c *cluster) token(secret string) string {
	if c.plan.secured {
		return secret
	}
	return ""
}

// admin returns the endpoint for preparing and inspecting an agent.
func (c *cluster) admin(a *agent) endpoint {
	return endpoint{transport: c.transport, base: a.url("http", httpPort), token: c.token(managementToken), uncompressed: true}
}

// administer sends a request that must succeed. It retries, because a load may have caused an election.
func (c *cluster) administer(r request) (body []byte, err error) {
	err = retry(patience, func(ctx context.Context) error {
		body, err = c.admin(c.leader).read(ctx, r)
		return err
	})
	return body, err
}

func (c *cluster) transact(ops []operation) error {
	for some := range slices.Chunk(ops, perTransaction) {
		if _, err := c.administer(transaction(some...)); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) findLeader(ctx context.Context) error {
	leader, err := decode[netip.AddrPort](ctx, c.admin(c.servers[0]), "/v1/status/leader")
	if err != nil {
		return err
	}
	i := slices.IndexFunc(c.servers, func(a *agent) bool { return a.ip == leader.Addr() })
	if i < 0 {
		return errors.New("the servers have no leader")
	}
	c.leader = c.servers[i]
	return nil
}

// asked returns the agents that get DNS queries.
func (c *cluster) asked() []*agent {
	if c.client == nil {
		return []*agent{c.leader}
	}
	return []*agent{c.leader, c.client}
}

// awaitReady waits until there is a leader, all agents are alive in the catalog, and the known names have their right answers.
func (c *cluster) awaitReady() error {
	return retry(patience, func(ctx context.Context) error {
		if err := c.findLeader(ctx); err != nil {
			return err
		}
		s, err := c.standing(ctx)
		if err != nil {
			return err
		}
		for name, check := range s.serfHealth {
			if check.Status != "passing" {
				return fmt.Errorf("%s is not alive in the catalog", name)
			}
		}
		for _, a := range c.asked() {
			if err := askKnownNames(a.dns(), nil); err != nil {
				return err
			}
		}
		return nil
	})
}
