package edge

import (
	"context"
	"fmt"
	"time"

	"consul.internal/model/dnszone"
	"consul.internal/model/history"
	"consul.internal/rpc"
)

// leaderWait is how long RemovedName waits for the leader, before it falls back to any server.
const leaderWait = 500 * time.Millisecond

// RemovedName describes when a service or a name in a DNS zone was removed, and by whom. Either name may be empty. It returns ""
// if the servers remember no removal that the token may read.
func (b *Base) RemovedName(ctx context.Context, target rpc.Target, service, record string) string {
	in := rpc.RemovalFindRequest{ReadOptions: rpc.ReadOptions{Target: target}, Service: service, Record: record}
	short, cancel := rpc.WithTimeout(ctx, leaderWait)
	defer cancel()
	out, err := rpc.Call(short, b.Caller, rpc.RemovalFind, new(in))
	if err != nil {
		in.Consistency = rpc.Stale
		out, err = rpc.Call(ctx, b.Caller, rpc.RemovalFind, &in)
	}
	if err != nil || out.Removal == nil {
		return ""
	}
	r := out.Removal
	what := "the last instance of the service " + r.Name
	if out.Zone != "" {
		what = "the last record of " + dnszone.Display(r.Name)
	}
	return fmt.Sprintf("%s was removed at %s by %s", what, r.At.UTC().Format(time.RFC3339), Remover(r.Author))
}

// Remover formats the author of a removal for use in a sentence.
func Remover(a history.Author) string {
	switch {
	case a.Via == "":
		return "an unknown author"
	case a.Via == history.ViaAPI:
		return "an API request whose token was not checked"
	case a.Via == history.ViaServers:
		return "the servers"
	case a.Via == history.ViaReplication:
		return "a change in the primary datacenter"
	case a.Name == "" && a.Accessor == "":
		return "a " + string(a.Via)
	case a.Name != "" && a.Accessor != "":
		return fmt.Sprintf("the %s %q (%s)", a.Via, a.Name, a.Accessor)
	}
	return fmt.Sprintf("the %s %s", a.Via, a.Name+a.Accessor)
}
