package agent

import (
	"context"
	"strings"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// Default reasons for maintenance.
const (
	defaultNodeReason    = "Maintenance mode is enabled for this node, but no reason was provided. This is a default message."
	defaultServiceReason = "Maintenance mode is enabled for this service, but no reason was provided. This is a default message."
)

// maintenancePlan returns the check that puts a service into maintenance, or the node if
// serviceID is "".
func maintenancePlan(serviceID, reason, token string) *checkPlan {
	id, name, text := catalog.NodeMaintenance, "Node Maintenance Mode", defaultNodeReason
	if serviceID != "" {
		id, name, text = catalog.ServiceMaintenancePrefix+serviceID, "Service Maintenance Mode", defaultServiceReason
	}
	if reason != "" {
		text = strings.ToValidUTF8(reason, "\uFFFD")
	}
	return &checkPlan{id: id, token: token, check: &catalog.Check{
		CheckID: id, Name: name, Notes: text, Status: catalog.Critical, ServiceID: serviceID,
		ServiceTags: []string{}, Type: string(catalog.Maintenance),
	}}
}

// EnableServiceMaintenance puts a service into maintenance mode, which keeps it critical, even
// across restarts, until the mode is disabled. A service already in maintenance keeps its original
// reason. Like the other maintenance methods, it waits for the servers as RegisterService does.
func (l *Local) EnableServiceMaintenance(ctx context.Context, id, reason string) error {
	return l.change(ctx, "", []string{catalog.ServiceMaintenancePrefix + id}, func() error {
		e, ok := l.state.service(id)
		if !ok {
			return errUnknownService(id)
		}
		return l.reg.enable(maintenancePlan(id, reason, e.token))
	})
}

// DisableServiceMaintenance turns off maintenance mode for a service. It is idempotent.
func (l *Local) DisableServiceMaintenance(ctx context.Context, id string) error {
	check := catalog.ServiceMaintenancePrefix + id
	return l.change(ctx, "", []string{check}, func() error {
		if _, ok := l.state.service(id); !ok {
			return errUnknownService(id)
		}
		return l.reg.dropCheck(check)
	})
}

// EnableNodeMaintenance puts the whole node into maintenance.
func (l *Local) EnableNodeMaintenance(ctx context.Context, reason string) error {
	return l.change(ctx, "", []string{catalog.NodeMaintenance}, func() error { return l.reg.enable(maintenancePlan("", reason, "")) })
}

// DisableNodeMaintenance turns off maintenance mode for the node. It is idempotent.
func (l *Local) DisableNodeMaintenance(ctx context.Context) error {
	return l.change(ctx, "", []string{catalog.NodeMaintenance}, func() error { return l.reg.dropCheck(catalog.NodeMaintenance) })
}

func errUnknownService(id string) error {
	return fault.Newf(fault.NotFound, "Unknown service ID %q. Ensure that the service ID is passed, not the service name.", id)
}

func errUnknownCheck(id string) error {
	return fault.Newf(fault.NotFound, "Unknown check ID %q. Ensure that the check ID is passed, not the check name.", id)
}
