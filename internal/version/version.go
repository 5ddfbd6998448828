package version

import (
	"cmp"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
)

const (
	// API is the Consul release whose interfaces this program implements.
	API = "1.21.0"
	// Release is this program's own version number. CHANGELOG.md has a section for each release.
	Release = "0.9.0"
	// Oldest is the oldest release whose agents and commands work with this one. capability.Oldest is its level. Stored data of all
	// releases still opens.
	Oldest = "0.8.0"
	// Version is the version that the program reports. Clients compare it with Consul versions, so Release is appended as semver
	// build metadata, which comparisons ignore. A prerelease suffix would fail constraints such as ">= 1.8.0" in Nomad.
	Version = API + "+" + Release
)

// Set by -ldflags -X (see the Makefile). They are variables because the linker cannot set constants;
// nothing else may write them.
var revision, buildDate string

// Revision returns the commit that the binary was built from, or "" if that is unknown.
func Revision() string { return cmp.Or(revision, stamp("vcs.revision")) }

// BuildDate returns the time of that commit in RFC 3339 format, which keeps builds reproducible. Clients parse it, so an unknown time is
// a placeholder in 1970.
func BuildDate() string { return cmp.Or(buildDate, stamp("vcs.time"), "1970-01-01T00:00:01Z") }

// stamp returns what a plain go build in a clone has recorded under key, or "".
func stamp(key string) string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == key {
				return s.Value
			}
		}
	}
	return ""
}

// Build returns the version and short revision, such as "1.21.0+0.9.0:0a1b2c3d", as used in
// gossip tags and /v1/agent/self.
func Build() string { return Version + ":" + shortRevision() }

// UpgradeAdvice ends every message about an agent that runs an unsupported release.
const UpgradeAdvice = "upgrade agents older than " + Oldest + " through the intermediate releases; see docs/guides/upgrade.md"

// IsUnsupported reports whether a Version or Build string is known, and belongs to a release before Oldest.
func IsUnsupported(version string) bool { return version != "" && !isAtLeast(version, Oldest) }

// IsRelease9OrLater reports whether a Version or Build string is known, and belongs to release 0.9.0 or a later one.
// Delete this when 0.8.0 is no longer supported.
func IsRelease9OrLater(version string) bool { return isAtLeast(version, "0.9.0") }

// isAtLeast compares the release in a Version or Build string with another release. A string without a release, such as the
// "1.21.0-dev" of the first releases, is older than all others.
func isAtLeast(version, release string) bool {
	_, own, _ := strings.Cut(version, "+")
	return slices.Compare(parseRelease(own), parseRelease(release)) >= 0
}

// parseRelease returns the three numbers at the start of text.
func parseRelease(text string) []int {
	n := make([]int, 3)
	_, _ = fmt.Sscanf(text, "%d.%d.%d", &n[0], &n[1], &n[2]) // a missing number counts as 0
	return n
}

func shortRevision() string {
	r := strings.TrimSpace(Revision())
	return r[:min(len(r), 8)] // 8 digits identify a commit
}
