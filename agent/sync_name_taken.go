package agent

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

const (
	// nameRetryMax is the maximum backoff between attempts to claim a node name that is in use. It is short, because after a
	// reinstallation or a swap of names, the name becomes free within seconds.
	nameRetryMax = 2 * time.Second
	// nameLogPause is the minimum interval between warnings that the node name is in use.
	nameLogPause = time.Minute

	nameTakenMessage = "Another node has this agent's name in the catalog, so this agent's services and checks are not registered; " +
		"retrying. Choose another node_name, or stop the other agent"
)

// errNameTaken means that the catalog has this agent's name with another node ID.
var errNameTaken = errors.New("the node name is taken")

// NameTaken reports whether the servers last refused this agent because another node has its name.
func (l *Local) NameTaken() bool { return l.syncer.nameTaken.Load() }

// isOtherNode reports whether n, the catalog entry with this agent's node name, has another agent's node ID. n may be nil.
func (s *Syncer) isOtherNode(n *catalog.Node) bool {
	return n != nil && n.ID != "" && !strings.EqualFold(n.ID, s.cfg.NodeID)
}

// claimName asks the servers to replace holder, a catalog node with this agent's name, by this agent's node. The servers refuse
// while holder is alive. If the agent's token lacks node:write, the call fails, and the leader replaces the node once this agent
// has joined the LAN pool.
func (s *Syncer) claimName(ctx context.Context, holder *catalog.Node) error {
	s.state.mu.RLock()
	j := &job{node: s.state.node}
	s.state.mu.RUnlock()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := rpc.Call(ctx, s.deps.Caller, rpc.CatalogRegister, s.change(j).Register)
	switch {
	case err == nil:
		s.log(nil, j)
	case errors.Is(err, fault.Conflict), errors.Is(err, fault.Denied):
		// Do not wrap err: after a fault.Denied error, sync would go on to send the changes.
		return fmt.Errorf("%w by the node %s (%s): %s", errNameTaken, holder.ID, holder.Address, err.Error())
	}
	return err
}

// noteName records the result of a synchronisation, and reports whether it failed because the name is taken.
func (s *Syncer) noteName(err error) bool {
	if !errors.Is(err, errNameTaken) {
		if err == nil || errors.Is(err, fault.Denied) {
			s.nameTaken.Store(false)
		}
		return false
	}
	s.comparisons.ownsName = false
	if !s.nameTaken.Swap(true) || time.Since(s.nameLogged) >= nameLogPause {
		s.nameLogged = time.Now()
		s.deps.Logger.Warn(nameTakenMessage, zap.String("node", s.cfg.NodeName), zap.Error(err))
	}
	return true
}
