// Package nodeid keeps an agent's node ID on disk.
package nodeid

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"consul.internal/internal/durable"
	"github.com/hashicorp/go-uuid"
)

// Load returns the configured node ID, falling back to the saved ID and then to a new one. It
// saves the result in the data directory dir, if there is one, because the cluster
// identifies servers by ID, not address.
func Load(dir, configured string) (string, error) {
	if dir == "" {
		if configured != "" {
			return configured, nil
		}
		return uuid.GenerateUUID()
	}
	if err := durable.MkdirAll(dir); err != nil {
		return "", fmt.Errorf("could not create the data directory %s (data_dir) as user %d: %w", dir, os.Getuid(), err)
	}
	path := filepath.Join(dir, "node-id")
	kept, err := read(path)
	if err != nil && configured == "" {
		return "", err
	}
	id := configured
	if id == "" {
		id = kept
	}
	if id == "" {
		if id, err = uuid.GenerateUUID(); err != nil {
			return "", err
		}
	}
	err = nil
	if id != kept {
		// For crash safety, remove the checksum first and write it last; a missing one is accepted.
		if err = durable.Remove(path + sumSuffix); err == nil {
			err = durable.WriteFile(path, []byte(id+"\n"))
		}
	}
	if sum, _ := os.ReadFile(path + sumSuffix); err == nil && strings.TrimSpace(string(sum)) != idSum(id) {
		err = durable.WriteFile(path+sumSuffix, []byte(idSum(id)+"\n"))
	}
	if err != nil {
		return "", fmt.Errorf(
			"could not write to the data directory %s (data_dir); it must belong to user %d, whom this agent runs as: %w",
			dir, os.Getuid(), err)
	}
	return id, nil
}

// Redraw replaces the saved node ID by a new one, and returns it.
func Redraw(dir string) (string, error) {
	id, err := uuid.GenerateUUID()
	if err != nil {
		return "", err
	}
	return Load(dir, id)
}

// sumSuffix is the suffix of the node ID's checksum file. Without a checksum, one flipped bit could
// yield another valid UUID, which the cluster would not recognize.
const sumSuffix = ".sum"

func idSum(id string) string {
	return fmt.Sprintf("%08x", crc32.Checksum([]byte(id), crc32.MakeTable(crc32.Castagnoli)))
}

// read reads and verifies the node ID stored at path. It returns "" if the file does not exist.
func read(path string) (string, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	id := strings.ToLower(strings.TrimSpace(string(text)))
	if _, err := uuid.ParseUUID(id); err != nil {
		return "", fmt.Errorf(
			"the file %s has no UUID in it (%w): "+
				"write this node's ID into it, set node_id, or, on a client, remove the file to give the node a new ID", path, err)
	}
	switch sum, err := os.ReadFile(path + sumSuffix); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return "", err
	case strings.TrimSpace(string(sum)) != idSum(id):
		return "", fmt.Errorf(
			"the file %s holds another node ID than was written there: put the right one back (the other servers know it: "+
				"consul operator raft list-peers), "+
				"set node_id, or, if the change was meant, remove %s", path, path+sumSuffix)
	}
	return id, nil
}
