package snapshot

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/durable"
	"consul.internal/internal/snapfile"
)

func snapshotCommand(a *command.App) *command.Command {
	return a.Parent("consul snapshot <subcommand> [options] [args]", "Saves, restores and inspects the servers' state",
		`Saves the servers' state at one point in time, restores it after a disaster, and
inspects snapshots. A snapshot contains secrets.

    $ consul snapshot save backup.snap`)
}

func snapshotSaveCommand(a *command.App) *command.Command {
	c := a.New("consul snapshot save [options] FILE", "Saves the servers' state in a file",
		"Saves the servers' state in a file. The file appears only after the snapshot has\nbeen verified.").WithClient(true)
	appended := c.Flags.String("append-filename", "",
		"Values to add to the file name, before the extension: any of version,dc,node,status (leader or follower).")
	c.Do = func(args []string) error {
		file, err := command.FileArgument(args)
		if err != nil {
			return err
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		if *appended != "" {
			parts, err := nameParts(client, strings.Split(*appended, ","))
			if err != nil {
				return command.Failure("Error naming snapshot file: %s", err)
			}
			ext := filepath.Ext(file)
			file = strings.TrimSuffix(file, ext) + "-" + strings.Join(parts, "-") + ext
		}
		archive, meta, err := client.Snapshot().Save(c.Query())
		if err != nil {
			return command.Failure("Error saving snapshot: %s", err)
		}
		err = saveSnapshot(archive, file)
		if err = errors.Join(err, archive.Close()); err != nil {
			return err
		}
		c.Say("Saved and verified snapshot to index %d", meta.LastIndex)
		return nil
	}
	return c
}

// nameParts returns the agent's values for -append-filename, always in the same order.
func nameParts(client *api.Client, wanted []string) ([]string, error) {
	known := []string{"version", "dc", "node", "status"}
	for _, w := range wanted {
		if !slices.Contains(known, w) {
			return nil, fmt.Errorf("-append-filename accepts %s, not %q", strings.Join(known, ", "), w)
		}
	}
	self, err := client.Agent().Self()
	if err != nil {
		return nil, err
	}
	status := "follower"
	if stats, ok := self["Stats"]["consul"].(map[string]any); ok && stats["leader"] == "true" {
		status = "leader"
	}
	value := map[string]any{
		"version": self["Config"]["Version"], "dc": self["Config"]["Datacenter"], "node": self["Config"]["NodeName"], "status": status,
	}
	var parts []string
	for _, k := range known {
		if !slices.Contains(wanted, k) {
			continue
		}
		text, ok := value[k].(string)
		if !ok || text == "" || strings.ContainsAny(text, `/\`) {
			return nil, fmt.Errorf("the agent returned no valid %s to append to the file name: leave it out of -append-filename", k)
		}
		parts = append(parts, text)
	}
	return parts, nil
}

// saveSnapshot writes an archive to a file. The file appears only after the archive has
// been verified.
func saveSnapshot(archive io.Reader, file string) error {
	tmp, err := os.CreateTemp(filepath.Dir(file), filepath.Base(file)+".unverified.tmp*") // mode 0600
	if err != nil {
		return fmt.Errorf("Error writing unverified snapshot file: %w", err)
	}
	if _, err = io.Copy(tmp, archive); err == nil {
		err = tmp.Sync()
	}
	if err != nil {
		err = fmt.Errorf("Error writing unverified snapshot file: %w", err)
	} else if _, err = tmp.Seek(0, io.SeekStart); err == nil {
		if _, err = snapfile.Verify(tmp); err != nil {
			err = fmt.Errorf("Error verifying snapshot file: %w", err)
		}
	}
	err = errors.Join(err, tmp.Close())
	if err == nil {
		if err = durable.Rename(tmp.Name(), file); err != nil {
			err = fmt.Errorf("Error renaming snapshot file to its final name: %w", err)
		}
	}
	if err != nil {
		return errors.Join(err, os.Remove(tmp.Name()))
	}
	return nil
}
