package store

import (
	"reflect"
	"testing"

	"consul.internal/store/fsm"
	"consul.internal/store/state"
)

func TestRestoredInto(t *testing.T) {
	type cluster = state.Cluster
	for name, tt := range map[string]struct {
		now, saved, want cluster
		shared           uint16
	}{
		"same cluster":    {cluster{ID: "a"}, cluster{ID: "a"}, cluster{ID: "a"}, fsm.OutageLevel},
		"new cluster":     {cluster{ID: "b"}, cluster{ID: "a"}, cluster{ID: "b", Origin: "a"}, fsm.OutageLevel},
		"restored before": {cluster{ID: "c"}, cluster{ID: "b", Origin: "a"}, cluster{ID: "c", Origin: "a"}, fsm.OutageLevel},
		"secondary": {
			cluster{ID: "b", Source: "y"}, cluster{ID: "a", Source: "x"}, cluster{ID: "b", Origin: "a", Source: "x"}, fsm.OutageLevel,
		},
		"own archive without a source":   {cluster{ID: "a", Source: "x"}, cluster{ID: "a"}, cluster{ID: "a", Source: "x"}, fsm.OutageLevel},
		"other archive without a source": {cluster{ID: "b", Source: "x"}, cluster{ID: "a"}, cluster{ID: "b", Origin: "a"}, fsm.OutageLevel},
		"during an upgrade":              {cluster{ID: "c"}, cluster{ID: "b", Origin: "a", Source: "x"}, cluster{ID: "c"}, fsm.MeshLevel},
	} {
		tt.want.Epoch = 1
		if got := restoredInto(tt.now, tt.saved, tt.shared); !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: %+v, want %+v", name, got, tt.want)
		}
	}
}
