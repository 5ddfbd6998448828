package catalog

import "slices"

// Metadata keys of entries copied from or to a Consul cluster; see package bridge.
const (
	// MetaFollowed marks the nodes and services copied from a followed Consul cluster. Its value is FollowedCurrent or
	// FollowedStale.
	//
	// Staleness is stored as metadata so that it reaches agents, their disk caches and the next leader without a dedicated message.
	// The cost is one write per followed node during an outage.
	MetaFollowed    = "consul-followed"
	FollowedCurrent = "current"
	FollowedStale   = "stale"
	// MetaPublished marks the nodes that were written into a followed cluster. Its value is the
	// datacenter that wrote them.
	MetaPublished = "published-from"
)

// Followed reports whether the service was copied from a followed Consul cluster.
func (s *Service) Followed() bool { return s.Meta[MetaFollowed] != "" }

// Stale reports whether the node's data may be out of date. Either the node comes from a followed Consul cluster that is
// unresponsive, or the leader has set MetaStale based on its heartbeats.
func (n *Node) Stale() bool { return n.Meta[MetaFollowed] == FollowedStale || n.Meta[MetaStale] != "" }

// AnyStale reports whether any instance may be out of date because of an unresponsive followed cluster or missed heartbeats.
func AnyStale(instances []*Instance) bool {
	return slices.ContainsFunc(instances, func(i *Instance) bool {
		mark := i.Service.Meta[MetaFollowed]
		return (mark != "" && (mark == FollowedStale || i.Node.Stale())) || i.missesHeartbeats()
	})
}
