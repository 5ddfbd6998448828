package situation

import (
	"context"
	"time"

	"consul.internal/model/history"
	"consul.internal/rpc"
)

// noteDeletedZones mentions the DNS zones that were deleted within the last hour, because no check fails for their names.
func (r *reading) noteDeletedZones(ctx context.Context) {
	in := &rpc.RevisionListRequest{ReadOptions: r.stale(), Since: time.Hour, Kind: history.Zone}
	in.ForSecondary = true // lists the server's own copies, and so never waits for the primary
	out, err := rpc.Call(ctx, r.Caller, rpc.RevisionList, in)
	if err != nil {
		return // only a note is lost
	}
	var deleted []string
	seen := map[string]bool{}
	for _, c := range out.Entries { // the newest comes first
		if !seen[c.Name] && c.Verb == history.Deleted {
			deleted = append(deleted, c.Name)
		}
		seen[c.Name] = true
	}
	if len(deleted) > 0 {
		r.add(Finding{State: Note, Topic: TopicPolicy, Title: "A DNS zone was deleted",
			Text: "these DNS zones were deleted within the last hour: " + phrase(deleted), Next: lookBack})
	}
}
