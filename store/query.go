package store

import (
	"context"

	"consul.internal/model/query"
	"consul.internal/store/fsm"
)

// PutQuery creates a prepared query or, if update is true, replaces the query with the same ID.
func PutQuery(ctx context.Context, s *Store, q *query.Query, update bool) (uint64, error) {
	_, index, err := s.apply(ctx, fsm.TypeQuery, &fsm.ChangeQuery{Query: q, Update: update})
	return index, err
}

func DeleteQuery(ctx context.Context, s *Store, id string) (uint64, error) {
	_, index, err := s.apply(ctx, fsm.TypeQuery, &fsm.ChangeQuery{Delete: id})
	return index, err
}
