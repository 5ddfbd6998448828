package remote

import (
	"context"

	"consul.internal/internal/cpu"
	"consul.internal/rpc"
	"google.golang.org/grpc/metadata"
)

// classHeader carries the call's cpu.Class.
const classHeader = "consul-class"

// callClass returns the class of an incoming call.
func callClass(ctx context.Context, method string, in any) cpu.Class {
	if values := metadata.ValueFromIncomingContext(ctx, classHeader); len(values) > 0 {
		if class, ok := cpu.ParseClass(values[0]); ok {
			return class
		}
	}
	return classOfOldCall(method, in)
}

// classOfOldCall guesses the class of a call from release 0.7.0 or earlier, which sends none. It goes with that release.
func classOfOldCall(method string, in any) cpu.Class {
	switch method {
	case rpc.QueryExecute.Name, rpc.QueryExecuteRemote.Name, rpc.CatalogDatacenters.Name, rpc.CoordinateNodes.Name, rpc.ZoneFetch.Name:
		return cpu.Internal // DNS may wait for these
	case rpc.CatalogNode.Name, rpc.HealthNode.Name:
		return cpu.Internal // an agent reads its own node to synchronise it
	}
	if read := rpc.ReadOf(in); read != nil && read.DataID == "" { // replication sets DataID
		return cpu.Read
	}
	return cpu.Internal
}
