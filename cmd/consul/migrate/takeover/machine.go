package takeover

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"consul.internal/configs"
	"consul.internal/internal/hclconf"
	"consul.internal/internal/shell"
	"github.com/hashicorp/go-uuid"
)

// envFile is the environment file that the systemd units read from the configuration directory.
const envFile = "consul.env"

// openFlags includes O_NONBLOCK, so that a named pipe is rejected instead of blocking the open.
const openFlags = os.O_RDONLY | syscall.O_NONBLOCK

func readFile(path string) ([]byte, error) { return readOpened(os.OpenFile(path, openFlags, 0)) }

// readBelow reads a file under dir without following symlinks that lead outside it. Otherwise the
// agent's user could plant a link to obtain a copy of a file that only root may read.
func readBelow(dir, name string) ([]byte, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	return readOpened(root.OpenFile(name, openFlags, 0))
}

// readOpened reads and closes f, which must be a regular file of at most hclconf.MaxInput bytes.
func readOpened(f *os.File, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() || info.Size() > hclconf.MaxInput {
		return nil, fmt.Errorf("%s is not a regular file of at most %d bytes", f.Name(), hclconf.MaxInput)
	}
	return io.ReadAll(io.LimitReader(f, hclconf.MaxInput))
}

// readData reads a file in the old data directory. It returns nil if the file does not exist.
func (c *conversion) readData(name string) ([]byte, error) {
	text, err := readBelow(c.DataDir, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("could not read %s; run the command as root, and replace a link by a copy: %w",
			filepath.Join(c.DataDir, name), err)
	}
	return text, nil
}

func (c *conversion) readNodeID() error {
	text, err := c.readData("node-id")
	if err != nil {
		return err
	}
	if c.nodeID = strings.TrimSpace(string(text)); c.nodeID == "" {
		c.differs("%s has no node-id: unless the old agent has node_id, this is not its data directory, "+
			"and its registrations are missing; check -data-dir", c.DataDir)
	} else if _, err := uuid.ParseUUID(c.nodeID); err != nil {
		return fmt.Errorf("%s has no UUID: write the node's ID into it, or remove it for a new ID", filepath.Join(c.DataDir, "node-id"))
	}
	return nil
}

// readKeyring adds the old agent's keyring to c.oldKeys, to cover gossip keys that were set by a
// flag or by "consul keyring".
func (c *conversion) readKeyring() error {
	text, err := c.readData(filepath.Join("serf", "local.keyring"))
	var keys []string
	if json.Unmarshal(text, &keys) == nil {
		c.oldKeys = append(c.oldKeys, keys...)
	}
	return err
}

// readEnvironment reads the old agent's envFile, which may contain cloud auto-join credentials.
func (c *conversion) readEnvironment() {
	for _, dir := range c.Config {
		if _, err := os.Lstat(filepath.Join(dir, envFile)); err != nil {
			continue
		}
		if text, err := readBelow(dir, envFile); err != nil {
			c.differs("%s is not copied; copy it if the new agent needs its variables: %v", filepath.Join(dir, envFile), err)
		} else if len(text) > 0 {
			c.env = text
		}
	}
}

// checkUnit reports settings that would keep the agent from starting under consul@.service.
func (c *conversion) checkUnit(s *configs.Settings) {
	instance := filepath.Base(c.NewDataDir)
	for _, f := range []struct{ key, path, dir string }{{"log_file", s.Log.File, "/var/log/"}, {"pid_file", s.Paths.PIDFile, "/run/"}} {
		if dir := f.dir + instance + "/"; f.path != "" && !strings.HasPrefix(f.path, dir) && !strings.HasPrefix(f.path, c.NewDataDir+"/") {
			c.differs("%s is %s, where the unit consul@.service may not write: set a path below %s in a file of -with", f.key, f.path, dir)
		}
	}
	if c.owner != nil && c.owner.Uid == 0 {
		c.differs("the new directories belong to root, like the old data: "+
			"for the unit consul@.service, run \"chgrp -R consul %s\"", shell.Args(c.NewConfigDir))
	}
}

// ownerGroup returns the primary group of the old data directory's owner. The directory's own
// group is often root, which the agent is not in.
func (c *conversion) ownerGroup() int {
	if u, err := user.LookupId(fmt.Sprint(c.owner.Uid)); err == nil {
		if gid, err := strconv.Atoi(u.Gid); err == nil {
			return gid
		}
	}
	return int(c.owner.Gid)
}

func sameFile(a, b string) bool {
	first, errFirst := os.Stat(a)
	second, errSecond := os.Stat(b)
	return errFirst == nil && errSecond == nil && os.SameFile(first, second)
}
