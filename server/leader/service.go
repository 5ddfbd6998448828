package leader

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"consul.internal/catalog"
	"consul.internal/internal/version"
	"consul.internal/kv"
	"consul.internal/rpc"
)

// registerAttempts allows for two conflicts: a starting agent registers its node, then its service.
const registerAttempts = 3

// registerServer registers what the catalog lacks of a living server: its node, its instance of
// the service "consul" and, unless it is passing already, its health. The server's agent writes
// the first two as well, so they are written with check-and-set.
func (r *Reconciler) registerServer(ctx context.Context, m Member, passing bool) error {
	var failed kv.Failed
	for range registerAttempts {
		have, err := rpc.Call(ctx, r.Caller, rpc.CatalogNode, &rpc.NodeRequest{ReadOptions: local(), Node: m.Name})
		if err != nil {
			return err
		}
		ops := serverOps(m, have, passing)
		if len(ops) == 0 {
			return nil
		}
		out, err := rpc.Call(ctx, r.Caller, rpc.TxnApply, &rpc.TxnRequest{Ops: ops})
		if err != nil || len(out.Errors) == 0 {
			return err
		}
		failed = out.Errors
	}
	return fmt.Errorf("register server %q in the catalog: %w", m.Name, failed)
}

// serverOps returns the operations that complete the catalog's entries of a living server.
func serverOps(m Member, have *rpc.NodeReply, passing bool) []kv.Op {
	var ops []kv.Op
	if have.Node == nil {
		ops = append(ops, kv.Op{Node: &kv.NodeOp{Verb: kv.CAS, Node: *m.node()}})
	}
	want, current := OwnService(m.Server), false
	if i := slices.IndexFunc(have.Services, func(s *catalog.Service) bool { return catalog.EqualFold(s.ID, want.ID) }); i >= 0 {
		old := have.Services[i]
		current = old.SameContent(want) || isExtended(old, want)
		want.ModifyIndex = old.ModifyIndex
	}
	if !current {
		ops = append(ops, kv.Op{Service: &kv.ServiceOp{Verb: kv.CAS, Node: m.Name, Service: *want}})
	}
	if !passing || have.Node == nil {
		ops = append(ops, kv.Op{Check: &kv.CheckOp{Verb: kv.Set, Check: *health(m.Name, catalog.Passing, aliveOutput)}})
	}
	return ops
}

// isExtended reports whether have is want with tags, metadata, checks or another port from the
// configuration of its server. Its agent keeps such an entry up to date.
func isExtended(have, want *catalog.Service) bool {
	if !have.EnableTagOverride {
		return false
	}
	for k, v := range want.Meta {
		if have.Meta[k] != v {
			return false
		}
	}
	return true
}

// OwnService returns the "consul" service of a server.
func OwnService(s *ServerInfo) *catalog.Service {
	// All servers speak the same protocol versions.
	meta := map[string]string{
		"raft_version": "3", "serf_protocol_current": "2", "serf_protocol_min": "1", "serf_protocol_max": "5",
		"non_voter": strconv.FormatBool(s.NonVoter), "read_replica": strconv.FormatBool(s.NonVoter),
		"version": cmp.Or(s.Version, version.Human()),
	}
	return &catalog.Service{
		ID: catalog.ServiceConsul, Name: catalog.ServiceConsul, Port: s.Port,
		Tags: []string{}, Weights: catalog.DefaultWeights, Meta: meta,
	}
}
