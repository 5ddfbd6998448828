package leader

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// An agent that gossips but reaches no server cannot write its check results, so its dead instances would stay in DNS. The leader
// therefore asks such an agent over gossip about each of its services in the catalog, and about its node as a whole.
//
// A service that has failed, is in maintenance or is gone gets a mark: a critical check of the type markType. The leader deletes the mark
// when the agent reports the service as healthy. Silence, and a check that has not run yet, change nothing in either direction.
//
// The mark is a check of its own, and the leader never writes the agent's checks. So it cannot overwrite a result that the agent
// sends at the same time, no session depends on a mark, and a service needs no check to get one. The catalog is the only record, so a
// new leader goes on where the last one stopped. An agent that reconnects writes its results first, and then deletes the marks like any
// check that it does not have.
//
// For example, web fails behind a firewall. The catalog keeps its check as passing, and gains the critical check "_disconnected:web".

const (
	markType = "disconnected"
	// markID is the ID of a node's mark. That of a service has a colon and the service's ID after it.
	markID = "_disconnected"
	// askPause is the time between the questions to two agents, because a firewall may cut off thousands.
	askPause = 5 * time.Millisecond
	// maxMarks is how many marks go into one entry of the raft log.
	maxMarks = 128
)

// keepMarks updates the marks after each signal on rounds, until ctx is done.
func (c *Connections) keepMarks(ctx context.Context, rounds <-chan struct{}) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-rounds:
			c.askAgents(ctx)
		}
	}
}

