package snapshot

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/backup"
)

func snapshotListCommand(a *command.App) *command.Command {
	c := a.New("consul snapshot list [options]", "Lists a server's automatic backups",
		`Lists the archives in a server's backup directory, with the newest first. Run it on a
server; with ACLs it needs a management token. Only root and the agent's user can
read the files.

    $ consul snapshot list
    $ sudo -E consul snapshot restore FILE`).WithClient(false)
	format := c.Flags.String("format", "pretty", "Output format: pretty or json.")
	return c.DoWithClient(func(client *api.Client) error {
		if *format != "pretty" && *format != "json" {
			return c.UsageError("-format must be pretty or json.")
		}
		var list backup.List
		if _, err := client.Raw().Query("/v1/agent/snapshots", &list, nil); err != nil {
			if command.HTTPStatus(err) == http.StatusNotFound {
				err = command.ErrNoRoute
			}
			return command.Failure("Error listing snapshots: %s", err)
		}
		if *format == "json" {
			return c.JSON(list, "    ")
		}
		printList(c, &list)
		return nil
	})
}

// printList prints the table on standard output, and everything else on standard error.
func printList(c *command.Command, list *backup.List) {
	rows := [][]string{{"File", "Saved", "Index", "Size", "Status"}}
	former := slices.IndexFunc(list.Archives, func(f backup.Archive) bool {
		return f.Damage == "" && f.Cluster != list.Cluster && strings.EqualFold(f.Node, list.Node)
	})
	for _, f := range list.Archives {
		index, status := strconv.FormatUint(f.Index, 10), "ok"
		switch {
		case f.Damage != "":
			index, status = "-", "damaged: "+f.Damage
		case former >= 0 && f.Cluster == list.Archives[former].Cluster:
			status = "ok, former cluster"
		case f.Cluster != list.Cluster:
			status = "other cluster"
		case former >= 0:
			status = "ok, new cluster"
		}
		rows = append(rows, []string{f.File, f.Time.UTC().Format(time.RFC3339), index, fmt.Sprintf("%d KiB", (f.Size+1023)>>10), status})
	}
	if len(list.Archives) > 0 {
		c.Table(rows)
	}
	if former >= 0 {
		c.Fail("%s has started again without its data. Unless a backup was restored since, the archives of the new cluster lack that data. "+
			"The newest archive of the former cluster is %s", list.Node, list.Archives[former].File)
	}
	if slices.ContainsFunc(list.Archives, func(f backup.Archive) bool { return f.Damage == "" }) {
		c.Fail("To restore one, run on %s: sudo -E consul snapshot restore [-only=KIND] FILE", list.Node)
	} else {
		c.Fail("%s has no usable archive.", list.Node)
	}
	if !list.Enabled {
		c.Fail(`Warning: automatic backups are off. Turn them on with snapshots { interval = "1h" }; see docs/guides/backup.md`)
	}
	if list.Problem != "" {
		c.Fail("Warning: %s", list.Problem)
	}
}
