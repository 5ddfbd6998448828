package tls

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"
	"golang.org/x/sync/errgroup"

	"consul.internal/internal/version"
	"consul.internal/model/catalog"
	"consul.internal/model/trust"
)

// This file goes with the support for release 0.5.0.

const (
	// surveyTimeout limits how long silent datacenters delay a new root.
	surveyTimeout = 3 * time.Second
	// surveyReaders stays below the agent's limit on the connections of one client.
	surveyReaders = 100
)

// release5Warnings returns a warning if a server runs release 0.5.0 or earlier while an enrolled server is off. The command asks by
// itself, because the leader may be such a server.
func release5Warnings(client *api.Client) []string {
	ctx, cancel := context.WithTimeout(context.Background(), surveyTimeout)
	defer cancel()
	var machines []struct{ Value trust.Machine }
	options := &api.QueryOptions{AllowStale: true}
	if _, err := client.Raw().Query("/v1/"+trust.KindMachines, &machines, options.WithContext(ctx)); err != nil {
		return nil // the replacement needs more rights and a leader, and reports their lack
	}
	servers := map[string][]string{} // by datacenter
	for _, m := range machines {
		if dc := m.Value.Site.Datacenter; m.Value.Server {
			servers[dc] = append(servers[dc], m.Value.Name)
		}
	}
	var old, off []string
	var mu sync.Mutex
	var readers errgroup.Group
	readers.SetLimit(surveyReaders)
	for dc, names := range servers {
		readers.Go(func() error {
			running := runningServers(ctx, client, dc)
			mu.Lock()
			defer mu.Unlock()
			for _, name := range names {
				switch release, runs := running[catalog.Fold(name)]; {
				case !runs:
					off = append(off, name+" of "+dc)
				case version.IsRelease4(release), version.IsRelease5(release):
					old = append(old, name+" of "+dc)
				}
			}
			return nil
		})
	}
	_ = readers.Wait() // no reader fails
	if len(old) == 0 || len(off) == 0 {
		return nil
	}
	slices.Sort(old)
	slices.Sort(off)
	return []string{fmt.Sprintf("servers of release 0.5.0 or earlier (%s) will believe what the servers that are off (%s) learn from "+
		"a thief of the former root. After a theft, revoke the servers or sites that are off, and then repeat this command",
		strings.Join(old, ", "), strings.Join(off, ", "))}
}

// runningServers returns the versions of a datacenter's live servers, by folded name.
func runningServers(ctx context.Context, client *api.Client, datacenter string) map[string]string {
	options := &api.QueryOptions{Datacenter: datacenter, AllowStale: true}
	entries, _, _ := client.Health().Service("consul", "", false, options.WithContext(ctx)) // a silent datacenter counts as off
	failed := func(c *api.HealthCheck) bool {
		return c.CheckID == catalog.SerfHealth && c.Status == api.HealthCritical
	}
	versions := map[string]string{}
	for _, e := range entries {
		if e.Node != nil && e.Service != nil && !slices.ContainsFunc(e.Checks, failed) {
			versions[catalog.Fold(e.Node.Node)] = e.Service.Meta["version"]
		}
	}
	return versions
}
