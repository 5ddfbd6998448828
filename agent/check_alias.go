package agent

import (
	"context"
	"strings"
	"sync"

	"consul.internal/checks"
	"consul.internal/model/definition"
	"consul.internal/rpc"
)

// aliasReader reads the checks that alias checks depend on.
type aliasReader struct {
	node   string // name of this node
	state  *state
	caller rpc.Caller
	target func(token string) rpc.Target
}

// read returns the checks that an alias check depends on. It reads them from memory if they
// belong to this node, and from the servers otherwise.
func (f *aliasReader) read(ctx context.Context, id string, d *definition.Check, last uint64) (checks.AliasState, error) {
	if d.AliasNode == "" || strings.EqualFold(d.AliasNode, f.node) {
		return f.readLocal(ctx, id, d.AliasService, last)
	}
	return f.readRemote(ctx, d, last)
}

func (f *aliasReader) readLocal(ctx context.Context, id, service string, last uint64) (checks.AliasState, error) {
	for {
		version, bell := f.state.watch()
		if last == 0 || version > last {
			found, exists := f.state.aliased(id, service)
			return checks.AliasState{Checks: found, Found: exists, Index: version}, nil
		}
		select {
		case <-bell:
		case <-ctx.Done():
			return checks.AliasState{}, ctx.Err()
		}
	}
}

func (f *aliasReader) readRemote(ctx context.Context, d *definition.Check, last uint64) (checks.AliasState, error) {
	// A stale read, so that alias checks work without a leader.
	req := rpc.NodeRequest{Node: d.AliasNode, ReadOptions: rpc.ReadOptions{Target: f.target(d.Token), Consistency: rpc.Stale}}
	if last != 0 {
		if err := f.await(ctx, req, last); err != nil {
			return checks.AliasState{}, err
		}
	}
	health, err := rpc.Call(ctx, f.caller, rpc.HealthNode, &req)
	if err != nil {
		return checks.AliasState{}, err
	}
	node, err := rpc.Call(ctx, f.caller, rpc.CatalogNode, &req)
	if err != nil {
		return checks.AliasState{}, err
	}
	index := max(health.Index, node.Index, 1)
	if index < last {
		index = 0 // a snapshot was restored: report the current state immediately
	}
	out := checks.AliasState{Found: node.Node != nil && d.AliasService == "", Index: index}
	for _, svc := range node.Services {
		out.Found = out.Found || svc.ID == d.AliasService
	}
	for _, c := range health.Checks {
		if inAlias(c, d.AliasService) {
			out.Checks = append(out.Checks, c)
			out.Found = out.Found || c.ServiceID == d.AliasService
		}
	}
	return out, nil
}

// await blocks until the index of a node's checks or services exceeds last. Watching only the checks would miss the removal of a
// service that has no checks.
func (f *aliasReader) await(ctx context.Context, req rpc.NodeRequest, last uint64) error {
	ctx, stop := context.WithCancel(ctx)
	req.MinIndex = last
	first := make(chan error, 2)
	var wg sync.WaitGroup
	wg.Go(func() {
		_, err := rpc.Call(ctx, f.caller, rpc.HealthNode, &req)
		first <- err
	})
	wg.Go(func() {
		_, err := rpc.Call(ctx, f.caller, rpc.CatalogNode, &req)
		first <- err
	})
	err := <-first
	stop()
	wg.Wait()
	return err
}
