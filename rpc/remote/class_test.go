package remote

import (
	"testing"

	"consul.internal/internal/cpu"
	"google.golang.org/grpc/metadata"
)

func TestCallClass(t *testing.T) {
	for header, want := range map[string]cpu.Class{"internal": cpu.Internal, "read": cpu.Read, "other": cpu.Internal, "": cpu.Internal} {
		if got := callClass(metadata.NewIncomingContext(t.Context(), metadata.Pairs(classHeader, header))); got != want {
			t.Errorf("callClass(%q) = %s, want %s", header, got, want)
		}
	}
}
