package snapshot

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/dryrun"
	"consul.internal/internal/snapfile"
)

// restorer is one run of "snapshot restore". A full restore prints a single line to standard output, as scripts expect. Its other
// messages go to standard error.
type restorer struct {
	*command.Command
	part
	agent                 *api.Client
	backup                string
	yes, dryRun, noBackup bool
}

func snapshotRestoreCommand(a *command.App) *command.Command {
	c := a.New("consul snapshot restore [options] FILE", "Restores the servers' state from a file",
		`Replaces the servers' state with a snapshot. All changes since the snapshot was saved
are lost. The command first compares the snapshot with the current state, asks for
confirmation if run on a terminal, and backs up the state to the working directory.

If that backup fails, the restore is aborted when run on a terminal or with -backup.
Otherwise the command prints a warning and continues.

With -only it brings back some kinds of entries, and leaves all else as it is:

    $ consul snapshot restore -only=keys -prefix=app/ backup.snap

It shows the changes first. Entries keep their IDs, and locked keys are skipped.
Exit code 2 then means that some entries are blocked.`).WithClient(true)
	r := &restorer{Command: c}
	c.Flags.BoolVar(&r.yes, "yes", false, "Do not ask for confirmation.")
	c.Flags.BoolVar(&r.dryRun, "dry-run", false, "Verify the snapshot, compare it with the current state, and change nothing.")
	c.Flags.StringVar(&r.backup, "backup", "", "File to back up the current state to; must not exist. Default: before-restore-TIME.backup.")
	c.Flags.BoolVar(&r.noBackup, "no-backup", false, "Do not back up the current state.")
	r.addPartFlags()
	c.Exclusive("backup", "no-backup")
	c.Narrowing("only", "prefix", "datacenter")
	c.NonEmpty("only", "prefix", "datacenter")
	c.Do = func(args []string) error {
		file, err := command.FileArgument(args)
		if err != nil {
			return err
		}
		kinds, err := r.kinds()
		if err != nil {
			return c.UsageError(err.Error())
		}
		cfg := api.DefaultConfig()
		if r.agent, err = c.OpenWith(cfg); err != nil {
			return err
		}
		f, err := os.Open(file)
		if err != nil {
			return command.Failure("Error opening snapshot file: %s", err)
		}
		defer func() { _ = f.Close() }() // opened read-only
		if len(kinds) > 0 {
			err = r.restorePart(f, kinds, cfg, c.Interactive())
		} else {
			err = r.restore(f, c.Interactive())
		}
		switch {
		case err == nil:
			return nil
		case errors.Is(err, errIncomplete):
			return command.Exit(2)
		case errors.Is(err, errDeclined):
			return command.Exit(1)
		}
		return command.AdviseNoLeader(command.Failure("Error restoring snapshot: %s", err))
	}
	return c
}

var errDeclined = errors.New("the restore was not confirmed; nothing was changed")

func (r *restorer) restore(f io.ReadSeeker, interactive bool) error {
	if _, err := f.Seek(0, io.SeekStart); err != nil { // not seekable; buffer the archive, because it is read twice
		content, err := io.ReadAll(f)
		if err != nil {
			return err
		}
		f = bytes.NewReader(content)
	}
	archive, err := readContents(f)
	if err != nil {
		return err
	}
	present, presentErr := r.summarizePresent()
	switch {
	case presentErr != nil && r.dryRun:
		return presentErr
	case r.dryRun:
		printComparison(r.App, archive, present)
		dryrun.Warn(r.Command, r.sideEffects(archive, present))
		r.Say("Dry run: nothing was changed")
		return nil
	case presentErr != nil: // continue: the restore may be what fixes the cluster
		r.Fail("Warning: could not read the cluster's present state to compare it with the archive: %s", presentErr)
	default:
		printComparison(&command.App{Out: r.Err}, archive, present)
		dryrun.Warn(r.Command, r.sideEffects(archive, present))
	}
	if interactive && !r.yes && !r.Confirm("Replace all data of the datacenter by those of the archive?") {
		return errDeclined
	}
	if err := r.backUp(presentErr, interactive); err != nil {
		return err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if err := r.agent.Snapshot().Restore(r.Write(), f); err != nil {
		return err
	}
	r.Say("Restored snapshot")
	r.Fail("The state is now that of the archive's index %d", archive.Index)
	return nil
}

// backUp saves the cluster's current state to a file. A non-nil err means that an earlier read of the state failed, and counts as a
// failed backup. Call backUp after the confirmation prompt, because the state may change while the prompt waits.
func (r *restorer) backUp(err error, interactive bool) error {
	if r.noBackup {
		return nil
	}
	if err == nil {
		err = r.savePresent()
	}
	if err != nil && (interactive || r.backup != "") {
		return fmt.Errorf("could not save the present state: %w. Nothing was changed; see -backup and -no-backup", err)
	}
	if err != nil {
		r.Fail("Warning: the present state is not saved, so this restore cannot be undone: %s", err)
	}
	return nil
}

// summarizePresent counts the records in the leader's state.
func (r *restorer) summarizePresent() (contents, error) {
	content, _, err := r.agent.Snapshot().Save(nil) // the client already applies -datacenter
	if err != nil {
		return contents{}, err
	}
	s, err := readContents(content)
	return s, errors.Join(err, content.Close())
}

// savePresent saves the leader's state to a new file. The default file name does not end in .snap, so that scripts that restore the
// newest *.snap file do not pick it up.
func (r *restorer) savePresent() error {
	file := cmp.Or(r.backup, "before-restore-"+time.Now().UTC().Format("20060102T150405.000Z")+".backup")
	if _, err := os.Lstat(file); err == nil {
		return fmt.Errorf("the backup file %s exists already: give -backup another name", file)
	}
	content, meta, err := r.agent.Snapshot().Save(nil)
	if err != nil {
		return err
	}
	if err := errors.Join(saveSnapshot(content, file), content.Close()); err != nil {
		return err
	}
	r.Fail("Saved the present state (index %d). To go back: %s", meta.LastIndex, r.restoreCommand(file))
	return nil
}

func printComparison(a *command.App, archive, present contents) {
	rows := [][]string{{"Data", "Archive", "Present"}, {"Index", fmt.Sprint(archive.Index), fmt.Sprint(present.Index)}}
	for _, t := range []struct{ table, title string }{
		{"nodes", "Nodes"}, {"services", "Service instances"}, {"checks", "Checks"}, {"keys", "Keys"}, {"sessions", "Sessions"},
		{"queries", "Prepared queries"}, {"config-entries", "Config entries"}, {snapfile.TableZones, "DNS zones"},
		{"acl-tokens", "ACL tokens"}, {"acl-policies", "ACL policies"},
		{"acl-roles", "ACL roles"}, {"acl-auth-methods", "ACL auth methods"}, {"acl-binding-rules", "ACL binding rules"},
		{"objects", "Other objects"},
	} {
		if then, now := archive.Counts[t.table], present.Counts[t.table]; then+now > 0 {
			rows = append(rows, []string{t.title, strconv.Itoa(then), strconv.Itoa(now)})
		}
	}
	a.Table(rows)
	if archive.ClusterID != present.ClusterID {
		a.Say("The archive is of another cluster, %s; this one is %s.", archive.ClusterID, present.ClusterID)
	}
	if present.Counts["acl-tokens"] > 0 {
		a.Say("After the restore only the tokens of the archive are valid.")
	}
}
