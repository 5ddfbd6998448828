package remote

import (
	"testing"

	"consul.internal/internal/cpu"
	"consul.internal/rpc"
	"google.golang.org/grpc/metadata"
)

func TestCallClass(t *testing.T) {
	replication := &rpc.ACLListRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{DataID: "id"}}}
	for name, c := range map[string]struct {
		header, method string
		in             any
		want           cpu.Class
	}{
		"a list for DNS":          {"internal", rpc.CatalogServices.Name, new(rpc.ServicesRequest), cpu.Internal},
		"a user's list":           {"read", rpc.CatalogServices.Name, new(rpc.ServicesRequest), cpu.Read},
		"a newer class":           {"other", rpc.CatalogServices.Name, new(rpc.ServicesRequest), cpu.Read},
		"0.7.0: a list":           {"", rpc.HealthState.Name, new(rpc.StateRequest), cpu.Read},
		"0.7.0: a prepared query": {"", rpc.QueryExecute.Name, new(rpc.QueryExecuteRequest), cpu.Internal},
		"0.7.0: replication":      {"", rpc.ACLTokenList.Name, replication, cpu.Internal},
		"0.7.0: a write":          {"", rpc.CatalogRegister.Name, new(rpc.RegisterRequest), cpu.Internal},
	} {
		md := metadata.MD{}
		if c.header != "" {
			md.Set(classHeader, c.header)
		}
		if got := callClass(metadata.NewIncomingContext(t.Context(), md), c.method, c.in); got != c.want {
			t.Errorf("callClass(%s) = %s, want %s", name, got, c.want)
		}
	}
}
