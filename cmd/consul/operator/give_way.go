package operator

import (
	"errors"
	"net/http"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/dryrun"
	"consul.internal/model/lineage"
)

func raftGiveWayCommand(a *command.App) *command.Command {
	c := a.New("consul operator raft give-way [options]", "Drops this server's history of the data for another one",
		`Ends a conflict between two histories of the data, which "consul status" reports. Run
it on each server of the history that you do not keep. The server saves its state to
a file in its data directory, deletes its raft data, and follows the other history.

The command refuses unless a server with the other history answers. It needs
operator:write, or root on an enrolled server.

    $ sudo consul operator raft give-way -dry-run`).WithClient(false)
	gate := dryrun.NeverAsking(c)
	c.Flags.BoolVar(&gate.Yes, "yes", false, "Do not ask for confirmation.")
	return c.DoWithClient(func(client *api.Client) error {
		plan, err := giveWay(client, true)
		if err != nil {
			return err
		}
		c.Say("Drop: %s.\nKeep: %s.", plan.Dropped, plan.Kept)
		sayNeeded(c, plan)
		proceed, err := gate.Pass([]string{"server " + plan.Node + " saves its state to a file, and undoes all writes that only its history has"})
		if !proceed {
			sayAllies(c, plan)
			return err
		}
		done, err := giveWay(client, false)
		if err != nil {
			return err
		}
		c.Say("Server %s has dropped its history.", done.Node)
		if done.Saved != "" {
			c.Say("Its former state is in %s.", done.Saved)
		}
		sayAllies(c, done)
		return nil
	})
}

func giveWay(client *api.Client, dry bool) (*lineage.Handover, error) {
	out := new(lineage.Handover)
	_, err := client.Raw().Write("/v1/operator/raft/give-way", struct{ DryRun bool }{dry}, out, nil)
	status, answered := errors.AsType[api.StatusError](err)
	switch {
	case status.Code == http.StatusNotFound:
		return nil, command.Failure("Error giving way: %s", command.ErrNoRoute)
	case answered && (status.Code == http.StatusConflict || status.Code == http.StatusBadRequest):
		return nil, command.Failure("Error giving way: %s", status.Body)
	case err != nil:
		return nil, command.Failure("Error giving way: %s", err)
	}
	return out, nil
}

func sayAllies(c *command.Command, h *lineage.Handover) {
	if len(h.Allies) > 0 {
		c.Say("These servers hold the same history, and need the command too: %s.", strings.Join(h.Allies, ", "))
	}
}

// sayNeeded says what must follow if the kept history cannot elect a leader.
func sayNeeded(c *command.Command, h *lineage.Handover) {
	if len(h.Needed) > 0 {
		c.Say("The kept history has no quorum, so all writes fail afterwards until you start more of its voters: %s.\n"+
			`If they are lost for good, follow "Most servers are lost" in docs/guides/recovery.md, which runs "consul operator raft recover" on %s.`,
			strings.Join(h.Needed, ", "), strings.Join(h.Kept.Servers, ", "))
	}
}
