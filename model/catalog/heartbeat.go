package catalog

import (
	"slices"
	"time"
)

// Node heartbeats. A node without an agent can expect heartbeats from the program that syncs its services. When the heartbeats
// stop, the leader marks the node with metadata and a check. Both are ordinary catalog data, so they reach agents and the next
// leader without a new message format.
const (
	// MetaHeartbeat is the node metadata key that enables heartbeats. Its value, such as "10m", is how long the node may go without
	// a heartbeat before it turns critical. With "0s" the node turns stale but never critical.
	MetaHeartbeat = "consul-heartbeat"
	// MetaStale is the metadata key with which the leader marks a heartbeat node as stale. Its value is StaleSilent or
	// StaleOutdated.
	MetaStale     = "consul-stale"
	StaleSilent   = "silent"   // no heartbeat arrives
	StaleOutdated = "outdated" // heartbeats arrive, but their sender cannot keep the node up to date
	// HeartbeatCheck is the ID of the critical check that the leader adds to a node whose heartbeats have stopped.
	HeartbeatCheck = "_heartbeat"
	// HeartbeatStaleAfter is how long after its last heartbeat a node turns stale. It is longer than a standby needs to take over a
	// Kubernetes Lease.
	HeartbeatStaleAfter = 30 * time.Second
)

// MetaKubernetes marks the catalog node that represents a Kubernetes cluster. Its value is the UID of the cluster's kube-system
// namespace.
const MetaKubernetes = "external-k8s-cluster"

// Heartbeat reports whether the node expects heartbeats, and how long it may go without one before it turns critical; zero means
// never. A node copied from another cluster expects no heartbeats, because they are sent to that cluster.
func (n *Node) Heartbeat() (criticalAfter time.Duration, expected bool) {
	text := n.Meta[MetaHeartbeat]
	if text == "" || n.Meta[MetaFollowed] != "" || n.Meta[MetaPublished] != "" {
		return 0, false
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, true
	}
	return max(d, HeartbeatStaleAfter), true
}

// missesHeartbeats reports whether the instance is stale for lack of heartbeats. It returns false once the leader has made the node
// critical. Without this exception, a service with instances in one dead cluster would have stale answers forever, even if it also
// runs elsewhere.
func (i *Instance) missesHeartbeats() bool {
	return i.Node.Meta[MetaStale] != "" && !slices.ContainsFunc(i.Checks, func(c *Check) bool { return c.CheckID == HeartbeatCheck })
}
