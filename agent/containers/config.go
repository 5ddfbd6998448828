// Package containers registers the services of Docker's or Podman's containers.
//
// It reads the engine's API with GET requests only. Labels and environment variables come from the author of an image, so
// they are not trusted. docs/reference/sources.md describes them.
package containers

import (
	"context"
	"net"
	"net/netip"
	"time"

	"go.uber.org/zap"

	"consul.internal/agent"
	"consul.internal/internal/reconcile"
)

const (
	// compareEvery is the maximum interval between reconciliations with the engine. It is also how long inspection results are
	// cached.
	compareEvery = 30 * time.Second
	// compareGap is the minimum interval between reconciliations. It batches the several events that one container start causes.
	compareGap = 100 * time.Millisecond
	// compareTimeout bounds all engine requests of one reconciliation. inspectTimeout bounds the requests for one container,
	// because an engine can hang on a single container.
	compareTimeout = 20 * time.Second
	inspectTimeout = 3 * time.Second
	// inspectors is the number of containers that are inspected at the same time.
	inspectors = 4
	// maxReply and maxEvent are the maximum sizes of an engine reply and of an event, in bytes. They are large because replies and
	// events include all labels.
	maxReply = 16 << 20
	maxEvent = 1 << 20
	// maxContainers limits the number of running containers. maxInstances limits the total number of their service instances.
	maxContainers = 4096
	maxInstances  = 4096
)

// Config holds the "containers" configuration block, plus the node's name and addresses.
type Config struct {
	Enabled    bool
	Socket     string // the path of the engine's Unix socket
	Network    string // containers in this network are registered with their own address; optional
	ImageNames bool   // accept a SERVICE_NAME or SERVICE_ID that is set by the image
	Unnamed    bool   // without a SERVICE_NAME, name the service after the image

	NodeName string
	Address  netip.Addr // the node's advertised address
	// OtherAddress is the node's advertised address of the other IP family, if it has one.
	OtherAddress netip.Addr
	File         string // optional; persists state that cannot be read from the engine again
}

type Deps struct {
	Target reconcile.Target[string, *agent.ContainerInstance]
	Dial   func(ctx context.Context, network, addr string) (net.Conn, error)
	Logger *zap.Logger
}
