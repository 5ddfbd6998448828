package store

import (
	"slices"

	"github.com/hashicorp/raft"

	"consul.internal/internal/fault"
	"consul.internal/model/capability"
)

// RequireLevel returns an error unless every server supports the given capability level. Unlike the check made on each write, it
// also counts the members that the gossip pool lacks, which have capability.Oldest. Call it before the first write that needs the
// level.
func (s *Store) RequireLevel(level capability.Level) error {
	n, err := s.running()
	if err != nil {
		return err
	}
	f := n.GetConfiguration() // answered from memory
	if err := f.Error(); err != nil {
		return s.classify(err)
	}
	return requireLevel(level, s.cfg.NodeID, f.Configuration().Servers, s.deps.Pool())
}

func requireLevel(level capability.Level, self string, members []raft.Server, pool []Candidate) error {
	for _, c := range pool {
		member := slices.ContainsFunc(members, func(sv raft.Server) bool { return string(sv.ID) == c.ID })
		if has := max(c.Level, capability.First); c.ID != self && has < level && (member || c.Status == "alive") {
			return fault.Newf(fault.Conflict,
				"server %s runs an earlier release, which cannot read the new data: upgrade all servers first (needs level %d, it has %d)",
				c.Name, level, has)
		}
	}
	if level <= capability.Oldest {
		return nil
	}
	for _, sv := range members {
		if id := string(sv.ID); id != self && !slices.ContainsFunc(pool, func(c Candidate) bool { return c.ID == id }) {
			return fault.Newf(fault.Conflict,
				"the release of the server at %s is unknown, and an earlier one cannot read the new data: "+
					"start that server, or remove it with \"consul operator raft remove-peer\"", sv.Address)
		}
	}
	return nil
}
