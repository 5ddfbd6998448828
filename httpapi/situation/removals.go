package situation

import (
	"context"
	"fmt"
	"strings"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/shell"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/condition"
	"consul.internal/model/dnszone"
	"consul.internal/model/history"
	"consul.internal/rpc"
)

// sinceLayout is RFC 3339 with the precision of the history. Rounding to a whole second could include the writes that created the records.
const sinceLayout = "2006-01-02T15:04:05.000Z07:00"

// readRemovals reports the mass removals. It prefers the leader, which knows the authors.
func (r *reportBuilder) readRemovals(ctx context.Context) {
	if !r.mayAsk(AnyServer) {
		return
	}
	in := rpc.RemovalMassRequest{ReadOptions: r.stale()}
	if r.report.Servers.Leader {
		in.Consistency = rpc.Default
	}
	out, err := rpc.Call(ctx, r.Caller, rpc.RemovalMass, &in)
	if err != nil && r.report.Servers.Leader {
		out, err = rpc.Call(ctx, r.Caller, rpc.RemovalMass, &rpc.RemovalMassRequest{ReadOptions: r.stale()})
	}
	switch {
	case err != nil:
		r.unchecked(TopicRemovals, "the removed names", err)
	default:
		for _, m := range out.Removals {
			r.add(r.removalFinding(out, m))
		}
		if len(out.Vanished) > 0 {
			r.add(Finding{problem: condition.ServiceVanished.With(r.remoteName(), out.Vanished[0]),
				Text: "these services have lost their last instance within the last hour: " + phrase(out.Vanished)})
		}
	}
}

// removalFinding describes a mass removal. If a command repairs it, Next is only that command, so that it can be pasted.
func (r *reportBuilder) removalFinding(out *rpc.RemovalMassReply, m rpc.MassRemoval) Finding {
	f, zone := Finding{problem: condition.RecordsRemoved}, dnszone.Display(m.Zone)
	what := "services"
	if m.Hidden {
		what = "names of a DNS zone"
	} else if m.Zone != "" {
		what = "names of the DNS zone " + zone
	}
	f.Title = fmt.Sprintf("%d %s were removed", m.Removed, what)
	f.Text = f.Title + whenAndWho(m.MassRemoval)
	switch {
	case m.Hidden:
		f.problem = f.problem.Detailed("to see the zone and how to repair it, use a token that has dns_zone:read and acl:read")
	case m.Zone == "":
		f.Text += ". Instances that were registered with an agent return only when their program registers them again"
		if m.Backup == nil {
			f.Text += ". No backup from before the removal was found on " + out.Server
			f.problem = condition.ServicesRemoved.Detailed(`register the services again, or find a backup with "consul snapshot list" on another server, ` +
				"and run: consul snapshot restore -only=external-services FILE")
			break
		}
		f.Text += fmt.Sprintf(". For external services, stop whatever removed them, and restore the backup of %s as root on %s. "+
			"The backup lacks the services that were registered after that time",
			m.Backup.Time.UTC().Format(time.RFC3339), out.Server)
		f.problem = condition.ServicesRemoved.With(m.Backup.File)
	case out.Primary != "":
		f.problem = f.problem.Detailed("in the primary datacenter " + out.Primary + ", run: consul status")
	case m.Secondary:
		f.problem = f.problem.Detailed("the zone is a read-only copy, so restore the records on its primary name server")
	default:
		f.Text += ". The undo also reverts the records that the same author has added or changed since, so preview it with -dry-run first"
		f.problem = f.problem.Detailed(r.undoCommands(zone, m.Authors))
	}
	return f
}

func whenAndWho(m history.MassRemoval) string {
	first, last := m.First.UTC().Format(time.RFC3339), m.Last.UTC().Format(time.RFC3339)
	text := " at " + first
	if last != first {
		text = " between " + first + " and " + last
	}
	for i, a := range m.Authors {
		if i > 0 {
			text += " and"
		}
		text += " by " + edge.Remover(a.Author)
		if len(m.Authors) > 1 {
			text += fmt.Sprintf(" (%d)", a.Names)
		}
	}
	names := summary.Names{Count: m.Missing}
	for _, name := range m.Names {
		names.First = append(names.First, fmt.Sprintf("%.120s", strings.TrimSuffix(name, ".")))
	}
	if len(names.First) > 0 {
		text += "; missing: " + names.Phrase(maxListed)
	}
	return text
}

// undoCommands returns an undo command for the main author, and for any other author who removed many names. The remaining
// authors most likely made routine changes.
func (r *reportBuilder) undoCommands(zone string, authors []history.Remover) string {
	var commands []string
	for i, a := range authors {
		if i > 0 && a.Names < history.MassNames {
			break
		}
		command := "consul undo -zone=" + shell.Word(zone)
		switch who := a.Author; {
		case who.Via == history.ViaToken && who.Accessor != "":
			command += " -token-id=" + shell.Word(who.Accessor)
		case who.Via == history.ViaUpdate && who.Name != "":
			command += " -tsig-key=" + shell.Word(who.Name)
		case who.Via == history.ViaToken || who.Via == history.ViaUpdate:
			return "to see the author and the undo command, use a token that has acl:read, such as the management token"
		}
		command += " -since=" + shell.Word(a.Since.UTC().Format(sinceLayout))
		if !r.local {
			command += " -datacenter=" + shell.Word(r.Datacenter)
		}
		commands = append(commands, command)
	}
	return strings.Join(commands, "; ")
}
