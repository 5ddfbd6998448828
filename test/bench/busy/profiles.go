//go:build linux

package main

import (
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"

	"golang.org/x/sync/errgroup"
)

// startProfiles records a CPU profile and a runtime trace of the leader and the client agent, if -profiles asks for them.
// The returned function waits for the files.
func (b *bench) startProfiles(c *cluster, load string, round int) (wait func() error) {
	var group errgroup.Group
	if b.profiles == "" {
		return group.Wait
	}
	for _, a := range c.asked() {
		role := "server"
		if a == c.client {
			role = "client"
		}
		for _, kind := range []string{"profile", "trace"} {
			group.Go(func() error {
				ctx, cancel := context.WithTimeout(context.Background(), b.length+patience)
				defer cancel()
				data, err := c.admin(a).read(ctx, get(fmt.Sprintf("/debug/pprof/%s?seconds=%.0f", kind, math.Ceil(b.length.Seconds()))))
				if err != nil {
					return err
				}
				name := fmt.Sprintf("%s-%s-%s-%s-%d.%s", c.plan.name, load, c.side, role, round, kind)
				return os.WriteFile(filepath.Join(b.profiles, name), data, 0o644)
			})
		}
	}
	return group.Wait
}
