package store

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	autopilot "github.com/hashicorp/raft-autopilot"

	"consul.internal/model/catalog"
	"consul.internal/store/fsm"
	"consul.internal/store/state"
)

// This file remembers the failed servers that the cluster has removed by itself.
//
// A server that autopilot has removed may only be cut off, and still answer DNS, so waits and reports on lookups expect it. A voter that
// was dropped after reconnect_timeout leaves the cluster smaller than the operator has made it, so "consul status" reports it.

// maxRemoved limits the records. Further ones displace the oldest.
const maxRemoved = 256

// Removed returns the failed servers that were removed without an operator. The caller must not modify the result.
func (m Members) Removed() []state.RemovedServer {
	if r := m.s.state.Cluster().Removed; r != nil {
		return r.Servers
	}
	return nil
}

// IsRemoved reports whether Removed has a name.
func (m Members) IsRemoved(name string) bool {
	return slices.ContainsFunc(m.Removed(), namedServer(name))
}

// Dismiss deletes a name from Removed, because an operator has removed that server.
func (m Members) Dismiss(ctx context.Context, name string) error {
	if !m.IsRemoved(name) {
		return nil
	}
	return m.editRemoved(ctx, namedServer(name))
}

// NoteExpired adds a voter to Removed that is about to be dropped after reconnect_timeout. It ignores other nodes.
func (m Members) NoteExpired(ctx context.Context, id, name string) error {
	n, err := m.s.running()
	if err != nil {
		return err
	}
	voters := votersOf(n.servers())
	if !slices.ContainsFunc(voters, func(sv raft.Server) bool { return string(sv.ID) == id }) {
		return nil
	}
	return m.noteRemoved(ctx, state.RemovedServer{Name: name, ID: id, Voters: len(voters)})
}

// noteFailed adds a server to Removed that autopilot is about to remove. It ignores a server that has left.
func (m Members) noteFailed(ctx context.Context, sv *autopilot.Server) error {
	hasFailed := func(c Candidate) bool { return c.ID == string(sv.ID) && c.Status == string(autopilot.NodeFailed) }
	if !slices.ContainsFunc(m.s.deps.Pool(), hasFailed) {
		return nil
	}
	until := time.Now().Add(m.s.cfg.ReconnectTimeout).Unix()
	return m.noteRemoved(ctx, state.RemovedServer{Name: sv.Name, ID: string(sv.ID), Until: until})
}

func (m Members) noteRemoved(ctx context.Context, r state.RemovedServer) error {
	return m.editRemoved(ctx, namedServer(r.Name), r)
}

// tidyRemoved deletes the records of servers that have returned, were replaced or have timed out. health is autopilot's state.
func (m Members) tidyRemoved(health *autopilot.State) {
	isOver := func(r state.RemovedServer) bool {
		voters := 0
		for id, sv := range health.Servers {
			isSame := string(id) == r.ID || catalog.EqualFold(sv.Server.Name, r.Name)
			if isSame && sv.Health.Healthy {
				return true
			}
			if !isSame && sv.HasVotingRights() {
				voters++
			}
		}
		return !r.MayRun() && voters >= r.Voters
	}
	if !slices.ContainsFunc(m.Removed(), isOver) {
		return
	}
	m.s.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(m.s.ctx, autopilotUpdate)
		defer cancel()
		_ = m.editRemoved(ctx, isOver) // autopilot's next update tries again
	})
}

// editRemoved deletes and adds records. It works only on the leader.
func (m Members) editRemoved(ctx context.Context, drop func(state.RemovedServer) bool, add ...state.RemovedServer) error {
	select {
	case m.s.editingRemoved <- struct{}{}:
		defer func() { <-m.s.editingRemoved }()
	case <-ctx.Done():
		return m.s.classify(ctx.Err())
	}
	all := append(slices.DeleteFunc(slices.Clone(m.Removed()), drop), add...)
	removed := &state.RemovedServers{Servers: all[max(0, len(all)-maxRemoved):]}
	_, _, err := m.s.apply(ctx, fsm.TypeCluster, fsm.InitCluster{Removed: removed})
	return err
}

func namedServer(name string) func(state.RemovedServer) bool {
	return func(r state.RemovedServer) bool { return catalog.EqualFold(r.Name, name) }
}
