package daemon_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"consul.internal/store"
)

// age records in the data directory of a stopped server that it last ran the given time ago.
func (n *labNode) age(downtime string) error {
	d, err := time.ParseDuration(downtime)
	if err != nil {
		return err
	}
	n.end.Wait()
	path := filepath.Join(n.dir, "server_metadata.json")
	if _, err := os.Stat(path); err != nil {
		return errors.New("the server has not saved when it last ran")
	}
	return os.WriteFile(path, fmt.Appendf(nil, `{"last_seen_unix":%d}`, time.Now().Add(-d).Unix()), 0o600)
}

// recoverAlone makes a stopped server the only voter, as "consul operator raft recover" does.
func (n *labNode) recoverAlone() error {
	n.end.Wait()
	r, err := store.OpenRecovery(n.dir)
	if err != nil {
		return err
	}
	return errors.Join(r.Write([]store.Peer{{ID: n.id, Address: n.ip + ":8300"}}), r.Close())
}

// leaders returns the servers that believe that they lead, or "none".
func (c *cluster) leaders() (names []string) {
	for _, n := range c.running(true) {
		if n.d.Store().IsLeader() {
			names = append(names, n.key)
		}
	}
	if len(names) == 0 {
		return []string{"none"}
	}
	return names
}
