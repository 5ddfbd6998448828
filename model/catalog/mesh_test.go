package catalog

import (
	"fmt"
	"testing"
)

func TestRemoteVirtual(t *testing.T) {
	var known []string
	for i := range 300 { // enough for some to share a range
		known = append(known, fmt.Sprint("site-", i*7919))
	}
	seen, refused := map[string]bool{}, 0
	for _, dc := range known {
		a, ok := RemoteVirtual(dc, VirtualAddress(258), known)
		back, own, parsed := ParseVirtual(a, known)
		switch {
		case !ok && !parsed:
			refused++
		case seen[a.String()] || back != dc || own.String() != "240.0.1.2" || a.As4()[0] == 255:
			t.Errorf("%s: %v leads to %v in %q", dc, a, own, back)
		}
		seen[a.String()] = true
	}
	if _, ok := RemoteVirtual("dc2", VirtualAddress(1<<16), []string{"dc2"}); ok || refused == 0 || refused > 60 {
		t.Errorf("an address beyond the range: %v; %d datacenters refused", ok, refused)
	}
}
