package containers

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// maxOwners is the maximum length of a chain of --network container:NAME references.
const maxOwners = 4

// sharedWith returns the name or ID of the container whose network c uses, as with --network container:NAME. It returns "" if c has
// its own network, or if the engine reports the shared addresses on c itself, as Podman does.
func (c *container) sharedWith() string {
	other, shared := strings.CutPrefix(c.HostConfig.NetworkMode, "container:")
	if !shared || len(c.NetworkSettings.Networks)+len(c.NetworkSettings.Ports) > 0 {
		return ""
	}
	return other
}

// inspectOwners inspects the chain of containers whose network c shares, and stores them in c.owners.
func (e engine) inspectOwners(ctx context.Context, c *container) error {
	for last := c; last.sharedWith() != "" && len(c.owners) < maxOwners; {
		next, err := e.inspect(ctx, last.sharedWith())
		if err != nil {
			return fmt.Errorf("cannot read the container whose network it uses: %w", err)
		}
		if next == nil {
			break
		}
		c.owners, last = append(c.owners, next), next
	}
	return nil
}

// network returns the container that has the addresses and published ports of c: c itself, or the one whose network it uses.
func (c *container) network() (*container, error) {
	last := c
	for _, next := range c.owners {
		// A restarted container gets a new network namespace. Containers that shared its old namespace lose connectivity.
		if !next.State.Running || next.State.Restarting || next.State.StartedAt.After(last.State.StartedAt) {
			return nil, fmt.Errorf("it has lost its network, because the container %s has stopped or restarted: restart both, starting that container first",
				next.name())
		}
		last = next
	}
	switch {
	case last.sharedWith() == "":
		return last, nil
	case len(c.owners) == maxOwners:
		return nil, errors.New("it gets its network through too many containers: name the one that has the network")
	}
	return nil, errors.New("the container whose network it uses is gone: create it anew with another network")
}

// howToPublish returns advice for the user on how to publish port so that it can be registered.
func (c *container) howToPublish(port string) string {
	switch {
	case c.Config.Labels["com.docker.swarm.task.id"] != "":
		return fmt.Sprintf("publish %s with mode=host, or set SERVICE_NETWORK to an overlay network, "+
			"because swarm's routing mesh does not show its ports", port)
	case len(c.owners) > 0:
		return fmt.Sprintf("publish %s on the container %s, whose network it uses", port, c.owners[len(c.owners)-1].name())
	}
	return "publish " + port
}
