package ui

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"consul.internal/httpapi/situation"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

type serversData struct {
	Leader                                   string
	State                                    *rpc.AutopilotStateReply
	Servers                                  []rpc.AutopilotServer
	Config                                   *catalog.Autopilot
	Raft                                     *rpc.RaftConfigurationReply
	StateProblem, RaftProblem, ConfigProblem *problem
	Voters                                   int
	Dead                                     []string // the voters that are down
}

// Quorum returns the number of votes needed to elect a leader.
func (d *serversData) Quorum() int { return d.Voters/2 + 1 }

// LeaderName returns the name of the leader, or "" if the token may not read it.
func (d *serversData) LeaderName() string {
	if d.RaftProblem == nil {
		for _, s := range d.Raft.Servers {
			if s.Address == d.Leader {
				return s.Node
			}
		}
	}
	return ""
}

// servers loads the state of raft and autopilot. It shows the parts that the token may
// read.
func servers(c *call, pg *page) error {
	pg.Title, pg.interval = "Servers", serversInterval
	d := &serversData{}
	pg.Data = d
	ctx := c.r.Context()
	opts := rpc.ReadOptions{Target: c.target(), Consistency: rpc.Stale}
	leader, err := rpc.Call(ctx, c.Caller, rpc.StatusLeader, &rpc.StatusRequest{Target: c.target()})
	if err != nil {
		return err
	}
	d.Leader = leader.Leader
	pg.Leaderless = d.Leader == ""
	var refused error
	if d.Raft, refused = rpc.Call(ctx, c.Caller, rpc.RaftConfiguration, &rpc.RaftConfigurationRequest{ReadOptions: opts}); refused != nil {
		d.RaftProblem, _ = problemOf(refused)
	} else {
		d.Voters, d.Dead = situation.VotersOf(d.Raft, nil)
	}
	if d.Leader != "" { // only a leader has autopilot's state
		short, cancel := rpc.WithTimeout(ctx, probeTimeout)
		defer cancel()
		if d.State, err = rpc.Call(short, c.Caller, rpc.AutopilotState, &rpc.AutopilotRequest{ReadOptions: c.current()}); err != nil {
			d.StateProblem, _ = problemOf(err)
		} else {
			d.Servers = slices.Collect(maps.Values(d.State.Servers))
		}
	}
	slices.SortFunc(d.Servers, func(a, b rpc.AutopilotServer) int {
		return cmp.Or(boolFirst(a.Leader, b.Leader), boolFirst(a.Voter, b.Voter), cmp.Compare(a.Name, b.Name))
	})
	for i := range d.Servers {
		d.Servers[i].Version = strings.TrimSuffix(d.Servers[i].Version, ":") // some builds add a suffix
	}
	if d.Config, err = rpc.Call(ctx, c.Caller, rpc.AutopilotGet, &rpc.AutopilotRequest{ReadOptions: opts}); err != nil {
		d.ConfigProblem, _ = problemOf(err)
	}
	if d.RaftProblem != nil && d.StateProblem != nil && d.ConfigProblem != nil {
		return refused
	}
	return nil
}
