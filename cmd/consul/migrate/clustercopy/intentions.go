package clustercopy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"consul.internal/model/configentry"
)

// addLegacyIntentions reads intentions from Consul before 1.9, which does not store them as config entries. It adds one
// service-intentions entry for each destination service. Sources are sorted as the new cluster stores them: exact names before the
// wildcard.
func (l *listing) addLegacyIntentions(ctx context.Context, c *Cluster) error {
	if slices.ContainsFunc(l.entries, func(e *entry) bool { return e.body.text("Kind") == configentry.KindServiceIntentions }) {
		return nil
	}
	var all []object
	if err := l.get(ctx, c, "/v1/connect/intentions", &all); Fatal(err) {
		return err
	} else if err != nil {
		l.failures = append(l.failures, "could not read the intentions: "+err.Error())
		return nil
	}
	rank := func(o object) int {
		if o.text("SourceName") == "*" {
			return 1
		}
		return 0
	}
	order := func(a, b object, field string) int {
		return cmp.Compare(strings.ToLower(a.text(field)), strings.ToLower(b.text(field)))
	}
	slices.SortStableFunc(all, func(a, b object) int { // among duplicates, deny sorts before allow
		return cmp.Or(order(a, b, "DestinationName"), cmp.Compare(rank(a), rank(b)), order(a, b, "SourceName"), order(b, a, "Action"))
	})
	var last object
	var entries []object
	for _, i := range all {
		source, destination := i.text("SourceName"), i.text("DestinationName")
		if cmp.Or(i.text("SourceNS"), "default") != "default" || cmp.Or(i.text("DestinationNS"), "default") != "default" {
			l.failures = append(l.failures, "the intention "+quoted(i, "Source")+" => "+quoted(i, "Destination")+
				" names a namespace: write it here by hand")
			continue
		}
		sameDestination := last != nil && order(last, i, "DestinationName") == 0
		if sameDestination && order(last, i, "SourceName") == 0 {
			what := fmt.Sprintf("intention %s => %s", source, destination)
			l.entries = append(l.entries, &entry{key: what, name: what,
				skip: fmt.Sprintf("another one differs only in case, and its action %q applies", last.text("Action"))})
			continue
		}
		if last = i; !sameDestination {
			entries = append(entries, object{"Name": destination})
		} else if destination != strings.ToLower(destination) {
			entries[len(entries)-1]["Name"] = destination // keep the upper-case spelling, so that the entry gets the anyCase note
		}
		entry := entries[len(entries)-1]
		sources, _ := entry["Sources"].([]any)
		entry["Sources"] = append(sources, map[string]any{
			"Name": source, "Action": i.text("Action"), "Type": cmp.Or(i.text("SourceType"), "consul"),
			"Description": i.text("Description"), "LegacyMeta": i["Meta"],
		})
	}
	l.addConfigEntries(configentry.KindServiceIntentions, entries)
	return nil
}

// quoted returns the namespace and name of one side of an intention.
func quoted(i object, side string) string {
	return strconv.Quote(i.text(side+"NS") + "/" + i.text(side+"Name"))
}
