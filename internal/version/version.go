package version

import "strings"

// Set by -ldflags -X. They are variables because the linker cannot set constants;
// nothing else may write them.
var (
	// Version is the semantic version. Clients treat its major and minor numbers as the API
	// version, so they match the Consul release that this program is compatible with.
	Version = "1.21.0"
	// Prerelease is a suffix such as "dev" or "rc1", or empty for a release.
	Prerelease = "dev"
	// Revision is the commit that the binary was built from, or empty if unknown.
	Revision = ""
	// BuildDate is the commit time of Revision in RFC 3339 format, which keeps builds
	// reproducible. If unknown, it is a placeholder date in 1970.
	BuildDate = "1970-01-01T00:00:01Z"
)

// Human returns the version for display, such as "1.21.0-dev".
func Human() string {
	if Prerelease == "" {
		return Version
	}
	return Version + "-" + Prerelease
}

// Build returns the version and short revision, such as "1.21.0:0a1b2c3d", as used in gossip tags
// and /v1/agent/self.
func Build() string { return Human() + ":" + shortRevision() }

func shortRevision() string {
	r := strings.TrimSpace(Revision)
	return r[:min(len(r), 8)] // 8 digits identify a commit
}
