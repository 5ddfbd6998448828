package store

import (
	"reflect"
	"testing"

	"consul.internal/model/capability"
	"consul.internal/store/state"
)

func TestRestoredInto(t *testing.T) {
	type cluster = state.Cluster
	for name, tt := range map[string]struct {
		now, saved, want cluster
		shared           capability.Level
	}{
		"same cluster":    {cluster{ID: "a"}, cluster{ID: "a"}, cluster{ID: "a"}, capability.Outage},
		"new cluster":     {cluster{ID: "b"}, cluster{ID: "a"}, cluster{ID: "b", Origin: "a"}, capability.Outage},
		"restored before": {cluster{ID: "c"}, cluster{ID: "b", Origin: "a"}, cluster{ID: "c", Origin: "a"}, capability.Outage},
		"secondary": {
			cluster{ID: "b", Source: "y"}, cluster{ID: "a", Source: "x"}, cluster{ID: "b", Origin: "a", Source: "x"}, capability.Outage,
		},
		"own archive without a source":   {cluster{ID: "a", Source: "x"}, cluster{ID: "a"}, cluster{ID: "a", Source: "x"}, capability.Outage},
		"other archive without a source": {cluster{ID: "b", Source: "x"}, cluster{ID: "a"}, cluster{ID: "b", Origin: "a"}, capability.Outage},
		"during an upgrade":              {cluster{ID: "c"}, cluster{ID: "b", Origin: "a", Source: "x"}, cluster{ID: "c"}, capability.Mesh},
	} {
		tt.want.Epoch = 1
		if got := restoredInto(tt.now, tt.saved, tt.shared); !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: %+v, want %+v", name, got, tt.want)
		}
	}
}
