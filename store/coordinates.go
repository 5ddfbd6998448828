package store

import (
	"context"

	"consul.internal/model/catalog"
	"consul.internal/store/fsm"
)

// UpdateCoordinates stores the network coordinates of nodes in one log entry. Nodes that are
// not in the catalog are ignored.
func UpdateCoordinates(ctx context.Context, s *Store, updates []catalog.NodeCoordinate) error {
	_, _, err := s.apply(ctx, fsm.TypeCoordinates, &fsm.UpdateCoordinates{Nodes: updates})
	return err
}
