package cluster_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"consul.internal/store"
	"consul.internal/test/lab"
)

// age records in the data directory of a stopped server that it last ran the given time ago.
func age(n *lab.Node, downtime string) error {
	d, err := time.ParseDuration(downtime)
	if err != nil {
		return err
	}
	path := filepath.Join(n.Dir(), "server_metadata.json")
	if _, err := os.Stat(path); err != nil {
		return errors.New("the server has not saved when it last ran")
	}
	return os.WriteFile(path, fmt.Appendf(nil, `{"last_seen_unix":%d}`, time.Now().Add(-d).Unix()), 0o600)
}

// recoverAlone makes a stopped server the only voter, as "consul operator raft recover" does.
func recoverAlone(n *lab.Node) error {
	r, err := store.OpenRecovery(n.Dir())
	if err != nil {
		return err
	}
	return errors.Join(r.Write([]store.Peer{{ID: n.ID, Address: n.IP + ":8300"}}), r.Close())
}

// leaders returns the servers that believe that they lead, or "none".
func leaders(c *lab.Cluster) (names []string) {
	for _, n := range c.Running(true) {
		if n.Store.IsLeader() {
			names = append(names, n.Key)
		}
	}
	if len(names) == 0 {
		return []string{"none"}
	}
	return names
}
