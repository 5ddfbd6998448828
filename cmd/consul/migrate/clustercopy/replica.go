package clustercopy

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"consul.internal/internal/sleep"
)

const (
	// replicaWait is the timeout of AwaitReplica. Replication may never catch up if the primary datacenter is down or keeps
	// changing.
	replicaWait = 10 * time.Second
	replicaPoll = 200 * time.Millisecond
)

// AwaitReplica waits until c, if it is a secondary datacenter, has replicated the primary's entries of the named kind. These
// entries are written to the primary but read from the secondary. Without the wait, a comparison could miss recent writes, even
// those of this command.
func AwaitReplica(ctx context.Context, c *Cluster, kind string) {
	at := slices.IndexFunc(Kinds(), func(k Kind) bool { return k.Name == kind && k.replicated })
	if at < 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, replicaWait)
	defer cancel()
	var primary struct{ Datacenter string }
	var own []struct{ Datacenter string }
	var replication struct{ ReplicationType string }
	// Ignore read errors. A failed read leaves its result empty, and the comparison that follows reports the cause.
	_, _ = c.Do(ctx, http.MethodGet, "/v1/operator/federation/primary", nil, &primary)
	if primary.Datacenter == "" {
		return
	}
	_, _ = c.Do(ctx, http.MethodGet, "/v1/catalog/service/consul", nil, &own)
	if len(own) > 0 && own[0].Datacenter == primary.Datacenter {
		return
	}
	if kind == tokens().Name {
		if _, _ = c.Do(ctx, http.MethodGet, "/v1/acl/replication", nil, &replication); replication.ReplicationType != "tokens" {
			return
		}
	}
	for {
		there, err := Kinds()[at].sharedVersions(ctx, c.in(primary.Datacenter))
		if err != nil {
			return
		}
		here, err := Kinds()[at].sharedVersions(ctx, c)
		if err != nil || maps.Equal(here, there) || !sleep.For(ctx, replicaPoll) {
			return
		}
	}
}

// in returns a copy of c that sends its requests to the given datacenter.
func (c *Cluster) in(datacenter string) *Cluster {
	at, client := *c, *c.Client
	at.Client, client.Datacenter = &client, datacenter
	return &at
}

// sharedVersions returns the versions of c's entries by key, omitting datacenter-local entries such as local tokens.
func (k Kind) sharedVersions(ctx context.Context, c *Cluster) (map[string]string, error) {
	l, err := k.list(ctx, c)
	if err != nil {
		return nil, err
	}
	versions := map[string]string{}
	for _, e := range l.entries {
		if e.body["Local"] != true {
			versions[e.key] = e.version()
		}
	}
	return versions, nil
}
