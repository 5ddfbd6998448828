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
	// replicaWait limits AwaitReplica, because the primary may be down or change all the time.
	replicaWait = 10 * time.Second
	replicaPoll = 200 * time.Millisecond
)

// AwaitReplica waits until a secondary datacenter has the primary's entries of the named kind. Such entries are
// read here but written there, so a comparison would otherwise miss the latest changes, its own included.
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
	// A failed read leaves its result empty, and the comparison then reports the cause.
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

// in returns c for another datacenter.
func (c *Cluster) in(datacenter string) *Cluster {
	at, client := *c, *c.Client
	at.Client, client.Datacenter = &client, datacenter
	return &at
}

// sharedVersions returns the version of each entry that is not local to its datacenter.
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