// askAgents asks the agents that are disconnected or have marks. The latter may be missing from Disconnected after an election, or
// while a server does not reply.
func (c *Connections) askAgents(ctx context.Context) {
	marked, disconnected := c.markedNodes(ctx), map[string]bool{}
	for _, a := range c.Disconnected() {
		disconnected[a.Node] = true
	}
	if len(marked) == 0 && len(disconnected) == 0 {
		return
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, m := range c.Members() {
		if m.Status != Alive || !m.ReportsHealth || !(disconnected[m.Name] || marked[catalog.Fold(m.Name)]) {
			continue
		}
		wg.Go(func() {
			err := c.updateMarks(ctx, m, disconnected[m.Name])
			overtaken := fault.Of(err) == fault.Conflict || fault.Of(err) == fault.Invalid // the node or the service has been removed
			if err != nil && !overtaken && ctx.Err() == nil {
				c.Log.Warn("could not record the health that a disconnected agent reports; retrying", zap.String("member", m.Name), zap.Error(err))
			}
		})
		if !sleep.For(ctx, askPause) {
			return
		}
	}
}

// markedNodes returns the folded names of the nodes that have a mark.
func (c *Connections) markedNodes(ctx context.Context) map[string]bool {
	out, err := rpc.Call(ctx, c.Caller, rpc.HealthState, &rpc.StateRequest{ReadOptions: local(), State: catalog.Critical})
	if err != nil {
		return nil // the next round reads again
	}
	nodes := map[string]bool{}
	for _, check := range out.Checks {
		if check.Type == markType {
			nodes[catalog.Fold(check.Node)] = true
		}
	}
	return nodes
}

// updateMarks asks one agent, and deletes the marks of its healthy services. It adds marks only if the agent is disconnected.
func (c *Connections) updateMarks(ctx context.Context, m Member, disconnected bool) error {
	read := &rpc.NodeRequest{ReadOptions: local(), Node: m.Name}
	node, err := rpc.Call(ctx, c.Caller, rpc.CatalogNode, read)
	if err != nil || node.Node == nil || node.Node.ID != m.ID {
		return err
	}
	checks, err := rpc.Call(ctx, c.Caller, rpc.HealthNode, read)
	if err != nil {
		return err
	}
	marks := map[string]*catalog.Check{} // by service ID
	for _, check := range checks.Checks {
		if check.Type == markType {
			marks[check.ServiceID] = check
		}
	}
	ids := slices.Sorted(maps.Keys(marks))
	if disconnected {
		ids = append(ids, markable(node.Services, checks.Checks)...)
	}
	byID := map[string]catalog.ServiceHash{"": catalog.NodeHash}
	for _, s := range node.Services {
		byID[catalog.Fold(s.ID)] = catalog.HashService(s)
	}
	ids = slices.DeleteFunc(ids, func(id string) bool { return id != "" && byID[catalog.Fold(id)] == catalog.NodeHash }) // just removed
	hashes := make([]catalog.ServiceHash, len(ids))
	for i, id := range ids {
		hashes[i] = byID[catalog.Fold(id)]
	}
	var added, ended []*catalog.Check
	for i, health := range c.AskHealth(ctx, m, hashes) {
		switch mark := marks[ids[i]]; {
		case mark == nil && health.IsOut():
			added = append(added, newMark(node.Node.Name, ids[i], health))
		case mark != nil && health == catalog.LocalHealthy:
			ended = append(ended, mark)
		}
	}
	// New marks come first, so that an instance stays out when the node's mark gives way to its own.
	if err := c.addMarks(ctx, node.Node, added); err != nil {
		return err
	}
	return c.deleteMarks(ctx, node.Node, ended)
}

// markable returns the IDs of a node's services that its agent manages and that have no critical check. The empty ID stands for the
// node, on the same conditions. A node without services, such as that of a revoked machine, has nothing to mark.
func markable(services []*catalog.Service, checks []*catalog.Check) (ids []string) {
	critical := map[string]bool{}
	for _, check := range checks {
		critical[catalog.Fold(check.ServiceID)] = critical[catalog.Fold(check.ServiceID)] || check.Status == catalog.Critical
	}
	for _, s := range services {
		if !critical[catalog.Fold(s.ID)] && s.ID != catalog.ServiceConsul && !s.Followed() {
			ids = append(ids, s.ID)
		}
	}
	if len(services) > 0 && !critical[""] {
		ids = append(ids, "")
	}
	return ids
}

func newMark(node, serviceID string, health catalog.LocalHealth) *catalog.Check {
	id, cause := markID, "a check has failed"
	if serviceID != "" {
		id += ":" + serviceID
	}
	switch health {
	case catalog.LocalMaintenance:
		cause = "maintenance has begun"
	case catalog.LocalGone:
		cause = "the service is deregistered or has moved"
	}
	return &catalog.Check{
		Node: node, CheckID: id, ServiceID: serviceID, Name: "Report of a disconnected agent", Type: markType, Status: catalog.Critical,
		Output: "The agent reaches no server, and has reported over gossip that " + cause,
		Notes:  `Run "consul status" on that machine.`,
	}
}

func (c *Connections) addMarks(ctx context.Context, node *catalog.Node, marks []*catalog.Check) error {
	for part := range slices.Chunk(marks, maxMarks) {
		reg := catalog.Registration{Node: node, SkipNodeUpdate: true, If: node.Unchanged(), Checks: part}
		if _, err := rpc.Call(ctx, c.Caller, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: reg}); err != nil {
			return err
		}
		c.Log.Info("a disconnected agent reports failed or removed services, marking them critical",
			zap.String("member", node.Name), zap.String("check", part[0].CheckID), zap.Int("checks", len(part)))
	}
	return nil
}

func (c *Connections) deleteMarks(ctx context.Context, node *catalog.Node, marks []*catalog.Check) error {
	for _, mark := range marks {
		in := &rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: node.Name, CheckID: mark.CheckID, If: node.Unchanged()}}
		if _, err := rpc.Call(ctx, c.Caller, rpc.CatalogDeregister, in); err != nil {
			return err
		}
		c.Log.Info("a disconnected agent reports a recovery, deleting its mark", zap.String("member", node.Name), zap.String("check", mark.CheckID))
	}
	return nil
}
