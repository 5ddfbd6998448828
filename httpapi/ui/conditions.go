package ui

import (
	"cmp"
	"strings"
	"unicode/utf8"

	"consul.internal/httpapi/situation"
)

// reported returns the faults in a report, with links to their pages. It leaves out failing checks, which the overview lists separately.
func (c *call) reported(r *situation.Report) (all []finding) {
	pages := map[string][2]string{
		situation.TopicServers:  {"servers", "See the servers"},
		situation.TopicWAN:      {"datacenters", "See the links"},
		situation.TopicPolicy:   {"changes", "See the changes"},
		situation.TopicRemovals: {"changes", "See the changes"},
		"zones":                 {"zones", "See the DNS zones"},
		"upstreams":             {"dns", "See the upstreams"},
		"dns":                   {"dns", "See DNS"},
	}
	for _, f := range r.Causes() {
		state := map[situation.State]string{situation.Down: broken, situation.Degraded: degraded}[f.State]
		if state == "" || f.Topic == situation.TopicChecks {
			continue
		}
		to := cmp.Or(pages[f.Topic], [2]string{"nodes", "See the nodes"})
		shown := finding{state, shorten(f.Title, outputShort), sentence(f.Text) + " Next step: " + f.Next, c.link(c.dc, to[0]), to[1]}
		if f.Topic == situation.TopicRemovals { // the text says when not to run the command
			shown.Text = f.Text + ". Next step: " + f.Next
		}
		if !r.Servers.Reached {
			shown.Link = ""
		} else if f.Topic == situation.TopicServers && state == broken {
			shown.Action = "How to recover"
		}
		all = append(all, shown)
	}
	return all
}

// sentence capitalizes s and ends it with a full stop.
func sentence(s string) string {
	_, size := utf8.DecodeRuneInString(s)
	return shorten(strings.ToUpper(s[:size])+s[size:], outputShort) + "."
}
