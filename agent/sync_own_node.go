package agent

import (
	"context"
	"time"

	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
)

// nodeLook is how often the agent checks that its node is still in its view of the catalog.
const nodeLook = 2 * time.Second

// watchNode triggers a full synchronisation when this node disappears from the catalog. It polls the agent's view until ctx is
// done.
//
// The node is also missing from the view if the DNS token may not read it. Polling therefore backs off while the node is missing,
// and stops triggering synchronisations once the backoff reaches SyncInterval.
func (s *Syncer) watchNode(ctx context.Context) {
	var created uint64
	for misses := 0; ; {
		pause := sleep.Doubled(misses, nodeLook, s.cfg.SyncInterval)
		if !sleep.For(ctx, pause) {
			return
		}
		node, known := s.deps.Node(ctx)
		if !known { // Do not back off during an outage, because that is when the node is most likely to be deleted.
			continue
		}
		if isAgentsNode(node) {
			if created != 0 && node.CreateIndex != created { // The node was deleted, and a later write recreated it without its services.
				s.Now()
			}
			misses, created = 0, node.CreateIndex
			continue
		}
		misses++
		if misses > 1 && pause < s.cfg.SyncInterval { // ignore the first miss: the view may be lagging
			s.Now()
		}
	}
}

// isAgentsNode reports whether n, which may be nil, was registered by an agent.
// It decides from the metadata, which is missing from a deleted node that the leader has restored.
func isAgentsNode(n *catalog.Node) bool {
	return n != nil && n.Meta[catalog.VersionMetaKey] != ""
}
