// Package routing says which domains a machine's resolver must send to the agent.
//
// The agent is unprivileged and cannot configure systemd-resolved. Its Publisher therefore writes a Listing into the data
// directory. The unit consul-resolver reads that file as root, treats it as untrusted input, and applies the result of Routes.
package routing

import (
	"encoding/json"
	"fmt"
	"path/filepath"

	"consul.internal/internal/untrusted"
	"consul.internal/model/dnszone"
)

// Root sends requests to the agent by creating files in a directory next to the data directory.
// The requests are not configuration keys, because an earlier release would refuse to start with such keys.
const (
	requestSuffix = "-resolver"
	// maxListing is the size limit of the listing, in bytes. It exceeds the largest listing that a Publisher writes.
	maxListing = 8 << 20
	// maxZones counts the cluster's zones, and those in the agent's file.
	maxZones = 2 * dnszone.MaxZones
	// maxListingValues allows eight JSON values for each zone, which needs five, and one for each name.
	maxListingValues = 8*maxZones + maxNamed*MaxRoutes
)

// LinkRequest returns the file whose existence makes the agent publish its Listing.
func LinkRequest(dataDir string) string { return request(dataDir, "link.json") }

// PortRequest returns the file whose existence makes the agent answer on port 53 of 127.0.0.1 too.
func PortRequest(dataDir string) string { return request(dataDir, "port-53.json") }

func request(dataDir, name string) string {
	return filepath.Join(filepath.Clean(dataDir)+requestSuffix, name)
}

// ListingFile returns the file that contains the agent's Listing.
func ListingFile(dataDir string) string { return filepath.Join(dataDir, "dns-zones.json") }

// Listing describes the names that an agent is responsible for. All names are in lower case, without the final dot.
type Listing struct {
	Domains []string // domain and alt_domain
	Zones   []Zone
}

// Zone is a DNS zone of the cluster, or a forwarded zone in the agent's configuration.
type Zone struct {
	Name        string
	FallThrough bool `json:",omitempty"`
	// Names contains the names that have records. A wildcard is listed under its parent.
	Names []string `json:",omitempty"`
	// Complete reports whether Names lists all such names. It is false for a forwarded zone and for a large one.
	Complete bool `json:",omitempty"`
}

// ReadListing reads a file that the agent's user controls. It follows no symbolic link, and reads only a regular file of limited
// size. Its errors never quote the content. Routes validates the names.
func ReadListing(path string) (l Listing, _ error) {
	text, err := untrusted.ReadFile(path, maxListing)
	switch {
	case err != nil:
		return l, err
	case untrusted.JSONValues(text) > maxListingValues:
		return l, fmt.Errorf("%s lists more zones and names than an agent can have", path)
	case json.Unmarshal(text, &l) != nil:
		return Listing{}, fmt.Errorf("%s does not contain a list of zones", path)
	}
	return l, nil
}
