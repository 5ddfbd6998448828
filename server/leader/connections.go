package leader

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

const (
	// connectionsEvery is the pause between two rounds of calls to the servers.
	connectionsEvery = 5 * time.Second
	// connectionsTimeout bounds one round of calls to the servers.
	connectionsTimeout = 2 * time.Second
	// An agent is reported after being disconnected for connectWait plus connectPerMember times the pool size. That is twice the
	// period over which agents spread their reconnects after an outage.
	connectWait, connectPerMember = 15 * time.Second, 2 * movePerNode
	// maxBlindRounds is how many consecutive rounds may lack a server's reply before the list of disconnected agents is cleared.
	maxBlindRounds = 3
	// An agent that has been disconnected for less than departureWindow may have restarted in another datacenter. Each round has up
	// to departureChecks of them checked, because a check fetches a list of members and a firewall may cut off thousands.
	departureWindow, departureChecks = time.Minute, 4
)

// Connections finds the client agents that are alive in the gossip pool but not connected to any server. Each round of polling
// costs one call per server. It then asks those agents which of their services have failed; see marks.go.
type Connections struct {
	// Caller performs operations on this server.
	Caller rpc.Caller
	// Members returns all members of the pool.
	Members func() []Member
	// Servers returns the live servers, this one included, by node ID.
	Servers func() map[string]rpc.Caller
	// CheckDeparture is Reconciler.CheckDeparture. An agent that has lost its data directory never calls on its former pool.
	CheckDeparture func(name string)
	// AskHealth asks a member over gossip, and returns a value for each service; see gossip.Pool.AskHealth.
	AskHealth func(ctx context.Context, m Member, services []catalog.ServiceHash) []catalog.LocalHealth
	Log       *zap.Logger

	found atomic.Pointer[[]rpc.DisconnectedAgent]
}

// Disconnected returns the agents that are not connected to any server, sorted by name. It returns nil while Run is not running.
// The result must not be modified.
func (c *Connections) Disconnected() []rpc.DisconnectedAgent {
	if found := c.found.Load(); found != nil {
		return *found
	}
	return nil
}

// Run looks for disconnected agents until ctx is done. A new leader restarts all timers, so that agents have time to reconnect.
func (c *Connections) Run(ctx context.Context) {
	defer c.found.Store(nil)
	var wg sync.WaitGroup
	defer wg.Wait()
	rounds := make(chan struct{}, 1)
	wg.Go(func() { c.keepMarks(ctx, rounds) })
	var missing map[string]time.Time // when each agent was first found disconnected, by name
	for blind := 0; sleep.For(ctx, connectionsEvery); notify.Signal(rounds) {
		members := c.Members()
		clients := slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return m.Server != nil || m.Status != Alive || m.Unsupported })
		unseen, complete := c.unseen(ctx, clients)
		if complete {
			blind = 0
		} else if blind++; blind < maxBlindRounds {
			continue
		} else {
			// Report no agents: they may be connected to the server that did not reply.
			unseen = nil
		}
		before := missing
		missing = make(map[string]time.Time, len(unseen))
		var found []rpc.DisconnectedAgent
		for _, m := range unseen {
			since, ok := before[m.Name]
			if !ok {
				since = time.Now()
			}
			missing[m.Name] = since
			if time.Since(since) >= connectWait+time.Duration(len(members))*connectPerMember && c.isPassing(ctx, m) {
				found = append(found, rpc.DisconnectedAgent{Node: m.Name, Address: m.Address})
			}
		}
		c.publish(found)
		c.checkDepartures(missing)
	}
}

// checkDepartures has some of the recently disconnected agents checked. missing says since when each is disconnected.
func (c *Connections) checkDepartures(missing map[string]time.Time) {
	room := departureChecks
	for name, since := range missing { // in random order
		if room > 0 && time.Since(since) < departureWindow {
			c.CheckDeparture(name)
			room--
		}
	}
}

// unseen returns the client agents that no server lists as connected, and whether all servers replied.
func (c *Connections) unseen(ctx context.Context, clients []Member) ([]Member, bool) {
	if len(clients) == 0 {
		return nil, true
	}
	ctx, cancel := context.WithTimeout(ctx, connectionsTimeout)
	defer cancel()
	var (
		wg     sync.WaitGroup
		mu     sync.Mutex
		seen   = make(map[string]bool, len(clients))
		failed bool
	)
	for _, server := range c.Servers() {
		wg.Go(func() {
			out, err := rpc.Call(ctx, server, rpc.PoolConnected, &rpc.ConnectedRequest{})
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed = true
				return
			}
			for _, name := range out.Nodes {
				seen[name] = true
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(clients, func(m Member) bool { return seen[catalog.Fold(m.Name)] }), !failed
}

// isPassing reports whether a member's serfHealth check is passing. The leader detects a dead agent long before gossip does.
func (c *Connections) isPassing(ctx context.Context, m Member) bool {
	out, err := rpc.Call(ctx, c.Caller, rpc.HealthNode, &rpc.NodeRequest{ReadOptions: local(), Node: m.Name})
	return err == nil && slices.ContainsFunc(out.Checks, func(check *catalog.Check) bool {
		return check.CheckID == catalog.SerfHealth && check.Status == catalog.Passing
	})
}

// publish replaces the result of Disconnected. It logs only the first newly disconnected agent, because a firewall may cut off
// thousands.
func (c *Connections) publish(found []rpc.DisconnectedAgent) {
	byName := func(a, b rpc.DisconnectedAgent) int { return strings.Compare(a.Node, b.Node) }
	slices.SortFunc(found, byName)
	before := c.Disconnected()
	c.found.Store(&found)
	for _, a := range found {
		if _, known := slices.BinarySearchFunc(before, a, byName); !known {
			c.Log.Warn("a live agent is connected to no server, so it cannot register services or follow the catalog. "+
				"Allow TCP from it to the servers' port, and check its certificate; \"consul doctor\" lists all such agents",
				zap.String("member", a.Node), zap.String("address", a.Address), zap.Int("agents", len(found)))
			return
		}
	}
}
