package situation

import (
	"context"
	"time"

	"consul.internal/model/condition"
	"consul.internal/model/history"
	"consul.internal/rpc"
)

// recentChanges returns the changes of the last hour, the newest first. It reads the lasting history, which carries the leader's
// timestamps.
func (r *reportBuilder) recentChanges(ctx context.Context, kind history.Kind, search string) []history.Entry {
	in := &rpc.RevisionListRequest{ReadOptions: r.stale(), Since: time.Hour, Kind: kind, Search: search}
	in.ForSecondary = true // lists the server's own copies, and so never waits for the primary
	out, err := rpc.Call(ctx, r.Caller, rpc.RevisionList, in)
	if err != nil {
		return nil // only a note is lost
	}
	return out.Entries
}

// noteDeletedZones mentions the DNS zones that were deleted within the last hour, because no failing check would reveal that
// their names are gone.
func (r *reportBuilder) noteDeletedZones(ctx context.Context) {
	var deleted []string
	seen := map[string]bool{}
	for _, c := range r.recentChanges(ctx, history.Zone, "") {
		if !seen[c.Name] && c.Verb == history.Deleted {
			deleted = append(deleted, c.Name)
		}
		seen[c.Name] = true
	}
	if len(deleted) > 0 {
		r.add(Finding{problem: condition.ZoneDeleted, Title: "A DNS zone was deleted",
			Text: "these DNS zones were deleted within the last hour: " + phrase(deleted)})
	}
}
