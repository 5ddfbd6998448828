package state

import (
	"strings"

	"github.com/hashicorp/go-memdb"

	"consul.internal/model/catalog"
)

// destinationInMaintenance reports whether row is a sidecar whose service is in maintenance mode. The sidecar's alias check cannot
// tell: it turns critical for maintenance just as for any failure.
func destinationInMaintenance(tx *memdb.Txn, row *serviceRow) bool {
	id := row.Service.Proxy.DestinationServiceID
	if id == "" {
		return false
	}
	_, found := first[*catalog.Check](tx, tableChecks, primary, checkKey(row.Node, catalog.ServiceMaintenancePrefix+id))
	return found
}

// maintenanceChanged handles a change to the check c. If c is a service's maintenance check, it publishes that service's sidecars
// to the feed.
func (t *Txn) maintenanceChanged(c *catalog.Check) {
	id, ok := strings.CutPrefix(catalog.Fold(c.CheckID), catalog.ServiceMaintenancePrefix)
	if !ok {
		return
	}
	for row := range withPrefix[*serviceRow](t.reader(tableServices), tableServices, primary, nodeKey(c.Node)) {
		if catalog.EqualFold(row.Service.Proxy.DestinationServiceID, id) {
			t.instanceChanged(row, false)
		}
	}
}
