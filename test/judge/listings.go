package judge

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"consul.internal/dnsserver/routing"
	"consul.internal/model/dnszone"
)

// This file checks the list of zones from which a machine's resolver takes its routes (docs/guides/forwarding.md).

// listsZones reports whether a machine's resolver is on. It is off on some, whose agents then fetch zones only on demand.
func (w *world) listsZones(m *machine) bool {
	return w.layout.Enrolled && slices.Index(w.machines, m)%2 == 0
}

// requestListing does for the agent what "consul resolver on" does.
func (w *world) requestListing(m *machine) {
	if path := routing.LinkRequest(w.dataDir(m)); w.listsZones(m) {
		w.onDisk(os.MkdirAll(filepath.Dir(path), 0o700))
		w.onDisk(os.WriteFile(path, nil, 0o600))
	}
}

// listingsAreRight returns an error unless each such agent lists exactly the zones of its datacenter.
func (w *world) listingsAreRight() error {
	for _, m := range w.active() {
		if !w.listsZones(m) {
			continue
		}
		var got, want []string
		listing, err := routing.ReadListing(routing.ListingFile(w.dataDir(m)))
		for _, z := range listing.Zones {
			got = append(got, z.Name)
		}
		_, zones := w.stateOf(m.DC).Zones(nil)
		for _, z := range zones {
			want = append(want, dnszone.Display(z.Name))
		}
		slices.Sort(got)
		slices.Sort(want)
		if err != nil || !slices.Equal(got, want) {
			return fmt.Errorf("%s lists the zones %v (error: %v), and its datacenter has %v", m, got, err, want)
		}
	}
	return nil
}
