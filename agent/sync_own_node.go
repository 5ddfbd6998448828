package agent

import (
	"context"
	"time"

	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
)

// nodeLook is how often the agent looks for its own node in its view.
const nodeLook = 2 * time.Second

// watchNode triggers a comparison when this node has left the catalog, until ctx is done. The view also lacks a node that the
// DNS token may not read, so the looks become rarer while the node stays away, and then leave it to the regular comparisons.
func (s *Syncer) watchNode(ctx context.Context) {
	var created uint64
	for misses := 0; ; {
		pause := sleep.Doubled(misses, nodeLook, s.cfg.SyncInterval)
		if !sleep.For(ctx, pause) {
			return
		}
		node, known := s.deps.Node(ctx)
		if known && isAgentsNode(node) {
			if created != 0 && node.CreateIndex != created { // any write of this agent brings a deleted node back, but not its services
				s.Now()
			}
			misses, created = 0, node.CreateIndex
			continue
		}
		misses++
		if known && misses > 1 && pause < s.cfg.SyncInterval { // at the first miss, the view may only lag behind
			s.Now()
		}
	}
}

// isAgentsNode reports whether an agent has written a node, which may be nil. The leader puts a deleted node back without metadata.
func isAgentsNode(n *catalog.Node) bool {
	return n != nil && n.Meta[catalog.VersionMetaKey] != ""
}
