package version

import (
	"cmp"
	"runtime/debug"
	"strings"
)

const (
	// API is the Consul release whose interfaces this program implements.
	API = "1.21.0"
	// Release is this program's own version number. CHANGELOG.md has a section for each release.
	Release = "0.9.0"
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
const UpgradeAdvice = "upgrade agents of 0.7.0 and older through the intermediate releases; see docs/guides/upgrade.md"

// IsUnsupported reports whether a Version or Build string belongs to a release before the previous one.
func IsUnsupported(version string) bool { return version != "" && !IsRelease8OrLater(version) }

// IsBeforeRelease4 reports whether a Version or Build string belongs to release 0.3.x or an earlier one.
func IsBeforeRelease4(version string) bool {
	return version != "" && (!NamesRelease(version) || IsRelease3(version))
}

// NamesRelease reports whether version has the "+Release" suffix, which exists since 0.3.0. Earlier releases report "1.21.0-dev".
func NamesRelease(version string) bool { return strings.Contains(version, "+") }

// IsRelease3 reports whether a Version or Build string belongs to a 0.3.x release.
func IsRelease3(version string) bool { return strings.Contains(version, "+0.3.") }

// IsRelease4 reports whether a Version or Build string belongs to a 0.4.x release.
func IsRelease4(version string) bool { return strings.Contains(version, "+0.4.") }

// IsRelease5 reports whether a Version or Build string belongs to a 0.5.x release.
func IsRelease5(version string) bool { return strings.Contains(version, "+0.5.") }

func shortRevision() string {
	r := strings.TrimSpace(Revision())
	return r[:min(len(r), 8)] // 8 digits identify a commit
}

// IsBeforeRelease7 reports whether a Version or Build string belongs to release 0.6.x or an earlier one.
func IsBeforeRelease7(version string) bool {
	return IsBeforeRelease4(version) || IsRelease4(version) || IsRelease5(version) || strings.Contains(version, "+0.6.")
}

// IsRelease8OrLater reports whether a Version or Build string is known, and belongs to release 0.8.0 or a later one.
func IsRelease8OrLater(version string) bool {
	return version != "" && !IsBeforeRelease7(version) && !strings.Contains(version, "+0.7.")
}

// IsRelease9OrLater reports whether a Version or Build string is known, and belongs to release 0.9.0 or a later one.
// Delete this when 0.8.0 is no longer supported.
func IsRelease9OrLater(version string) bool {
	return IsRelease8OrLater(version) && !strings.Contains(version, "+0.8.")
}
