package snapshot

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/dryrun"
	"consul.internal/cmd/consul/migrate"
	"consul.internal/cmd/consul/migrate/clustercopy"
	"consul.internal/internal/shell"
)

// part holds the flags that limit a restore to some kinds.
type part struct {
	only, prefix                        string
	prune, force, otherCluster, verbose bool
}

// aclKinds are the kinds that -only=acls selects.
const aclKinds = "policies,roles,auth-methods,binding-rules,tokens"

// errIncomplete means that a partial restore could not restore some entries. Those entries have already been printed.
var errIncomplete = errors.New("some entries are blocked")

func kindNames() (names []string) {
	for _, k := range clustercopy.RestoreKinds() {
		names = append(names, k.Name)
	}
	return names
}

func (r *restorer) addPartFlags() {
	r.Flags.StringVar(&r.only, "only", "",
		"Restore only these kinds, separated by commas: "+strings.Join(kindNames(), ", ")+". acls selects the first five.")
	r.Flags.StringVar(&r.prefix, "prefix", "", "With -only=keys: restore and prune only the keys that begin with this.")
	r.Flags.BoolVar(&r.prune, "prune", false, "With -only: delete the entries that the snapshot does not have.")
	r.Flags.BoolVar(&r.force, "force", false, "With -only: bring back deleted tokens too.")
	r.Flags.BoolVar(&r.otherCluster, "other-cluster", false, "With -only: accept a snapshot of another cluster.")
	r.Flags.BoolVar(&r.verbose, "verbose", false, "With -only: list every entry that is created or kept, instead of ten per kind.")
	for _, name := range []string{"prefix", "prune", "force", "other-cluster", "verbose"} {
		r.Requires(name, "only")
	}
}

// kinds returns the kinds that -only selects, or nil for a full restore.
func (r *restorer) kinds() (kinds []clustercopy.Kind, err error) {
	if r.only == "" {
		return nil, nil
	}
	names := strings.Split(strings.ReplaceAll(r.only, " ", ""), ",")
	if slices.Contains(names, "acls") {
		names = append(names, strings.Split(aclKinds, ",")...)
	}
	for _, name := range names {
		if name != "acls" && !slices.Contains(kindNames(), name) {
			return nil, fmt.Errorf("-only: there is no kind %q; the kinds are acls, %s", name, strings.Join(kindNames(), ", "))
		}
	}
	if r.prefix != "" && !slices.Contains(names, "keys") {
		return nil, errors.New("-prefix applies to keys only: add keys to -only")
	}
	return slices.DeleteFunc(clustercopy.RestoreKinds(), func(k clustercopy.Kind) bool { return !slices.Contains(names, k.Name) }), nil
}

// restorePart restores the entries of the given kinds through ordinary API writes, while the cluster keeps running.
func (r *restorer) restorePart(f io.Reader, kinds []clustercopy.Kind, cfg *api.Config, interactive bool) error {
	display := migrate.NewDisplay(r.Command, cfg, r.prune, r.verbose)
	undo := &clustercopy.Restore{To: display.To, Prune: r.prune, Force: r.force}
	plans, err := r.planPart(f, kinds, undo)
	if err != nil {
		return fmt.Errorf("%w\nNothing was changed", err)
	}
	blocked, writes, skipped := display.Show(plans), 0, 0
	for _, p := range plans {
		writes, skipped = writes+display.Writes(p), skipped+p.Count(clustercopy.Skip)
		if r.prune && p.Kind.Name == "tokens" {
			dryrun.Warn(r.Command, r.tokenRisks(p.ExtraIDs()))
		}
	}
	switch {
	case r.dryRun:
		r.Say("Dry run: nothing was changed")
	case writes == 0:
		r.Say("Nothing to restore from the archive's index %d. Skipped: %d. Blocked: %d.", undo.Saved.Index, skipped, blocked)
	case interactive && !r.yes && !r.Confirm(fmt.Sprintf("Make these %d changes?", writes)):
		return errDeclined
	default:
		if err := r.backUp(nil, interactive); err != nil {
			return err
		}
		refused, err := applyPart(display, plans)
		if err != nil {
			return fmt.Errorf("%w. Some entries may be restored, each of them whole: repeat the command to restore the rest", err)
		}
		blocked += refused
		r.Say("Restored from the archive's index %d. Changed: %d. Skipped: %d. Blocked: %d.",
			undo.Saved.Index, writes-refused, skipped, blocked)
	}
	if blocked > 0 {
		return errIncomplete
	}
	return nil
}

