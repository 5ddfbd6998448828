package main

import (
	"context"
	"fmt"
	"maps"
	"net/http"

	"go.uber.org/zap"

	"consul.internal/model/catalog"
	"consul.internal/model/kv"
)

// nodeAddress is a placeholder address for the catalog node that represents the cluster. Clients never connect to it, because every
// instance has its own address.
const nodeAddress = "kubernetes.invalid"

// readNode returns the catalog node that represents the cluster, or nil. It also returns an index that changes whenever the node or
// one of its services changes.
func (t *target) readNode(ctx context.Context) (*catalog.Node, uint64, error) {
	var out struct{ Node *catalog.Node }
	meta, err := t.consul.do(ctx, http.MethodGet, "/v1/catalog/node-services/"+t.node+"?consistent&filter=Port==-1", nil, &out)
	if err != nil {
		return nil, 0, err
	}
	switch {
	case out.Node == nil || out.Node.Meta[catalog.MetaKubernetes] == t.clusterID:
		return out.Node, meta.Index, nil
	case out.Node.Meta[catalog.MetaKubernetes] == "":
		return nil, 0, fmt.Errorf("node %s belongs to an agent or another program: choose another -consul-node-name", t.node)
	}
	return nil, 0, fmt.Errorf("node %s belongs to another Kubernetes cluster: choose another -consul-node-name, "+
		"or deregister the node if that cluster is gone", t.node)
}

// ensureNode creates or corrects the cluster's node, and returns its index as readNode does.
func (t *target) ensureNode(ctx context.Context) (uint64, error) {
	have, index, err := t.readNode(ctx)
	if err != nil {
		return 0, err
	}
	want := catalog.Node{Name: t.node, Address: nodeAddress}
	if have != nil {
		want = *have
	}
	meta := map[string]string{metaSource: sourceKubernetes, catalog.MetaKubernetes: t.clusterID}
	maps.Copy(meta, want.Meta)
	want.Meta = meta
	var ops []kv.Op
	// Make the leader expect heartbeats only if they are supported. An old agent cannot forward heartbeats, so the node would turn
	// critical.
	switch t.heart.support() {
	case supported:
		meta[catalog.MetaHeartbeat] = t.criticalAfter.String()
	case unsupported:
		delete(meta, catalog.MetaHeartbeat)
		delete(meta, catalog.MetaStale)
		ops = append(ops, kv.Op{Check: &kv.CheckOp{Verb: kv.Delete, Check: catalog.Check{Node: t.node, CheckID: catalog.HeartbeatCheck}}})
	}
	if have != nil && have.SameContent(&want) {
		return index, nil
	}
	ops = append(ops, kv.Op{Node: &kv.NodeOp{Verb: kv.CAS, Node: want}})
	if _, err := t.consul.do(ctx, http.MethodPut, "/v1/txn", ops, nil); err != nil {
		return 0, fmt.Errorf("cannot register node %s, which requires node:write: %w", t.node, err)
	}
	t.log.Info("registered the node of the cluster", zap.String("node", t.node))
	_, index, err = t.readNode(ctx)
	return index, err
}
