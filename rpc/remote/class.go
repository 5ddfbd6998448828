package remote

import (
	"context"

	"consul.internal/internal/cpu"
	"google.golang.org/grpc/metadata"
)

// classHeader carries the call's cpu.Class.
const classHeader = "consul-class"

// callClass returns the class of an incoming call, or cpu.Internal if it names no known class.
func callClass(ctx context.Context) cpu.Class {
	if values := metadata.ValueFromIncomingContext(ctx, classHeader); len(values) > 0 {
		if class, ok := cpu.ParseClass(values[0]); ok {
			return class
		}
	}
	return cpu.Internal
}