// planPart reads the archive and the present state into undo, and compares them.
func (r *restorer) planPart(f io.Reader, kinds []clustercopy.Kind, undo *clustercopy.Restore) (plans []*clustercopy.Plan, err error) {
	keys := slices.ContainsFunc(kinds, func(k clustercopy.Kind) bool { return k.Name == "keys" })
	wanted := func(key string) bool {
		// Restore the copy record of "consul migrate" only if -prefix selects it explicitly. With an outdated record, the next
		// migration would recreate entries that were deleted since.
		record := strings.HasPrefix(key, clustercopy.RecordPrefix) && !strings.HasPrefix(r.prefix, clustercopy.RecordPrefix)
		return keys && strings.HasPrefix(key, r.prefix) && !record
	}
	if undo.Saved, err = clustercopy.ReadArchive(f, wanted); err != nil {
		return nil, err
	}
	for _, k := range kinds {
		clustercopy.AwaitReplica(context.Background(), undo.To, k.Name)
	}
	content, _, err := r.agent.Snapshot().Save(nil)
	if err == nil {
		undo.Present, err = clustercopy.ReadArchive(content, wanted)
		err = errors.Join(err, content.Close())
	}
	if err != nil {
		return nil, fmt.Errorf("could not read the present state, which needs a leader and a management token: %w", err)
	}
	if !undo.Saved.SameCluster(undo.Present) && !r.otherCluster {
		return nil, fmt.Errorf("the archive is of another cluster, %s; this one is %s. Check the file and -http-addr, or give -other-cluster",
			undo.Saved.ClusterID, undo.Present.ClusterID)
	}
	for _, k := range kinds {
		p, err := undo.Compare(context.Background(), k)
		if err != nil {
			return nil, err
		}
		if k.Name == "keys" && r.prefix != "" && p.Total == 0 && !r.prune {
			return nil, fmt.Errorf("the archive has no key that begins with %q: check -prefix, or use an older archive", r.prefix)
		}
		plans = append(plans, p)
	}
	return plans, nil
}

// applyPart applies the plans until a signal arrives, and returns the number of refused changes.
func applyPart(display *migrate.Display, plans []*clustercopy.Plan) (refused int, err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	for _, p := range plans {
		n, err := display.Apply(ctx, p)
		if err != nil && ctx.Err() != nil {
			return 0, errors.New("the restore was interrupted")
		}
		if err != nil {
			return 0, err
		}
		refused += n
	}
	return refused, nil
}

// restoreCommand returns the command that undoes this restore from the backup file.
func (r *restorer) restoreCommand(file string) string {
	line := "consul snapshot restore"
	if r.only != "" {
		line += " -only=" + shell.Word(strings.ReplaceAll(r.only, " ", ""))
	}
	if r.prefix != "" {
		line += " -prefix=" + shell.Word(r.prefix)
	}
	if r.prune && (strings.Contains(r.only, "tokens") || strings.Contains(r.only, "acls")) {
		line += " -force"
	}
	r.Flags.Visit(func(f *flag.Flag) {
		if f.Name == "datacenter" || f.Name == "http-addr" {
			line += " -" + f.Name + "=" + shell.Word(f.Value.String())
		}
	})
	return line + " " + shell.Args(file)
}
