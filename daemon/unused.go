package daemon

import (
	"fmt"

	"go.uber.org/zap"

	"consul.internal/configs"
	"consul.internal/store"
)

// checkRole refuses a role that comes from the package's file by mistake. A server whose data are in use keeps starting.
func checkRole(s *configs.Settings) error {
	if err := s.InheritedRoleError(); err != nil && s.Raft.DataDir != "" && !store.HasUsedData(s.Raft.DataDir) {
		return err
	}
	return nil
}

// setAsideUnused moves away the unused cluster of a start with the package's file, if the agent is now a client or one of several
// servers. The node ID, the agent's tokens, and its services and checks stay.
func setAsideUnused(s *configs.Settings, log *zap.Logger) error {
	dir := s.Raft.DataDir
	if dir == "" || (s.Server.Enabled && s.Server.BootstrapExpect <= 1) {
		return nil
	}
	// These have the former cluster's ID, members, gossip keys and names.
	to, err := store.SetAsideUnused(dir, "cluster.json", "servers.json", "serf", "views")
	if err != nil {
		return fmt.Errorf("could not set aside the unused cluster in %s; empty its directory raft, and start again: %w", dir, err)
	}
	if to != "" {
		log.Info("set aside the unused cluster that this machine had started with the package's configuration; you can delete the directory",
			zap.String("directory", to))
	}
	return nil
}

// noteOtherMembers counts the data as used once a gossip pool has another member.
func (d *Daemon) noteOtherMembers() {
	if d.store == nil || !d.store.IsUnused() || (len(d.pools.Members(false)) <= 1 && len(d.pools.Members(true)) <= 1) {
		return
	}
	if err := d.store.NoteUse(); err != nil {
		d.finish(err)
	}
}
