package leader

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"consul.internal/internal/version"
	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/rpc"
)

// registerAttempts allows for two CAS conflicts with a starting agent, which registers its service too.
const registerAttempts = 3

// registerServer adds the "consul" service and the health check to a live server's node. It skips the check if passing is true.
// It writes the service with check-and-set, because the server's agent writes it too. It never creates the node, which may just
// have been renamed.
func (r *Reconciler) registerServer(ctx context.Context, m Member, passing bool) error {
	var failed kv.TxnError
	for range registerAttempts {
		have, err := rpc.Call(ctx, r.Caller, rpc.CatalogNode, &rpc.NodeRequest{ReadOptions: local(), Node: m.Name})
		if err != nil {
			return err
		}
		if have.Node == nil {
			r.recheckSoon(m.Name)
			return nil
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
	return fmt.Errorf("could not register server %q in the catalog: %w", m.Name, failed)
}

// serverOps returns the operations that bring a live server's catalog entries up to date.
func serverOps(m Member, have *rpc.NodeReply, passing bool) []kv.Op {
	var ops []kv.Op
	want, current := OwnService(m.Server), false
	if i := slices.IndexFunc(have.Services, func(s *catalog.Service) bool { return catalog.EqualFold(s.ID, want.ID) }); i >= 0 {
		old := have.Services[i]
		current = old.SameContent(want) || isExtended(old, want)
		want.ModifyIndex = old.ModifyIndex
	}
	if !current {
		ops = append(ops, kv.Op{Service: &kv.ServiceOp{Verb: kv.CAS, Node: m.Name, Service: *want}})
	}
	if !passing {
		ops = append(ops, kv.Op{Check: &kv.CheckOp{Verb: kv.Set, Check: *health(m.Name, catalog.Passing, aliveOutput)}})
	}
	return ops
}

// isExtended reports whether the registered service is the expected one, extended with tags,
// metadata, checks or a port from the server's configuration. That server's agent maintains such
// an entry itself.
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

// isOwnService reports whether a service is one that OwnService has described, and not an operator's registration under that name.
func isOwnService(s *catalog.Service) bool {
	return s.ID == catalog.ServiceConsul && s.Meta["raft_version"] != ""
}

// OwnService returns the "consul" service registration that advertises a server.
func OwnService(s *ServerInfo) *catalog.Service {
	// All servers speak the same protocol versions.
	meta := map[string]string{
		"raft_version": "3", "serf_protocol_current": "2", "serf_protocol_min": "1", "serf_protocol_max": "5",
		"non_voter": strconv.FormatBool(s.NonVoter), "read_replica": strconv.FormatBool(s.NonVoter),
		"version": cmp.Or(s.Version, version.Version),
	}
	return &catalog.Service{
		ID: catalog.ServiceConsul, Name: catalog.ServiceConsul, Port: s.Port,
		Tags: []string{}, Weights: catalog.DefaultWeights, Meta: meta,
	}
}
