package server

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"consul.internal/internal/shell"
	"consul.internal/internal/version"
	"consul.internal/model/condition"
	"consul.internal/model/reach"
	"consul.internal/server/backend"
	"consul.internal/view"
)

// linkProblems returns a problem if l is down or has its Problem field set.
func linkProblems(l condition.Link) []condition.FederationProblem {
	if l.Up && l.Problem == "" {
		return nil
	}
	which := "the link to " + l.Address
	if l.Incoming {
		which = "the link from " + l.Address
		if host, _, err := net.SplitHostPort(l.Address); err == nil { // the port differs with each attempt
			which = "the link from " + host
		}
	}
	if !l.Up {
		which += " is down"
	}
	cause := cmp.Or(l.Problem, "check the server at its other end")
	return []condition.FederationProblem{{Code: condition.LinkFails.Code, Datacenter: l.Datacenter, Text: which + ": " + cause}}
}

// tokenProblems returns a problem if a server's DNS token prevents reading the catalog of the remote datacenter dc.
func tokenProblems(dc string, m view.MirrorStatus) []condition.FederationProblem {
	p := condition.FederationProblem{Code: condition.RemoteNamesRefused.Code, Datacenter: dc}
	switch {
	case errors.Is(m.Refused, view.ErrNarrowToken):
		p.Text = "its names cannot be read: they come through a relay, " +
			"which shares names only between global DNS tokens that may read all services and nodes, " +
			"and the token of the server that found this is not such a one"
	case m.Refused != nil:
		p.Text = "its names cannot be read: " + m.Refused.Error()
		return []condition.FederationProblem{p}
	case m.InvalidToken:
		p.Text = "its names are SERVFAIL, because the DNS token of a server is not valid there (deleted, expired or local)"
	case m.Unshared:
		p.Text = "its names are SERVFAIL at other agents, because the DNS token of the server that passes them on is missing, " +
			"is not valid, or may not read all services and nodes"
	default:
		return nil
	}
	return []condition.FederationProblem{p.Advising(`: run "consul acl agent-token" at that server, or correct its acl.tokens.dns`)}
}

// olderDataProblems returns a problem if a remote datacenter has come back with older data than this server has already seen.
func olderDataProblems(dc string, m view.MirrorStatus) []condition.FederationProblem {
	if m.Behind == 0 || !m.Stale {
		return nil
	}
	p := condition.FederationProblem{Code: condition.RemoteDataOlder.Code, Datacenter: dc, Text: fmt.Sprintf(
		"its data are older than what this server has seen, as after a restored disk. "+
			"Its names stay stale until its raft index reaches %d", m.Behind)}
	return []condition.FederationProblem{p.Advising(". Start all its servers, because some may have the newer data. " +
		`Only if they were all put back, end the wait with "consul snapshot save" and "consul snapshot restore" there`)}
}

// replicationProblems returns the problem of a secondary datacenter whose replication fails or is stopped.
func replicationProblems(dc condition.Datacenter) []condition.ReportedProblem {
	p := condition.FederationProblem{Code: condition.ReplicationFails.Code, Value: dc.Primary, Datacenter: dc.Datacenter}
	switch r := dc.Replication; {
	case r == nil:
		return nil
	case r.Stopped:
		p.Code = condition.ReplicationStopped.Code
		p.Text = fmt.Sprintf("replication is stopped, because the primary %s does not hold the data that were copied from it", dc.Primary)
		p = p.Advising(`: restore a snapshot in %s, or run "consul federation accept %s" in %s`, dc.Primary, shell.Args(dc.Primary), dc.Datacenter)
	case len(r.Failing) > 0:
		p.Text = fmt.Sprintf("replication of %s from %s fails", strings.Join(r.Failing, ", "), dc.Primary)
		if r.Error != "" {
			p.Text += " (" + reach.Clip(r.Error) + ")"
		}
		if r.Denied {
			p.Steps = fmt.Sprintf("set acl.tokens.replication on the servers of %s to a token of %s that has the missing right; "+
				"see docs/guides/acl.md", dc.Datacenter, dc.Primary)
		}
		p = p.Advising(": %s", cmp.Or(p.Steps, condition.ReplicationFails.Next()))
	default:
		return nil
	}
	return []condition.ReportedProblem{{FederationProblem: p}}
}

// mergeProblems sorts the problems, and merges the duplicates that several servers or links report.
func mergeProblems(all []condition.ReportedProblem) (merged []condition.ReportedProblem) {
	slices.SortFunc(all, func(a, b condition.ReportedProblem) int {
		return cmp.Or(cmp.Compare(a.Datacenter, b.Datacenter), cmp.Compare(a.Text, b.Text))
	})
	for _, p := range all {
		last := len(merged) - 1
		if last < 0 || merged[last].Datacenter != p.Datacenter || merged[last].Text != p.Text {
			merged = append(merged, p)
			continue
		}
		servers := slices.Concat(merged[last].Servers, p.Servers)
		slices.Sort(servers)
		merged[last].Servers = slices.Compact(servers)
	}
	return merged
}

func sortLinks(links []condition.ServerLink) {
	slices.SortFunc(links, func(a, b condition.ServerLink) int {
		return cmp.Or(cmp.Compare(a.LocalServer, b.LocalServer), cmp.Compare(a.Datacenter, b.Datacenter), cmp.Compare(a.Address, b.Address))
	})
}

// releaseProblems returns a problem if servers of a remote datacenter run an unsupported release.
func releaseProblems(dc string, servers []backend.RemoteServer) []condition.FederationProblem {
	var old []string
	for _, sv := range servers {
		if sv.Level.IsUnsupported() && !sv.Failed {
			old = append(old, sv.Name)
		}
	}
	if len(old) == 0 {
		return nil
	}
	slices.Sort(old)
	return []condition.FederationProblem{{Code: condition.FederationOther.Code, Datacenter: dc, Text: fmt.Sprintf(
		"servers there (%s) run an unsupported release, and may ignore drains and traffic policies: %s",
		backend.SomeOf(old), version.UpgradeAdvice)}}
}
