package catalog

import "slices"

// Metadata keys of entries copied from or to a Consul cluster; see package bridge.
const (
	// MetaFollowed marks the nodes and services of a followed cluster. Its value is
	// FollowedCurrent or FollowedStale. As metadata, staleness reaches agents, saved names and the next
	// leader without a message of its own. An outage costs a write for each followed node.
	MetaFollowed    = "consul-followed"
	FollowedCurrent = "current"
	FollowedStale   = "stale"
	// MetaPublished marks the nodes that were written into a followed cluster. Its value is the
	// datacenter that wrote them.
	MetaPublished = "published-from"
)

// Followed reports whether the service was copied from a followed Consul cluster.
func (s *Service) Followed() bool { return s.Meta[MetaFollowed] != "" }

// Stale reports whether the node was copied from a followed cluster and may be out of date.
func (n *Node) Stale() bool { return n.Meta[MetaFollowed] == FollowedStale }

// AnyStale reports whether any instance was copied from a followed cluster and may be out of date.
func AnyStale(instances []*Instance) bool {
	return slices.ContainsFunc(instances, func(i *Instance) bool {
		mark := i.Service.Meta[MetaFollowed]
		return mark != "" && (mark == FollowedStale || i.Node.Stale())
	})
}
