package main

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"consul.internal/cmd/consul/command"
	"consul.internal/store"
)

// raftRecoverCommand returns the "operator raft recover" command. It is not in package operator, because it works directly on a
// server's files.
func raftRecoverCommand(a *command.App) *command.Command {
	c := a.New("consul operator raft recover [options]", "Recovers a cluster that has lost most of its servers",
		`Makes the remaining servers the only voters, after a majority is lost for good. Writes
that only the lost servers had are lost. If a majority can be started, start it instead.

Stop all remaining servers, run the command on each of them, and start them. It shows
the current and new server lists and asks for confirmation. It also shows the server's
last log entry. The highest term, and then the highest index, marks the newest data.

    $ consul operator raft recover -data-dir=/var/lib/consul
    $ consul operator raft recover -data-dir=/var/lib/consul -keep=server-1 -keep=server-2`)
	dir := c.Flags.String("data-dir", "", "Data directory of the stopped server. Required.")
	var keep command.List
	c.Flags.Var(&keep, "keep",
		"Name, ID or address (IP:port) of a remaining server, this one included. May be repeated. Default: only this server.")
	yes := c.Flags.Bool("yes", false, "Do not ask for confirmation.")
	dry := c.Flags.Bool("dry-run", false, "Show the lists and change nothing.")
	c.Do = func(args []string) error {
		if err := command.NoArguments(args); err != nil {
			return err
		}
		if *dir == "" {
			return c.UsageError("Missing -data-dir")
		}
		fail := func(err error) error {
			return command.Failure("Error recovering the cluster: %s", err)
		}
		r, err := store.OpenRecovery(*dir)
		if err != nil {
			return fail(err)
		}
		defer func() { _ = r.Close() }() // opened only for reading
		printPeers(c, "Present servers:", r.Servers)
		printEnd(c, r)
		next, err := remainingPeers(r, keep)
		if err != nil {
			return fail(err)
		}
		printPeers(c, "New servers:", next)
		switch {
		case *dry:
			c.Say("Dry run: nothing was changed")
			return nil
		case !*yes && !c.Confirm("Are all servers that the new list leaves out lost for good?"):
			return command.Exit(1)
		}
		if err := r.Write(next); err != nil {
			return fail(err)
		}
		c.Say("Wrote %s. It takes effect at the next start; to cancel, delete it.", r.Path())
		if len(next) > 1 {
			c.Say("Run the same command on the other servers of the new list, then start all of them.")
		}
		c.Say("Keep every server that is left out off. If those servers have a leader when this one starts, it cancels the recovery.")
		return nil
	}
	return c
}

// remainingPeers returns the servers selected by -keep, in their current order and all as voters.
func remainingPeers(r *store.Recovery, keep []string) ([]store.Peer, error) {
	if !slices.ContainsFunc(r.Servers, func(p store.Peer) bool { return p.ID == r.Self }) {
		return nil, fmt.Errorf(
			"this server, %s, has left the cluster: recover one of the present servers, or follow raft/peers.info", r.Self)
	}
	kept := map[string]bool{r.Self: len(keep) == 0}
	for _, name := range keep {
		matches := 0
		for _, p := range r.Servers {
			if name != "" && (name == p.ID || name == p.Name || name == p.Address) {
				kept[p.ID] = true
				matches++
			}
		}
		if matches == 0 {
			return nil, fmt.Errorf("-keep=%s matches 0 of the present servers: check the name. "+
				"If it is right, that server was added later or removed earlier, so its data may be newer or older. "+
				"Compare the last log entries with -dry-run on each server, and recover the one with the highest term, and then index; "+
				`see "Most servers are lost" in docs/guides/recovery.md`, name)
		}
		if matches > 1 {
			return nil, fmt.Errorf("-keep=%s matches %d of the present servers: give the ID of one", name, matches)
		}
	}
	if !kept[r.Self] {
		return nil, fmt.Errorf("-keep leaves out this server, %s: add it, or run the command on a remaining server", r.Self)
	}
	var next []store.Peer
	for _, p := range r.Servers {
		if kept[p.ID] {
			p.NonVoter = false
			next = append(next, p)
		}
	}
	return next, nil
}

// printEnd shows how far the server's data reach. A log that cannot be read does not prevent the recovery.
func printEnd(c *command.Command, r *store.Recovery) {
	end, err := r.End()
	if err != nil {
		c.Fail("Warning: could not read the last log entry of this server: %s", err)
		return
	}
	written := "unknown"
	if !end.Time.IsZero() {
		written = end.Time.UTC().Format(time.DateTime + " MST")
	}
	c.Say("Last log entry of this server: term %d, index %d, time %s", end.Term, end.Index, written)
	c.Say("")
}

func printPeers(c *command.Command, title string, peers []store.Peer) {
	rows := [][]string{{"Node", "ID", "Address", "Voter"}}
	for _, p := range peers {
		rows = append(rows, []string{cmp.Or(p.Name, "(unknown)"), p.ID, p.Address, strconv.FormatBool(!p.NonVoter)})
	}
	c.Say("%s", title)
	c.Table(rows)
	c.Say("")
}
