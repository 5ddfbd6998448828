package agent

import (
	"context"
	"time"

	"consul.internal/acl"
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

// nodeSight tracks whether the last comparison may have been blind. A server that cannot check the agent token omits the node from its
// reads without an error, so the comparison finds nothing to deregister. It is repeated once the servers accept a write of the node.
type nodeSight int

const (
	nodeSeen nodeSight = iota
	nodeUnseen
	nodeWritten // another comparison is due
	nodeReread  // no further one follows, even if the node stays unseen
)

// read notes the node that a comparison has found, which may be nil.
func (s *nodeSight) read(node *catalog.Node) {
	if node != nil {
		*s = nodeSeen
	} else if *s == nodeSeen {
		*s = nodeUnseen
	}
}

// wrote notes the result of a write of the node. A denial by the down policy counts for the pass, which is then retried soon.
func (s *nodeSight) wrote(err error, p *pass) {
	if acl.DeniedByDownPolicy(err) {
		*s, p.outcome[nodeKey] = nodeUnseen, err
	} else if err == nil && *s == nodeUnseen {
		*s = nodeWritten
	}
}
