package store

import (
	"reflect"
	"testing"

	"consul.internal/store/state"
)

func TestRestoredInto(t *testing.T) {
	type cluster = state.Cluster
	for name, tt := range map[string]struct {
		now, saved, want cluster
	}{
		"same cluster":    {cluster{ID: "a"}, cluster{ID: "a"}, cluster{ID: "a"}},
		"new cluster":     {cluster{ID: "b"}, cluster{ID: "a"}, cluster{ID: "b", Origin: "a"}},
		"restored before": {cluster{ID: "c"}, cluster{ID: "b", Origin: "a"}, cluster{ID: "c", Origin: "a"}},
		"secondary": {
			cluster{ID: "b", Source: "y"}, cluster{ID: "a", Source: "x"}, cluster{ID: "b", Origin: "a", Source: "x"},
		},
		"own archive without a source":   {cluster{ID: "a", Source: "x"}, cluster{ID: "a"}, cluster{ID: "a", Source: "x"}},
		"other archive without a source": {cluster{ID: "b", Source: "x"}, cluster{ID: "a"}, cluster{ID: "b", Origin: "a"}},
	} {
		tt.want.Epoch = 1
		if got := restoredInto(tt.now, tt.saved); !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: %+v, want %+v", name, got, tt.want)
		}
	}
}
