package rpc

import (
	"reflect"
	"slices"
	"testing"

	"consul.internal/model/catalog"
)

// TestRepliesWithDefinitionsAreKnown fails for a new operation whose reply can contain the definition of a check.
func TestRepliesWithDefinitionsAreKnown(t *testing.T) {
	hiding := []string{
		CatalogService.Name, CatalogInventory.Name, CatalogSummary.Name, TxnApply.Name, TxnRead.Name,
		HealthService.Name, HealthNode.Name, HealthChecks.Name, HealthState.Name, QueryExecute.Name, QueryExecuteRemote.Name,
		ExternalTake.Name, // only for tokens that may write the check
	}
	for name, op := range All() {
		if hasDefinition(reflect.TypeOf(op.NewOut()), map[reflect.Type]bool{}) && !slices.Contains(hiding, name) {
			t.Errorf("%s can return the secrets of checks: hide them (server/authz/check_secrets.go), and list it here", name)
		}
	}
}

func hasDefinition(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return hasDefinition(t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			if (f.IsExported() || f.Anonymous) && hasDefinition(f.Type, seen) {
				return true
			}
		}
	}
	return t == reflect.TypeFor[catalog.CheckDefinition]()
}
